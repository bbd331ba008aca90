package seal

import (
	"bytes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// MaxValueBytes is the maximum plaintext size for Seal.
const MaxValueBytes = 1 << 20

// Layout of a sealed value (docs/format/seal.md):
//
//	version u8, key ID [8], salt [16], ciphertext
//
// A version 2 value is the version byte followed by a sealed object.
const (
	valueVersion = 1
	valueForAll  = 2
	saltBytes    = 16
	valueHead    = 1 + len(KeyID{}) + saltBytes
)

// Seal encrypts a small secret with the key returned by r.Newest. purpose names the kind of secret,
// and aad identifies the instance, for example by ID or record name. Neither is stored, and Open
// requires the same values, so a sealed value that is moved to another record fails to open.
func (r Ring) Seal(purpose string, aad, plaintext []byte) ([]byte, error) {
	if len(plaintext) > MaxValueBytes {
		return nil, fault.New(fault.TooLarge, "cannot seal a secret of %d bytes: the limit is %d", len(plaintext), MaxValueBytes)
	}
	k, err := r.Newest()
	if err != nil {
		return nil, err
	}
	head := make([]byte, valueHead, valueHead+len(plaintext)+64)
	head[0] = valueVersion
	copy(head[1:], k.id[:])
	rand.Read(head[1+len(k.id):])
	a, err := k.valueAEAD(head)
	if err != nil {
		return nil, err
	}
	return a.Seal(head, nonce(a, 0), plaintext, valueAAD(head, purpose, aad)), nil
}

// SealForAll is like Seal, but any single recipient of r can open the result. Release 0.1
// cannot read this format.
func (r Ring) SealForAll(purpose string, aad, plaintext []byte) ([]byte, error) {
	if len(plaintext) > MaxValueBytes {
		return nil, fault.New(fault.TooLarge, "cannot seal a secret of %d bytes: the limit is %d", len(plaintext), MaxValueBytes)
	}
	sealed, err := r.SealObject(valueContext(purpose, aad), plaintext)
	return append([]byte{valueForAll}, sealed...), err
}

func valueContext(purpose string, aad []byte) string { return fmt.Sprintf("%s %x", purpose, aad) }

// SealObject seals a small object in memory.
func (r Ring) SealObject(context string, plaintext []byte) ([]byte, error) {
	var sealed bytes.Buffer
	w, err := Policy{Cipher: AESGCM, Ring: r}.NewWriter(&sealed, context)
	if err != nil {
		return nil, err
	}
	_, err = w.Write(plaintext)
	err = errors.Join(err, w.Close())
	return sealed.Bytes(), err
}

// OpenObject decrypts the output of SealObject. It rejects unencrypted objects, which anyone could
// forge.
func (r Ring) OpenObject(context string, sealed []byte) ([]byte, error) {
	plain, err := r.NewReader(bytes.NewReader(sealed), context)
	if err != nil {
		return nil, err
	}
	if info := plain.Info(); info.Cipher == None || info.Compression != Uncompressed {
		return nil, damaged("unexpected cipher %v or compression %v", info.Cipher, info.Compression)
	}
	return io.ReadAll(plain) // bounded by len(sealed)
}

// Grant returns a key that opens only the given value, which must be from SealForAll. The key is as
// sensitive as the value.
func (r Ring) Grant(sealed []byte) ([]byte, error) {
	if !IsForAll(sealed) {
		return nil, fault.New(fault.Forbidden, "the value was sealed for only one key of a key file")
	}
	h, err := readHeader(bytes.NewReader(sealed[1:]))
	if err != nil {
		return nil, err
	}
	return r.unwrap(&h)
}

// Granted returns a copy of r that also opens the values covered by grants, a concatenation of
// results from Grant.
func (r Ring) Granted(grants []byte) Ring {
	r.grants = grants
	return r
}

// IsForAll reports whether a value was created by SealForAll.
func IsForAll(sealed []byte) bool { return len(sealed) > 0 && sealed[0] == valueForAll }

// SealedFor returns the IDs of the keys that can each open a sealed value. It does not verify the
// value.
func SealedFor(sealed []byte) ([]KeyID, error) {
	if IsForAll(sealed) {
		info, err := Inspect(bytes.NewReader(sealed[1:]))
		return info.Keys, err
	}
	id, err := SealedBy(sealed)
	return []KeyID{id}, err
}

// ValueHead returns the result of ReadHead for a value from SealForAll, and nil for any other
// value.
func ValueHead(sealed []byte) []byte {
	if !IsForAll(sealed) {
		return nil
	}
	head, _ := ReadHead(bytes.NewReader(sealed[1:])) // nil on error
	return head
}

// Open decrypts the output of Seal or SealForAll. purpose and aad must match the values used for
// sealing. The error has kind Forbidden if r lacks the key, and Integrity if the value fails
// verification.
func (r Ring) Open(purpose string, aad, sealed []byte) ([]byte, error) {
	if IsForAll(sealed) {
		return r.OpenObject(valueContext(purpose, aad), sealed[1:])
	}
	id, err := SealedBy(sealed)
	if err != nil {
		return nil, err
	}
	k, ok := r.Find(id)
	if !ok {
		return nil, r.noKey(id)
	}
	head, body := sealed[:valueHead:valueHead], sealed[valueHead:]
	a, err := k.valueAEAD(head)
	if err != nil {
		return nil, err
	}
	plaintext, err := a.Open(nil, nonce(a, 0), body, valueAAD(head, purpose, aad))
	if err != nil {
		return nil, fault.New(fault.Integrity, "cannot authenticate the sealed %s: it is damaged or belongs to another record", purpose)
	}
	return plaintext, nil
}

// SealedBy returns the ID of the key that opens a value from Seal. It does not verify the value.
func SealedBy(sealed []byte) (KeyID, error) {
	if len(sealed) < valueHead {
		return KeyID{}, fault.New(fault.Integrity, "a sealed value must have at least %d bytes, got %d", valueHead, len(sealed))
	}
	if sealed[0] != valueVersion {
		return KeyID{}, fault.New(fault.Unsupported, "sealed value has version %d, but this binary supports %d", sealed[0], valueVersion)
	}
	return KeyID(sealed[1:]), nil
}

// valueAEAD returns the AEAD for the value with the given header. Its key is unique to that value.
func (k Key) valueAEAD(head []byte) (cipher.AEAD, error) {
	key, err := derive(k.secret(), head[valueHead-saltBytes:valueHead], "value")
	if err != nil {
		return nil, err
	}
	return k.cipher.aead(key)
}

func valueAAD(head []byte, purpose string, aad []byte) []byte {
	b := make([]byte, 0, valueHead+8+len(purpose)+len(aad))
	b = append(b, head[:valueHead]...)
	b = binary.BigEndian.AppendUint64(b, uint64(len(purpose)))
	b = append(b, purpose...)
	return append(b, aad...)
}
