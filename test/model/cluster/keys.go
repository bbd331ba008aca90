package cluster

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"strings"
)

// Keys are keys of a cluster that anybody could make.
type Keys struct{}

// MAC and Verify are those of an auth.Keys.
func (Keys) MAC(purpose string, parts ...[]byte) []byte {
	h := hmac.New(sha256.New, append([]byte(purpose), make([]byte, 16)...)) // FIPS mode takes no short key
	for _, p := range parts {
		h.Write([]byte{byte(len(p) >> 8), byte(len(p))})
		h.Write(p)
	}
	return h.Sum(nil)[:16]
}

func (k Keys) Verify(purpose string, mac []byte, parts ...[]byte) bool {
	return hmac.Equal(mac, k.MAC(purpose, parts...))
}

// Seal and Open hide nothing, but only what was sealed for the same can be opened.
func (Keys) Seal(purpose string, aad, plain []byte) ([]byte, error) {
	return append([]byte(purpose+"|"+string(aad)+"|"), plain...), nil
}

func (Keys) Open(purpose string, aad, sealed []byte) ([]byte, error) {
	plain, ok := strings.CutPrefix(string(sealed), purpose+"|"+string(aad)+"|")
	if !ok {
		return nil, errors.New("not sealed for this")
	}
	return []byte(plain), nil
}

// Revision returns a constant, because the keys never change.
func (Keys) Revision() uint64 { return 1 }

// CatchUp returns immediately.
func (Keys) CatchUp(context.Context) error { return nil }
