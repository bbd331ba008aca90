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

// MaxValueBytes bounds what Seal takes.
const MaxValueBytes = 1 << 20

// A sealed value (docs/format/seal.md):
//
//	version u8, key id [8], salt [16], ciphertext
//
// One of version 2 is that byte and a sealed object.
const (
	valueVersion = 1
	valueForAll  = 2
	saltBytes    = 16
	valueHead    = 1 + len(KeyID{}) + saltBytes
)

// Seal encrypts a small secret by the newest key of r. The purpose says what kind
// of secret it is and aad which one (an id, the name of the record it lies in);
// neither is stored, and Open needs the same: a sealed value that is moved to
// another record does not open there.
func (r Ring) Seal(purpose string, aad, plaintext []byte) ([]byte, error) {
	if len(plaintext) > MaxValueBytes {
		return nil, fault.New(fault.TooLarge, "a secret of %d bytes cannot be sealed, the limit is %d", len(plaintext), MaxValueBytes)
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

// SealForAll is Seal for every recipient of r, of whom each opens it alone. Release ae578aa
// cannot open it.
func (r Ring) SealForAll(purpose string, aad, plaintext []byte) ([]byte, error) {
	if len(plaintext) > MaxValueBytes {
		return nil, fault.New(fault.TooLarge, "a secret of %d bytes cannot be sealed, the limit is %d", len(plaintext), MaxValueBytes)
	}
	sealed, err := r.SealObject(valueContext(purpose, aad), plaintext)
	return append([]byte{valueForAll}, sealed...), err
}

func valueContext(purpose string, aad []byte) string { return fmt.Sprintf("%s %x", purpose, aad) }

// SealObject is a small object as a whole.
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

// OpenObject is the plaintext of what SealObject made. An object without a cipher, which anybody
// can make, is refused.
func (r Ring) OpenObject(context string, sealed []byte) ([]byte, error) {
	plain, err := r.NewReader(bytes.NewReader(sealed), context)
	if err != nil {
		return nil, err
	}
	if info := plain.Info(); info.Cipher == None || info.Compression != Uncompressed {
		return nil, damaged("its cipher is %v and its compression %v", info.Cipher, info.Compression)
	}
	return io.ReadAll(plain) // no longer than sealed
}

// Grant is what opens one value of SealForAll and nothing else. It is as secret as the value.
func (r Ring) Grant(sealed []byte) ([]byte, error) {
	if !IsForAll(sealed) {
		return nil, fault.New(fault.Forbidden, "it was sealed for one key of a key file only")
	}
	h, err := readHeader(bytes.NewReader(sealed[1:]))
	if err != nil {
		return nil, err
	}
	return r.unwrap(&h)
}

// Granted is r that also opens the values of these grants, which stand one after the other.
func (r Ring) Granted(grants []byte) Ring {
	r.grants = grants
	return r
}

// IsForAll reports whether a value was made by SealForAll.
func IsForAll(sealed []byte) bool { return len(sealed) > 0 && sealed[0] == valueForAll }

// SealedFor are the keys of which any one opens a sealed value. Nothing is verified.
func SealedFor(sealed []byte) ([]KeyID, error) {
	if IsForAll(sealed) {
		info, err := Inspect(bytes.NewReader(sealed[1:]))
		return info.Keys, err
	}
	id, err := SealedBy(sealed)
	return []KeyID{id}, err
}

// ValueHead is ReadHead of a value of SealForAll; nil for any other.
func ValueHead(sealed []byte) []byte {
	if !IsForAll(sealed) {
		return nil
	}
	head, _ := ReadHead(bytes.NewReader(sealed[1:])) // nil if it has none
	return head
}

// Open is the plaintext of what Seal or SealForAll made, if purpose and aad are the same and r
// has its key. The error is Forbidden when the key is missing and Integrity when
// the value does not verify.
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
		return nil, fault.New(fault.Integrity, "a sealed %s does not verify: it is damaged, or it belongs to another record", purpose)
	}
	return plaintext, nil
}

// SealedBy is the key that opens a value of Seal. Nothing is verified.
func SealedBy(sealed []byte) (KeyID, error) {
	if len(sealed) < valueHead {
		return KeyID{}, fault.New(fault.Integrity, "a sealed value has at least %d bytes, this one has %d", valueHead, len(sealed))
	}
	if sealed[0] != valueVersion {
		return KeyID{}, fault.New(fault.Unsupported, "a sealed value has version %d, this binary reads %d", sealed[0], valueVersion)
	}
	return KeyID(sealed[1:]), nil
}

// valueAEAD is the cipher for the value with that head: its key is for this value
// alone.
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
