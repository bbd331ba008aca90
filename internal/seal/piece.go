package seal

import (
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"slices"

	"golang.org/x/crypto/chacha20poly1305"
)

// Overhead is what a PieceCipher adds to a plaintext: a nonce of 12 bytes and a tag of 16.
const Overhead = 28

// A PieceCipher seals pieces that are opened one by one, in any order: pages of a file, entries of
// a log. Each has a random nonce, so one PieceCipher must seal fewer than 2³² of them. It may be
// used from many goroutines.
type PieceCipher struct{ aead cipher.AEAD }

// PieceCipher is the cipher of k for one purpose and one salt.
func (k Key) PieceCipher(purpose string, salt []byte) (*PieceCipher, error) {
	key, err := derive(k.secret(), salt, "piece "+purpose)
	if err != nil {
		return nil, err
	}
	a, err := k.cipher.aead(key)
	return &PieceCipher{a}, err
}

// Seal appends nonce, ciphertext and tag to dst, which must not overlap plaintext.
func (c *PieceCipher) Seal(dst, plaintext, aad []byte) []byte {
	if c.aead.NonceSize() == 0 { // it draws the nonce itself
		return c.aead.Seal(dst, nil, plaintext, aad)
	}
	start := len(dst)
	dst = slices.Grow(dst, len(plaintext)+Overhead)[:start+chacha20poly1305.NonceSize]
	rand.Read(dst[start:])
	return c.aead.Seal(dst, dst[start:], plaintext, aad)
}

var errShortPiece = errors.New("it is shorter than nonce and tag")

// Open appends the plaintext of what Seal made to dst, which must not overlap sealed.
func (c *PieceCipher) Open(dst, sealed, aad []byte) ([]byte, error) {
	if len(sealed) < Overhead {
		return nil, errShortPiece
	}
	n := c.aead.NonceSize()
	return c.aead.Open(dst, sealed[:n], sealed[n:], aad)
}
