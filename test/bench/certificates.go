package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// certificates is a directory with a P-256 CA and a server certificate for the loopback address.
type certificates string

func (c certificates) ca() string     { return filepath.Join(string(c), "ca.crt") }
func (c certificates) cert() string   { return filepath.Join(string(c), "server.crt") }
func (c certificates) key() string    { return filepath.Join(string(c), "server.key") }
func (c certificates) bundle() string { return filepath.Join(string(c), "server.pem") } // certificate and key
func (c certificates) remove()        { _ = os.RemoveAll(string(c)) }

func newCertificates() (certificates, error) {
	caKey, caErr := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	key, keyErr := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err := errors.Join(caErr, keyErr); err != nil {
		return "", err
	}
	from, until := time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	ca := &x509.Certificate{
		Subject: pkix.Name{CommonName: "bench CA"}, NotBefore: from, NotAfter: until,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	server := &x509.Certificate{
		Subject: pkix.Name{CommonName: "localhost"}, NotBefore: from, NotAfter: until,
		DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	caDER, caErr := x509.CreateCertificate(rand.Reader, ca, ca, caKey.Public(), caKey)
	certDER, certErr := x509.CreateCertificate(rand.Reader, server, ca, key.Public(), caKey)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(caErr, certErr, keyErr); err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp("", "bench-certs-")
	if err != nil {
		return "", err
	}
	c := certificates(dir)
	encode := func(kind string, der []byte) []byte { return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}) }
	certPEM, keyPEM := encode("CERTIFICATE", certDER), encode("PRIVATE KEY", keyDER)
	files := map[string][]byte{c.ca(): encode("CERTIFICATE", caDER), c.cert(): certPEM, c.key(): keyPEM, c.bundle(): slices.Concat(certPEM, keyPEM)}
	for name, text := range files {
		if err := os.WriteFile(name, text, 0o600); err != nil {
			c.remove()
			return "", err
		}
	}
	return c, nil
}

// environment returns the variables with which a node serves MCP over TLS and trusts the CA.
func (c certificates) environment() map[string]string {
	return map[string]string{
		"MCPRAFT_LISTEN__MCP__TLS":              "mcp",
		"MCPRAFT_TLS__PROFILES__MCP__CERT_FILE": c.cert(),
		"MCPRAFT_TLS__PROFILES__MCP__KEY_FILE":  c.key(),
		"SSL_CERT_FILE":                         c.ca(), // released binaries have no --server-ca
	}
}

func (c certificates) serverConfig() (*tls.Config, error) {
	pair, err := tls.LoadX509KeyPair(c.cert(), c.key())
	return &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS13}, err
}

func (c certificates) clientConfig() (*tls.Config, error) {
	text, err := os.ReadFile(c.ca())
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	return &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13}, err
}
