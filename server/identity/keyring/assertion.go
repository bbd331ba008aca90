package keyring

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"slices"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

const (
	// AssertionLifetime is how long an identity assertion is valid.
	AssertionLifetime = 5 * time.Minute

	assertionPurpose = "identity assertion key"
)

// An assertionKey signs identity assertions with ES256. It is derived from a ring key, so every node
// has it and it rotates with the ring.
type assertionKey struct {
	of      *ringKey
	id      string
	private *ecdsa.PrivateKey
	point   []byte // the public key, uncompressed
}

func newAssertionKey(of *ringKey) assertionKey {
	for counter := byte(0); ; counter++ { // one HMAC in 2^32 is not a valid scalar
		private, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), of.hmac(nil, assertionPurpose, [][]byte{{counter}}))
		if err != nil {
			continue
		}
		point, _ := private.PublicKey.Bytes() // fails only for an invalid key
		sum := sha256.Sum256(point)
		return assertionKey{of: of, id: base64.RawURLEncoding.EncodeToString(sum[:12]), private: private, point: point}
	}
}

// SignAssertion returns a JWT with these claims, signed with the current assertion key.
func (k *KeyRing) SignAssertion(claims jwt.Claims) (string, error) {
	known := k.keys.Load()
	if known == nil || known.outdated.Load() {
		return "", k.errNoKeys()
	}
	token := jwt.NewWithClaims(jwt.SigningMethodES256, claims)
	token.Header["kid"] = known.signers[0].id
	return token.SignedString(known.signers[0].private)
}

// AssertionKeySet returns the JWK set that verifies assertions. It includes the upcoming key, so that
// upstreams can learn it before it is used.
func (k *KeyRing) AssertionKeySet() ([]byte, error) {
	known := k.keys.Load()
	if known == nil || known.outdated.Load() {
		return nil, k.errNoKeys()
	}
	var set []map[string]string
	for _, key := range known.signers {
		if key.of.Retired == 0 || time.Since(key.of.Retired.Time()) < 2*AssertionLifetime {
			set = append(set, map[string]string{
				"kty": "EC", "crv": "P-256", "use": "sig", "alg": "ES256", "kid": key.id,
				"x": base64.RawURLEncoding.EncodeToString(key.point[1:33]), "y": base64.RawURLEncoding.EncodeToString(key.point[33:]),
			})
		}
	}
	return json.Marshal(map[string]any{"keys": set})
}

// SignedAssertion reports whether token names one of the cluster's assertion keys. An upstream must
// not be able to act as its caller, even if an issuer is configured with these keys.
func (k *KeyRing) SignedAssertion(token string) bool {
	parsed, _, err := jwt.NewParser().ParseUnverified(token, jwt.MapClaims{})
	known := k.keys.Load()
	return err == nil && known != nil && slices.ContainsFunc(known.signers, func(key assertionKey) bool { return parsed.Header["kid"] == key.id })
}
