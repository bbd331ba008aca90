package main

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// A tokenIssuer signs the callers' tokens with RS256, as identity providers do.
type tokenIssuer struct {
	key    *rsa.PrivateKey
	keySet string // path of the JWK set
	tokens []string
}

var base64URL = base64.RawURLEncoding.EncodeToString

// newTokenIssuer generates a key, and writes its JWK set beside the certificates.
func newTokenIssuer(certs certificates) (*tokenIssuer, error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	i := &tokenIssuer{key: key, keySet: filepath.Join(string(certs), "jwks.json")}
	set := fmt.Appendf(nil, `{"keys":[{"kty":"RSA","use":"sig","alg":"RS256","kid":"bench","n":%q,"e":"AQAB"}]}`, base64URL(key.N.Bytes()))
	return i, os.WriteFile(i.keySet, set, 0o600)
}

// tokensFor returns a token for each of the first n users.
func (i *tokenIssuer) tokensFor(n int) ([]string, error) {
	for now := time.Now(); len(i.tokens) < n; {
		claims := fmt.Appendf(nil, `{"iss":%q,"aud":%q,"sub":"user-%d","iat":%d,"exp":%d}`,
			benchIssuer, benchAudience, len(i.tokens), now.Unix(), now.Add(12*time.Hour).Unix())
		text := base64URL([]byte(`{"alg":"RS256","typ":"JWT","kid":"bench"}`)) + "." + base64URL(claims)
		digest := sha256.Sum256([]byte(text))
		signature, err := rsa.SignPKCS1v15(nil, i.key, crypto.SHA256, digest[:])
		if err != nil {
			return nil, err
		}
		i.tokens = append(i.tokens, text+"."+base64URL(signature))
	}
	return i.tokens[:n], nil
}
