package authserver

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A refresh token outlives the cluster's keys, so it does not depend on them. The state holds only
// hashes, and a salt that is useless without the previous token.

const refreshPrefix = "mcpraft-refresh1."

// A family is the random part that all refresh tokens of one sign-in share. It proves that an unknown
// token was once issued, so that only its holder can end the sign-in by sending it.
type family [16]byte

func (f family) signInID() record.ID {
	sum := sha256.Sum256(f[:])
	return record.ID(sum[:16])
}

type refreshToken struct {
	family family
	secret [32]byte
}

func randomID() (id record.ID) {
	rand.Read(id[:])
	return id
}

func firstRefreshToken(f family) refreshToken {
	t := refreshToken{family: f}
	rand.Read(t.secret[:])
	return t
}

// successor returns the token that replaces t.
func (t refreshToken) successor(salt record.ID) refreshToken {
	mac := hmac.New(sha256.New, t.secret[:])
	mac.Write(salt[:])
	return refreshToken{t.family, [32]byte(mac.Sum(nil))}
}

func (t refreshToken) hash() record.Hash { return sha256.Sum256(t.secret[:]) }

func (t refreshToken) encode() string {
	return refreshPrefix + base64.RawURLEncoding.EncodeToString(append(t.family[:], t.secret[:]...))
}

func parseRefreshToken(text string) (t refreshToken, ok bool) {
	encoded, ok := strings.CutPrefix(text, refreshPrefix)
	data, err := base64.RawURLEncoding.Strict().DecodeString(encoded)
	if !ok || err != nil || len(data) != 48 || len(encoded) != 64 {
		return t, false
	}
	return refreshToken{family(data[:16]), [32]byte(data[16:])}, true
}
