package seal

import (
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"slices"

	"golang.org/x/crypto/chacha20poly1305"
)

// Overhead is the number of bytes that a PieceCipher adds to a plaintext: a 12-byte nonce and a
// 16-byte tag.
const Overhead = 28

// A PieceCipher seals pieces that are opened individually and in any order, such as file pages and
// log entries. Nonces are random, so one PieceCipher must seal fewer than 2³² pieces. It is safe
// for concurrent use.
type PieceCipher struct{ aead cipher.AEAD }

// PieceCipher derives a cipher from k for the given purpose and salt.
func (k Key) PieceCipher(purpose string, salt []byte) (*PieceCipher, error) {
	key, err := derive(k.secret(), salt, "piece "+purpose)
	if err != nil {
		return nil, err
	}
	a, err := k.cipher.aead(key)
	return &PieceCipher{a}, err
}

// NewPieceCipher derives an AES-GCM cipher for the given purpose from a random secret that the caller stores.
func NewPieceCipher(secret []byte, purpose string) (*PieceCipher, error) {
	key := Key{cipher: AESGCM, secret: func() []byte { return secret }}
	return key.PieceCipher(purpose, nil)
}

// Seal appends nonce, ciphertext and tag to dst, which must not overlap plaintext.
func (c *PieceCipher) Seal(dst, plaintext, aad []byte) []byte {
	if c.aead.NonceSize() == 0 { // the AEAD generates the nonce
		return c.aead.Seal(dst, nil, plaintext, aad)
	}
	start := len(dst)
	dst = slices.Grow(dst, len(plaintext)+Overhead)[:start+chacha20poly1305.NonceSize]
	rand.Read(dst[start:])
	return c.aead.Seal(dst, dst[start:], plaintext, aad)
}

var errShortPiece = errors.New("the data is shorter than its nonce and tag")

// Open decrypts the output of Seal and appends the plaintext to dst, which must not overlap sealed.
func (c *PieceCipher) Open(dst, sealed, aad []byte) ([]byte, error) {
	if len(sealed) < Overhead {
		return nil, errShortPiece
	}
	n := c.aead.NonceSize()
	return c.aead.Open(dst, sealed[:n], sealed[n:], aad)
}
