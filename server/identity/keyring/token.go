package keyring

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// An API token has the form mcpraft_NAME_SECRET. The name identifies its record. The secret has 130
// random bits in the format of rand.Text. The prefix lets the secret scanners of code hosting
// services detect tokens.
const (
	TokenPrefix  = "mcpraft_"
	SecretBytes  = 26
	tokenPurpose = "api token" // HMAC purpose for token hashes
)

// A Secret is a newly generated API token. Text is given only to the token's holder; Hash and KeyID
// are stored in the token's record.
type Secret struct {
	Text  string
	Hash  []byte
	KeyID uint32
}

// NewToken generates the secret for the named API token.
func (k *KeyRing) NewToken(name string) (Secret, error) { return k.HashToken(name, rand.Text()) }

// NewDeclaredToken generates an API token without a cluster. It returns the token's text and the
// hash with which a file declares it. The secret has 128 random bits, so the hash needs no key.
func NewDeclaredToken(name string) (Secret, error) {
	text := TokenPrefix + name + "_" + rand.Text()
	hash := sha256.Sum256([]byte(text))
	return Secret{Text: text, Hash: hash[:]}, record.ValidTokenName(name)
}

// HashToken is like NewToken, for a secret that the caller generated with rand.Text.
func (k *KeyRing) HashToken(name, secret string) (Secret, error) {
	if err := record.ValidTokenName(name); err != nil {
		return Secret{}, err
	}
	if len(secret) != SecretBytes || !base32Text(secret) {
		return Secret{}, fault.New(fault.Invalid, "invalid secret: must be %d random characters from A-Z and 2-7", SecretBytes).
			WithHint("to generate a secret, run: head -c 20 /dev/urandom | base32 | cut -c 1-%d", SecretBytes)
	}
	known := k.keys.Load()
	if known == nil {
		return Secret{}, k.Err()
	}
	if known.outdated.Load() {
		return Secret{}, k.errNoKeys()
	}
	return Secret{
		Text:  TokenPrefix + name + "_" + secret,
		Hash:  known.current.tokenHash(name, secret),
		KeyID: known.current.ID,
	}, nil
}

func (k *ringKey) tokenHash(name, secret string) []byte {
	return k.hmac(nil, tokenPurpose, [][]byte{[]byte(name), []byte(secret)})
}

// ParseToken splits an API token into its name and secret. ok is false if text is not an API token.
// Names never contain underscores.
func ParseToken(text string) (name, secret string, ok bool) {
	rest, ok := strings.CutPrefix(text, TokenPrefix)
	if !ok {
		return "", "", false
	}
	name, secret, ok = strings.Cut(rest, "_")
	return name, secret, ok && len(secret) == SecretBytes && base32Text(secret) && record.ValidTokenName(name) == nil
}

func base32Text(s string) bool {
	for i := range len(s) {
		if c := s[i]; (c < 'A' || c > 'Z') && (c < '2' || c > '7') {
			return false
		}
	}
	return true
}

// VerifyToken reports whether secret matches the hash in t.
func (k *KeyRing) VerifyToken(t *record.Token, secret string) (bool, error) {
	if t.Declared {
		hash := sha256.Sum256([]byte(TokenPrefix + t.Name + "_" + secret))
		return subtle.ConstantTimeCompare(hash[:], t.Hash) == 1, nil
	}
	known := k.keys.Load()
	if known == nil {
		return false, k.errNoKeys()
	}
	key := known.byID[t.KeyID]
	if key == nil {
		return false, fault.New(fault.Unavailable, "this node does not have the key that token %s was created with", t.Name).
			WithHint("try again in a moment, after the node loads the latest key ring; if this persists, create a new token")
	}
	return subtle.ConstantTimeCompare(key.tokenHash(t.Name, secret), t.Hash) == 1, nil
}
