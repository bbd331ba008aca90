package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"slices"

	"golang.org/x/crypto/chacha20poly1305"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Cipher identifies an encryption algorithm. The values are stored and must never change.
type Cipher uint8

const (
	None             Cipher = 0 // no encryption; detects corruption but not tampering
	AESGCM           Cipher = 1 // AES-256-GCM with random nonces
	ChaCha20Poly1305 Cipher = 2 // uses the message number as the nonce
)

// cipherNames holds the names used in configuration and key files, indexed by Cipher.
var cipherNames = [...]string{"none", "aes_gcm", "chacha20_poly1305"}

func (c Cipher) String() string {
	if int(c) < len(cipherNames) {
		return cipherNames[c]
	}
	return "unknown"
}

// ParseCipher returns the cipher with the given name.
func ParseCipher(name string) (Cipher, error) {
	if i := slices.Index(cipherNames[:], name); i >= 0 {
		return Cipher(i), nil
	}
	return 0, fault.New(fault.Invalid, "unknown cipher %q", name).WithHint("use aes_gcm, chacha20_poly1305 or none")
}

// aead returns the AEAD for a 32-byte key. Use nonce to build its nonces.
func (c Cipher) aead(key []byte) (cipher.AEAD, error) {
	switch c {
	case None:
		return sumAEAD{}, nil
	case AESGCM:
		block, err := aes.NewCipher(key)
		if err != nil {
			return nil, err
		}
		return cipher.NewGCMWithRandomNonce(block)
	case ChaCha20Poly1305:
		a, err := chacha20poly1305.New(key)
		if err != nil {
			return nil, fault.New(fault.Unsupported, "cannot use chacha20_poly1305: %v", err).WithHint("use aes_gcm; to decrypt existing chacha20_poly1305 data, run the command without GODEBUG=fips140=only")
		}
		return a, nil
	}
	return nil, fault.New(fault.Unsupported, "cipher %d is not supported by this binary", uint8(c))
}

// nonce returns the nonce for the given message number. It is empty for an AEAD that generates
// random nonces. Each number must be used only once per key.
func nonce(a cipher.AEAD, number uint64) []byte {
	var n [chacha20poly1305.NonceSize]byte
	binary.BigEndian.PutUint64(n[len(n)-8:], number)
	return n[:a.NonceSize()]
}

const keyBytes = 32

// derive derives a key from secret for the purpose named by info. It prefixes info with the name
// and version of this construction.
func derive(secret, salt []byte, info string) ([]byte, error) {
	return hkdf.Key(sha256.New, secret, salt, "mcpraft seal 1 "+info, keyBytes)
}

var errSum = errors.New("checksum does not match")

// sumAEAD implements the None cipher. It appends the first half of a SHA-256 hash of the additional
// data and the plaintext.
type sumAEAD struct{}

const sumBytes = 16

func (sumAEAD) NonceSize() int { return 0 }

func (sumAEAD) Overhead() int { return sumBytes }

func (sumAEAD) Seal(dst, _, plaintext, aad []byte) []byte {
	sum := sumOf(plaintext, aad)
	return append(append(dst, plaintext...), sum[:sumBytes]...)
}

func (sumAEAD) Open(dst, _, sealed, aad []byte) ([]byte, error) {
	if len(sealed) < sumBytes {
		return nil, errSum
	}
	plaintext, sum := sealed[:len(sealed)-sumBytes], sealed[len(sealed)-sumBytes:]
	want := sumOf(plaintext, aad)
	if subtle.ConstantTimeCompare(sum, want[:sumBytes]) != 1 {
		return nil, errSum
	}
	return append(dst, plaintext...), nil
}

func sumOf(plaintext, aad []byte) (sum [sha256.Size]byte) {
	h := sha256.New()
	h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(aad))))
	h.Write(aad)
	h.Write(plaintext)
	h.Sum(sum[:0])
	return sum
}
