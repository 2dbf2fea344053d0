package env

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
)

// maxPEMSize is far above the size of a bundle of all public roots. It keeps a wrong path from exhausting the memory.
const maxPEMSize = 16 << 20

// pemPathPattern matches a path that is safe to show although no such file exists. It cannot be the text of a key, or
// include the next line of an environment file.
var pemPathPattern = regexp.MustCompile(`^[^=\n]*\.(pem|crt|key)$`)

// checkPEMPath returns an error that omits path, unless path is empty or later errors may show it.
func (s *Settings) checkPEMPath(variable, path string) error {
	if path == "" || pemPathPattern.MatchString(path) {
		return nil
	}
	if _, err := os.Stat(path); err != nil {
		return fmt.Errorf("%s must be the path of a PEM file (its value is not shown, as it may be a key): %w",
			s.sourceName(variable), errors.Unwrap(err)) // the wrapper repeats path
	}
	return nil
}

// readPEM is like [os.ReadFile], but fails for more than maxPEMSize bytes.
func readPEM(path string) ([]byte, error) {
	f, err := os.Open(path) //nolint:gosec // the user has configured this file
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	text, err := io.ReadAll(io.LimitReader(f, maxPEMSize+1))
	if len(text) > maxPEMSize {
		return nil, fmt.Errorf("%s is larger than %d MiB: use a PEM file", path, maxPEMSize>>20)
	}
	return text, err
}

// loadKeyPair is like [tls.LoadX509KeyPair], with the limit of readPEM.
func loadKeyPair(certPath, keyPath string) (tls.Certificate, error) {
	cert, err := readPEM(certPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := readPEM(keyPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
