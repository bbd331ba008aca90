package savedfile

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"strings"
	"testing"
	"time"
)

// made is a certificate with its key, as PEM and the certificate as DER.
func made(t *testing.T) (cert, key, der string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	raw, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	encode := func(kind string, text []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: text}))
	}
	return encode("CERTIFICATE", raw), encode("PRIVATE KEY", secret), string(raw)
}

func TestCertificatesServeHoweverTheyWereSaved(t *testing.T) {
	cert, key, _ := made(t)
	windows := func(text string) string { return mark + strings.ReplaceAll(text, "\n", "\r\n") }
	for name, files := range map[string][2]string{
		"as they are":            {cert, key},
		"by an editor, windows":  {windows(cert), windows(key)},
		"both in each":           {key + cert, cert + key},
		"with words around them": {"Bag Attributes\n  friendlyName: x\n" + cert, "\n\n" + key + "\n\n"},
	} {
		if _, err := KeyPair(saved(t, files[0]), saved(t, files[1])); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if err := Trust(x509.NewCertPool(), saved(t, files[0])); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestTheFileThatIsWrongIsNamed(t *testing.T) {
	cert, key, der := made(t)
	_, other, _ := made(t)
	locked := strings.ReplaceAll(key, "PRIVATE", "ENCRYPTED PRIVATE")
	for _, c := range []struct {
		cert, key string
		wrong     int // 0: the certificate, 1: the key, 2: both
		reason    string
	}{
		{"", key, 0, "it is empty"},
		{key, key, 0, "contains no PEM certificate, but a PRIVATE KEY"},
		{der, key, 0, "DER"},
		{wide(cert, false), key, 0, "UTF-16"},
		{cert + "  " + strings.ReplaceAll(cert, "\n", "\n  "), key, 0, "is indented"},
		{cert + mark + cert, key, 0, "invisible character"},
		{cert, strings.ReplaceAll(key, "\n", "\r"), 1, "CR line ending"},
		{cert, "", 1, "it is empty"},
		{cert, cert, 1, "contains no PEM private key, but a CERTIFICATE"},
		{cert, locked, 1, "password-protected key"},
		{cert, other, 2, "private key does not match public key"},
	} {
		files := []string{saved(t, c.cert), saved(t, c.key)}
		_, err := KeyPair(files[0], files[1])
		if err == nil {
			t.Errorf("taken, though %s", c.reason)
			continue
		}
		for i, file := range files {
			if named := strings.Contains(err.Error(), file); named != (i == c.wrong || c.wrong == 2) {
				t.Errorf("%v: %s is named: %v", err, []string{"the certificate", "the key"}[i], named)
			}
		}
		if !strings.Contains(err.Error(), c.reason) {
			t.Errorf("%v: want %q", err, c.reason)
		}
	}
}
