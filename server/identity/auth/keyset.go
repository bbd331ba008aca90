package auth

import (
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"github.com/MicahParks/jwkset"
	"github.com/MicahParks/keyfunc/v3"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

const (
	maxKeySetBytes = 256 << 10
	maxKeySetKeys  = 64
	maxKeySetDepth = 16
	minRSABits     = 2048
	maxRSABits     = 8192 // larger keys make each forged token too costly to verify
)

// A keySet looks up public keys by key ID for keyfunc, which then checks the key's alg and use
// parameters.
type keySet struct{ *jwkset.MemoryJWKSet }

func newKeySet(keys []jwkset.JWK) (keySet, error) {
	set := keySet{jwkset.NewMemoryStorage()}
	return set, set.KeyReplaceAll(context.Background(), keys)
}

// KeyRead returns the key with the given ID. If the set has only one key, it also returns that key
// when either the token or the key has no ID.
func (s keySet) KeyRead(ctx context.Context, kid string) (jwkset.JWK, error) {
	all, err := s.KeyReadAll(ctx)
	if err != nil {
		return jwkset.JWK{}, err
	}
	for _, k := range all {
		if kid != "" && k.Marshal().KID == kid {
			return k, nil
		}
	}
	if len(all) == 1 && (kid == "" || all[0].Marshal().KID == "") {
		return all[0], nil
	}
	return jwkset.JWK{}, jwkset.ErrKeyNotFound
}

// newKeyfunc returns a Keyfunc that accepts the keys in storage whose use is "sig" or unspecified.
func newKeyfunc(storage jwkset.Storage) (keyfunc.Keyfunc, error) {
	return keyfunc.New(keyfunc.Options{Storage: storage, UseWhitelist: []jwkset.USE{jwkset.UseSig, ""}})
}

// ParseKeys parses public keys from a single PEM block (PKIX, PKCS #1 or a certificate), a JWK or a
// JWK set. It skips keys that no algorithm in Methods can use. It returns an error if no key
// remains or if text contains a private key.
func ParseKeys(text []byte) ([]jwkset.JWK, error) {
	if len(text) > maxKeySetBytes {
		return nil, fmt.Errorf("the key set has %d bytes, the limit is %d", len(text), maxKeySetBytes)
	}
	if strings.HasPrefix(strings.TrimSpace(string(text)), "{") {
		return parseJWKs(text)
	}
	return parsePEM(text)
}

func parsePEM(text []byte) ([]jwkset.JWK, error) {
	block, rest := pem.Decode(text)
	if block == nil {
		return nil, errors.New("the keys must be in PEM or JWK format")
	}
	if another, _ := pem.Decode(rest); another != nil {
		return nil, errors.New("the PEM data contains more than one key, which tokens cannot select between; use a JWK set with kid")
	}
	key, err := publicKey(block)
	if err != nil {
		return nil, err
	}
	k, err := jwkset.NewJWKFromKey(key, jwkset.JWKOptions{})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", block.Type, err)
	}
	return []jwkset.JWK{k}, usable(key)
}

func publicKey(block *pem.Block) (any, error) {
	switch block.Type {
	case "PUBLIC KEY":
		return x509.ParsePKIXPublicKey(block.Bytes)
	case "RSA PUBLIC KEY":
		return x509.ParsePKCS1PublicKey(block.Bytes)
	case "CERTIFICATE":
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		return cert.PublicKey, nil
	}
	return nil, fmt.Errorf("%s is not a public key", block.Type)
}

func parseJWKs(text []byte) ([]jwkset.JWK, error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	rules := strictjson.Rules{Depth: maxKeySetDepth, AllowUnknown: true}
	if err := rules.DecodeBytes(text, &set); err != nil {
		return nil, err
	}
	errNone := errEmptySet
	if set.Keys == nil {
		set.Keys, errNone = []json.RawMessage{text}, errors.New(errEmptySet.Error()) // possibly an error response
	}
	if len(set.Keys) > maxKeySetKeys {
		return nil, fmt.Errorf("%d keys, the limit is %d", len(set.Keys), maxKeySetKeys)
	}
	var keys []jwkset.JWK
	var skipped []error
	for _, raw := range set.Keys {
		k, err := parseJWK(raw)
		if errors.Is(err, errPrivate) {
			return nil, err
		}
		if err != nil {
			skipped = append(skipped, err)
			continue
		}
		keys = append(keys, k)
	}
	if len(keys) == 0 {
		return nil, errors.Join(append(skipped, errNone)...)
	}
	return keys, nil
}

// errEmptySet means that a well-formed JWK set has no usable key.
var errEmptySet = errors.New("no key that can verify a signature")

var errPrivate = errors.New("found a private or shared key instead of a public key: anyone who reads it can sign tokens")

func parseJWK(raw []byte) (jwkset.JWK, error) {
	var m jwkset.JWKMarshal
	if err := json.Unmarshal(raw, &m); err != nil {
		return jwkset.JWK{}, err
	}
	if m.D != "" || m.K != "" {
		return jwkset.JWK{}, errPrivate
	}
	// Ignore certificates: they prove nothing about the issuer beyond what the key set does.
	m.X5U, m.X5C, m.X5T, m.X5TS256 = "", nil, "", ""
	k, err := jwkset.NewJWKFromMarshal(m, jwkset.JWKMarshalOptions{}, jwkset.JWKValidateOptions{})
	if err != nil {
		return jwkset.JWK{}, err
	}
	return k, usable(k.Key())
}

// usable returns an error if no algorithm in Methods can use key.
func usable(key any) error {
	for _, m := range Methods {
		if fits(m, key) {
			return nil
		}
	}
	if k, ok := key.(*rsa.PublicKey); ok {
		return fmt.Errorf("the RSA key has %d bits, must have %d to %d", k.N.BitLen(), minRSABits, maxRSABits)
	}
	return fmt.Errorf("unsupported key type %T", key)
}

// fits reports whether the signing algorithm accepts a key of this type and size.
func fits(method string, key any) bool {
	switch k := key.(type) {
	case *rsa.PublicKey:
		bits := k.N.BitLen()
		return (strings.HasPrefix(method, "RS") || strings.HasPrefix(method, "PS")) && bits >= minRSABits && bits <= maxRSABits
	case *ecdsa.PublicKey:
		return method == "ES256" && k.Params().BitSize == 256 || method == "ES384" && k.Params().BitSize == 384
	case ed25519.PublicKey:
		return method == "EdDSA"
	}
	return false
}

// errKeysUnknown means that a token cannot be verified because the issuer's keys were never fetched
// or are too old.
var errKeysUnknown = fault.New(fault.Unavailable, "the signing keys of the token's issuer are not available yet").
	WithHint("try again in a few seconds; if this persists, check the node's log for the fetch error")
