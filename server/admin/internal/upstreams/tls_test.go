package upstreams

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestPEMInputIsValidated(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	der, _ := x509.CreateCertificate(rand.Reader, new(x509.Certificate), new(x509.Certificate), public, private)
	pkcs8, _ := x509.MarshalPKCS8PrivateKey(private)
	cert := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	key := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8}))

	if got, err := serverCA("a comment\n" + cert + cert); err != nil || got != cert+cert {
		t.Errorf("serverCA = %q, %v", got, err)
	}
	for _, text := range []string{cert + key, key, "not PEM"} {
		if _, err := serverCA(text); err == nil {
			t.Errorf("serverCA accepts %q", text)
		}
	}
	for text, valid := range map[string]bool{cert + key: true, key + cert: true, cert: false, key: false} {
		if err := validKeyPair(text); (err == nil) != valid {
			t.Errorf("validKeyPair(%q) = %v", text, err)
		}
	}
}

func TestCertificateIsDescribed(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	pkcs8, _ := x509.MarshalPKCS8PrivateKey(private)
	end := time.Date(2040, 1, 2, 3, 4, 5, 0, time.UTC)
	for want, template := range map[string]*x509.Certificate{
		"CN=gate?way":     {Subject: pkix.Name{CommonName: "gate\x1bway"}, NotAfter: end},
		"gateway.example": {DNSNames: []string{"gateway.example"}, NotAfter: end},
	} {
		der, _ := x509.CreateCertificate(rand.Reader, template, template, public, private)
		r := new(adminapi.PutCredentialRequest)
		r.Kind = "certificate"
		r.Secret = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})) +
			string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8}))
		if subject, expires := describeKeyPair(r); subject != want || !expires.Time().Equal(end) {
			t.Errorf("got %q, %v; want %q, %v", subject, expires.Time(), want, end)
		}
	}
}

func TestPinnedVersionIsValidated(t *testing.T) {
	for _, test := range []struct {
		transport, given, stored string
		valid                    bool
	}{
		{"http", "auto", "", true},
		{"http", "2026-07-28", "2026-07-28", true},
		{"sse", "2024-11-05", "2024-11-05", true},
		{"sse", "2026-07-28", "", false},
		{"http", "2025", "", false},
	} {
		r := &adminapi.PutUpstreamRequest{Transport: test.transport, ProtocolVersion: test.given}
		if stored, err := pinnedVersion(r); stored != test.stored || (err == nil) != test.valid {
			t.Errorf("%+v: got %q, %v", test, stored, err)
		}
	}
}
