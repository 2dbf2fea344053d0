package redistest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// StartTLS starts a server that also accepts TLS on addr. Unless args say otherwise, clients must present a
// certificate; the server's own, in the files cert and key, is accepted.
func StartTLS(tb testing.TB, args ...string) (s *Server, addr, cert, key string) {
	tb.Helper()
	Require(tb)
	port := FreePort(tb)
	cert, key = Certificate(tb)
	s = Start(tb, 1, append([]string{
		"--tls-port", port, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", cert,
	}, args...)...)[0]
	return s, "127.0.0.1:" + port, cert, key
}

// Certificate creates a self-signed certificate for 127.0.0.1 and returns the paths of its PEM files.
func Certificate(tb testing.TB) (cert, key string) {
	tb.Helper()
	return CertificateFor(tb, "127.0.0.1")
}

// CertificateFor is like [Certificate] for the given host names and IP addresses.
func CertificateFor(tb testing.TB, hosts ...string) (cert, key string) {
	tb.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		tb.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: rand.Text()}, // OpenSSL looks up authorities by name
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	public, err := x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private)
	if err != nil {
		tb.Fatal(err)
	}
	secret, err := x509.MarshalECPrivateKey(private)
	if err != nil {
		tb.Fatal(err)
	}
	dir := tb.TempDir()
	write := func(name, kind string, text []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: text}), 0o600); err != nil {
			tb.Fatal(err)
		}
		return path
	}
	return write("cert.pem", "CERTIFICATE", public), write("key.pem", "EC PRIVATE KEY", secret)
}
