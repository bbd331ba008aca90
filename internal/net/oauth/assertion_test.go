package oauth

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/MicahParks/jwkset"
	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

func valueOf[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func jwkOf(k oauthtest.ClientKey, private bool, algorithm jwkset.ALG) string {
	jwk := valueOf(jwkset.NewJWKFromKey(k.Signer, jwkset.JWKOptions{Marshal: jwkset.JWKMarshalOptions{Private: private}})).Marshal()
	jwk.KID, jwk.ALG = "first", algorithm
	return string(valueOf(json.Marshal(jwk)))
}

func pemBlock(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func TestTheKeySelectsTheAlgorithmAndTheHeader(t *testing.T) {
	rsaKey, ecKey := valueOf(rsa.GenerateKey(rand.Reader, 2048)), valueOf(ecdsa.GenerateKey(elliptic.P384(), rand.Reader))
	r, ec, ed := oauthtest.ClientKey{Signer: rsaKey}, oauthtest.ClientKey{Signer: ecKey}, oauthtest.ClientKey{Signer: ed25519.NewKeyFromSeed(make([]byte, 32))}
	certificate := r.Certificate(time.Now().Add(time.Hour))
	block, _ := pem.Decode([]byte(certificate))
	sum := sha256.Sum256(block.Bytes)
	seen := make(map[any]bool)
	for name, c := range map[string]struct {
		key                  oauthtest.ClientKey
		text                 string
		alg, kid, thumbprint any
	}{
		"PKCS #8":     {r, r.PEM(), "RS256", nil, nil},
		"PKCS #1":     {r, pemBlock("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(rsaKey)), "RS256", nil, nil},
		"SEC 1":       {ec, pemBlock("EC PARAMETERS", nil) + pemBlock("EC PRIVATE KEY", valueOf(x509.MarshalECPrivateKey(ecKey))), "ES384", nil, nil},
		"indented":    {ed, "\ufeff" + strings.ReplaceAll(ed.PEM(), "\n", "\r\n  "), "EdDSA", nil, nil},
		"certificate": {r, ec.Certificate(time.Now()) + certificate + r.PEM(), "RS256", nil, base64.RawURLEncoding.EncodeToString(sum[:])},
		"JWK":         {r, jwkOf(r, true, "PS384"), "PS384", "first", nil},
		"JWK set":     {ec, `{"keys":[` + jwkOf(ec, true, "") + `]}`, "ES384", "first", nil},
	} {
		key, err := ParseKey(c.text)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		form := url.Values{"client_id": {"gateway"}, "client_assertion_type": {assertionType}, "client_assertion": {valueOf(key.assert("gateway", "https://id.example"))}}
		token := c.key.Verify(form, "https://id.example")
		if token == nil || token.Header["alg"] != c.alg || token.Header["kid"] != c.kid || token.Header["x5t#S256"] != c.thumbprint {
			t.Fatalf("%s: %+v", name, token)
		}
		atEntra := jwtPart(valueOf(key.assert("gateway", "https://login.microsoftonline.com/tenant/oauth2/v2.0/token")), 0).Get("alg")
		if name == "certificate" && atEntra != "PS256" || name != "certificate" && atEntra != c.alg {
			t.Errorf("%s signs with %s at Entra ID", name, atEntra)
		}
		claims := token.Claims.(jwt.MapClaims)
		if seen[claims["jti"]] || claims["exp"].(float64)-claims["iat"].(float64) != 300 {
			t.Errorf("%s: %v", name, claims)
		}
		seen[claims["jti"]] = true
	}
}

func TestUnusableKeysAreRejectedWithoutQuotingThem(t *testing.T) {
	key, other := oauthtest.NewClientKey(), oauthtest.NewClientKey()
	for text, want := range map[string]string{
		"hunter2":                                 "must be a private key",
		key.PublicPEM():                           "must be a private key",
		key.Certificate(time.Now()):               "must be a private key",
		jwkOf(key, false, ""):                     "must be a private key",
		`{"kty":"oct","k":"hunter2"}`:             "must be a private key",
		`{"kty":"hunter2"}`:                       "incomplete or unsupported",
		`{"d":hunter2}`:                           "valid JSON",
		jwkOf(key, true, "none"):                  "alg must be ES256",
		key.PEM() + other.PEM():                   "several private keys",
		key.PEM() + other.Certificate(time.Now()): "belongs to another key",
		pemBlock("ENCRYPTED PRIVATE KEY", nil):    "openssl pkey",
		pemBlock("OPENSSH PRIVATE KEY", nil):      "PKCS #8",

		oauthtest.ClientKey{Signer: valueOf(rsa.GenerateKey(rand.Reader, 1024))}.PEM():              "1024 bits",
		oauthtest.ClientKey{Signer: valueOf(ecdsa.GenerateKey(elliptic.P224(), rand.Reader))}.PEM(): "P-256",
	} {
		if _, err := ParseKey(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestAnUnusableFileSendsNothingAndRejectsNoGrant(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a request was sent") }))
	defer server.Close()
	dir, key := t.TempDir(), oauthtest.NewClientKey()
	saved := func(name, text string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	for _, asserter := range []Asserter{
		KeyFile(dir), KeyFile(saved("token", "a.b.c")), TokenFile(dir + "/missing"), TokenFile(saved("empty", "")),
		TokenFile(saved("pem", key.PEM())), TokenFile(saved("jwk", jwkOf(key, true, ""))), TokenFile(saved("large", strings.Repeat("a", MaxTokenBytes+1))),
	} {
		at := Endpoint{HTTP: server.Client(), URL: server.URL, Client: Client{ID: "gateway", Asserter: asserter}}
		_, err := new(Prober).RequestToken(t.Context(), at, url.Values{"refresh_token": {"r"}})
		if !errors.Is(err, ErrNoAssertion) || !ClientRejected(err) || strings.Contains(err.Error(), dir) || strings.Contains(err.Error(), "%!") {
			t.Errorf("%v: %v", asserter, err)
		}
	}
}

// The endpoint has no error codes, so only a wrong signature for the same client shows whether it accepts the key.
func TestTheProbeDetectsAWrongKey(t *testing.T) {
	key := oauthtest.NewClientKey()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.PostFormValue("client_id") != "gateway":
			w.WriteHeader(http.StatusForbidden)
		case key.Verify(r.PostForm, "http://"+r.Host) == nil:
			w.WriteHeader(http.StatusUnauthorized)
		default:
			w.WriteHeader(http.StatusBadRequest)
		}
	}))
	defer server.Close()
	for text, want := range map[string]bool{key.PEM(): true, oauthtest.NewClientKey().PEM(): false} {
		err := new(Prober).Check(t.Context(), Endpoint{HTTP: server.Client(), URL: server.URL, Client: Client{ID: "gateway", Asserter: valueOf(ParseKey(text))}})
		if ClientAccepted(err) != want || ClientRejected(err) == want {
			t.Errorf("the right key: %t, but got %v", want, err)
		}
	}
}
