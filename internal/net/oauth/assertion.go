package oauth

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

const (
	assertionType     = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"
	assertionLifetime = 5 * time.Minute
	assertionSkew     = 10 * time.Second // providers reject an assertion from their future
)

// Client authentication methods that send an assertion. They differ in the audience of an assertion
// that the gateway signs. The audience is never the URL of another endpoint, where the receiver could
// replay the assertion.
const (
	authIssuerAudience   = "assertion for the issuer"
	authEndpointAudience = "assertion for the endpoint" // as Okta and Entra ID document
)

// ErrNoAssertion means that no request was sent, because the client's key or token file is unusable.
var ErrNoAssertion = errors.New("cannot create the client assertion")

// An Asserter creates client assertions (RFC 7523). It is a *Key, a KeyFile or a TokenFile. Its errors
// contain neither secrets nor paths, so users can see them.
type Asserter interface {
	assert(clientID, audience string) (string, error)
}

// AssertionMethods returns the values of AuthMethod to try for a client with an Asserter, in order.
func (c Client) AssertionMethods() []string {
	if _, fixed := c.Asserter.(TokenFile); fixed || c.Issuer == "" {
		return []string{authEndpointAudience}
	}
	return []string{authIssuerAudience, authEndpointAudience}
}

// assertion returns an assertion for one request to endpoint.
func (c Client) assertion(endpoint string) (string, error) {
	audience := endpoint
	if c.AuthMethod == authIssuerAudience {
		audience = c.Issuer
	}
	text, err := c.Asserter.assert(c.ID, audience)
	if err != nil {
		return "", fmt.Errorf("%w: %v", ErrNoAssertion, err)
	}
	return text, nil
}

func (k *Key) assert(clientID, audience string) (string, error) {
	issued := time.Now().Add(-assertionSkew)
	method := k.method
	if method == jwt.SigningMethodRS256 && !k.fixed && k.Certificate != nil && IsEntraTenant(audience) { // as it documents; Okta rejects PS256
		method = jwt.SigningMethodPS256
	}
	token := jwt.NewWithClaims(method, jwt.MapClaims{
		"iss": clientID, "sub": clientID, "aud": audience, "jti": rand.Text(),
		"iat": issued.Unix(), "nbf": issued.Unix(), "exp": issued.Add(assertionLifetime).Unix(),
	})
	if k.id != "" {
		token.Header["kid"] = k.id
	}
	if k.Certificate != nil {
		sum := sha256.Sum256(k.Certificate.Raw)
		token.Header["x5t#S256"] = base64.RawURLEncoding.EncodeToString(sum[:])
	}
	return token.SignedString(k.signer)
}

// A KeyFile is the path of a private key. Each request reads the file, so a new key needs no restart.
type KeyFile string

// Read returns the key in the file.
func (f KeyFile) Read() (*Key, error) {
	text, err := readFile(string(f), MaxKeyBytes)
	if err != nil {
		return nil, err
	}
	return ParseKey(text)
}

func (f KeyFile) assert(clientID, audience string) (string, error) {
	key, err := f.Read()
	if err != nil {
		return "", err
	}
	return key.assert(clientID, audience)
}

// A TokenFile is the path of a token that a platform, such as Kubernetes, issues and replaces. Each
// request reads the file, and sends the token unchanged.
type TokenFile string

// tokenSyntax excludes both formats of a private key, so that a mix-up of two settings reveals no key.
var tokenSyntax = regexp.MustCompile(`^[\w.~+/=-]+$`)

// Read returns the token in the file.
func (f TokenFile) Read() (string, error) {
	token, err := readFile(string(f), MaxTokenBytes)
	if err == nil && !tokenSyntax.MatchString(token) {
		return "", errors.New("invalid token file: must contain one JWT and nothing else")
	}
	return token, err
}

// Expiry returns when the token in the file expires.
func (f TokenFile) Expiry() (time.Time, error) {
	token, err := f.Read()
	if err != nil {
		return time.Time{}, err
	}
	var claims jwt.RegisteredClaims
	if _, _, err := jwt.NewParser().ParseUnverified(token, &claims); err != nil || claims.ExpiresAt == nil {
		return time.Time{}, errors.New("invalid token file: must contain a JWT with an exp claim")
	}
	return claims.ExpiresAt.Time, nil
}

func (f TokenFile) assert(_, _ string) (string, error) { return f.Read() }

func readFile(path string, limit int64) (string, error) {
	text, err := savedfile.Value(path, limit)
	if err == nil {
		return text, nil
	}
	return "", fmt.Errorf("cannot read the file: %w", errors.Unwrap(err)) // the outer error has the path
}

// wrongSignature is an Asserter whose assertions are well formed, but have an invalid signature.
type wrongSignature struct{ Asserter }

func (w wrongSignature) assert(clientID, audience string) (string, error) {
	text, err := w.Asserter.assert(clientID, audience)
	start := strings.LastIndexByte(text, '.') + 1
	return text[:start] + strings.Repeat("A", len(text)-start), err
}
