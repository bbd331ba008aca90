package oauthtest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"net/url"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// A ClientKey is the private key of an OAuth client.
type ClientKey struct{ crypto.Signer }

// NewClientKey returns a new P-256 key.
func NewClientKey() ClientKey {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // never fails
	return ClientKey{key}
}

// PEM returns the private key.
func (k ClientKey) PEM() string {
	return pemOf("PRIVATE KEY")(x509.MarshalPKCS8PrivateKey(k.Signer))
}

// PublicPEM returns the public key.
func (k ClientKey) PublicPEM() string {
	return pemOf("PUBLIC KEY")(x509.MarshalPKIXPublicKey(k.Public()))
}

// Certificate returns a self-signed certificate in PEM that expires at the given time.
func (k ClientKey) Certificate(expires time.Time) string {
	template := &x509.Certificate{NotBefore: expires.AddDate(-1, 0, 0), NotAfter: expires}
	return pemOf("CERTIFICATE")(x509.CreateCertificate(rand.Reader, template, template, k.Public(), k.Signer))
}

func pemOf(kind string) func([]byte, error) string {
	return func(der []byte, err error) string {
		if err != nil {
			panic(err)
		}
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
}

// Verify returns the assertion in a form, or nil unless k has signed it for audience and the form has no secret.
func (k ClientKey) Verify(form url.Values, audience string) *jwt.Token {
	client := form.Get("client_id")
	token, err := jwt.Parse(form.Get("client_assertion"), func(*jwt.Token) (any, error) { return k.Public(), nil },
		jwt.WithAudience(audience), jwt.WithIssuer(client), jwt.WithSubject(client), jwt.WithExpirationRequired(), jwt.WithIssuedAt())
	if err != nil || form.Has("client_secret") || form.Get("client_assertion_type") != "urn:ietf:params:oauth:client-assertion-type:jwt-bearer" {
		return nil
	}
	return token
}
