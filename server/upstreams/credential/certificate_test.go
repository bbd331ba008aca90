package credential

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestPrivateKeyIsUsedOnlyAsACertificate(t *testing.T) {
	public, key, _ := ed25519.GenerateKey(nil)
	der, _ := x509.CreateCertificate(rand.Reader, new(x509.Certificate), new(x509.Certificate), public, key)
	pkcs8, _ := x509.MarshalPKCS8PrivateKey(key)
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8})...)

	replica := solo.New(t)
	c := node(replica, &sealer{key: "k1"}, "a")
	for _, kind := range []string{record.CredentialCertificate, record.CredentialHeader} {
		sealed, _ := c.Seal(kind, text)
		replica.Must(t, self, &fsm.PutCredential{Credential: record.Credential{Name: kind, Kind: kind, Secret: sealed}})
	}
	if pair, err := c.Certificate(t.Context(), "certificate"); err != nil || !key.Equal(pair.PrivateKey) {
		t.Errorf("cannot load the certificate: %v", err)
	}
	if h, err := c.Get(t.Context(), "certificate"); err == nil || !strings.Contains(err.Error(), "cannot be sent in a header") {
		t.Errorf("Get = %v, %v", h, err)
	}
	for _, name := range []string{"header", "missing"} {
		if _, err := c.Certificate(t.Context(), name); err == nil {
			t.Errorf("credential %q was used as a certificate", name)
		}
	}
}
