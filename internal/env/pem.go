package env

import (
	"crypto/tls"
	"fmt"
	"io"
	"os"
)

// maxPEMSize is far above the size of a bundle of all public roots. It keeps a wrong path from exhausting the memory.
const maxPEMSize = 16 << 20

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
