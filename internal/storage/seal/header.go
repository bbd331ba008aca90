package seal

import (
	"bytes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Header layout of a sealed object (docs/format/seal.md):
//
//	magic [8], format u16, cipher u8, compression u8, salt [16], recipients u8,
//	per recipient: key ID [8], n u8, object key sealed with that key [n],
//	authenticator [32]
//
// Format 2 is used if any recipient is not a key from a key file. Each recipient is then encoded
// as:
//
//	kind u8, key ID [8], n u16, wrapped object key [n]
//
// All integers are big-endian. The authenticator is an HMAC-SHA-256 of the preceding bytes and the
// context, with a key derived from the object key.
const (
	magic       = "mcpraftE"
	format      = 1
	formatKinds = 2
	fixedBytes  = len(magic) + 2 + 1 + 1 + saltBytes + 1
	authBytes   = sha256.Size
	maxWrapped  = 64
	maxEnvelope = 2 + MaxEnvelope + maxWrapped
)

// HeadBytes is the maximum header size. Inspect needs at most this many bytes of an object.
const HeadBytes = fixedBytes + MaxRecipients*(1+len(KeyID{})+2+maxEnvelope) + authBytes

// A header precedes the chunks of a sealed object.
type header struct {
	format      uint16
	cipher      Cipher
	compression Compression
	salt        [saltBytes]byte
	recipients  []recipient
	auth        [authBytes]byte
}

// newHeader generates a key for a new object and returns it with the header that wraps it.
func newHeader(p Policy, context string) (h header, key []byte, err error) {
	h = header{format: format, cipher: p.Cipher, compression: p.Compression}
	rand.Read(h.salt[:])
	key = make([]byte, keyBytes) // without a cipher, the key stays zero and is not secret
	if p.Cipher != None {
		rand.Read(key)
		if h.recipients, err = p.Ring.recipients(key, h.salt[:]); err != nil {
			return h, nil, err
		}
		if slices.ContainsFunc(h.recipients, func(r recipient) bool { return r.kind != kindFile }) {
			h.format = formatKinds
		}
	}
	h.auth, err = h.authenticator(key, context)
	return h, key, err
}

// wrapAEAD returns the AEAD with which k wraps the key of the object that has the given salt.
func (k Key) wrapAEAD(salt []byte) (cipher.AEAD, error) {
	key, err := derive(k.secret(), salt, "wrap")
	if err != nil {
		return nil, err
	}
	return k.cipher.aead(key)
}

func (k Key) wrap(key, salt []byte) ([]byte, error) {
	a, err := k.wrapAEAD(salt)
	if err != nil {
		return nil, err
	}
	return a.Seal(nil, nonce(a, 0), key, k.id[:]), nil
}

func (k Key) unwrap(wrapped, salt []byte) ([]byte, error) {
	a, err := k.wrapAEAD(salt)
	if err != nil {
		return nil, err
	}
	key, err := a.Open(nil, nonce(a, 0), wrapped, k.id[:])
	if err != nil || len(key) != keyBytes {
		return nil, damaged("cannot decrypt the key in its header with key %v", k.id)
	}
	return key, nil
}

// encode returns the encoded header without its authenticator.
func (h *header) encode() []byte {
	b := binary.BigEndian.AppendUint16([]byte(magic), h.format)
	b = append(b, byte(h.cipher), byte(h.compression))
	b = append(b, h.salt[:]...)
	b = append(b, byte(len(h.recipients)))
	for _, r := range h.recipients {
		if h.format == format {
			b = append(append(b, r.id[:]...), byte(len(r.wrapped)))
		} else {
			b = append(append(b, byte(r.kind)), r.id[:]...)
			b = binary.BigEndian.AppendUint16(b, uint16(len(r.wrapped)))
		}
		b = append(b, r.wrapped...)
	}
	return b
}

func (h *header) authenticator(key []byte, context string) (sum [authBytes]byte, err error) {
	macKey, err := derive(key, h.salt[:], "header")
	if err != nil {
		return sum, err
	}
	mac := hmac.New(sha256.New, macKey)
	mac.Write(h.encode())
	mac.Write([]byte(context))
	mac.Sum(sum[:0])
	return sum, nil
}

// open recovers the object key from h and verifies h against context.
func (h *header) open(ring Ring, context string) (key []byte, err error) {
	if key = ring.granted(h, context); key != nil {
		return key, nil
	}
	key = make([]byte, keyBytes)
	if h.cipher != None {
		if key, err = ring.unwrap(h); err != nil {
			return nil, err
		}
	}
	want, err := h.authenticator(key, context)
	if err != nil {
		return nil, err
	}
	if !hmac.Equal(want[:], h.auth[:]) {
		return nil, damaged("header authentication failed: the header was modified, or this is not the object %q", context)
	}
	return key, nil
}

// ids returns the distinct IDs of the recipients.
func (h *header) ids() []KeyID {
	var ids []KeyID
	for _, r := range h.recipients {
		if !slices.Contains(ids, r.id) {
			ids = append(ids, r.id)
		}
	}
	return ids
}

// readHeader parses an untrusted header. It does not verify the authenticator.
func readHeader(r io.Reader) (h header, err error) {
	var b [fixedBytes]byte
	if err := readAll(r, b[:]); err != nil {
		return h, err
	}
	rest, ok := bytes.CutPrefix(b[:], []byte(magic))
	if !ok {
		return h, damaged("unexpected magic bytes %x: not a sealed object", b[:len(magic)])
	}
	if h.format = binary.BigEndian.Uint16(rest); h.format != format && h.format != formatKinds {
		return h, fault.New(fault.Unsupported, "sealed object has format %d, but this binary supports up to %d", h.format, formatKinds)
	}
	h.cipher, h.compression = Cipher(rest[2]), Compression(rest[3])
	copy(h.salt[:], rest[4:])
	count := int(rest[4+saltBytes])
	if int(h.cipher) >= len(cipherNames) || int(h.compression) >= len(compressionNames) {
		return h, fault.New(fault.Unsupported, "sealed object has cipher %d and compression %d, which this binary does not support", uint8(h.cipher), uint8(h.compression))
	}
	if count > MaxRecipients || (count == 0) != (h.cipher == None) {
		return h, damaged("invalid header: cipher %v with %d keys", h.cipher, count)
	}
	read := readRecipient
	if h.format == formatKinds {
		read = readRecipientOfKind
	}
	for range count {
		var rec recipient
		if rec, err = read(r); err != nil {
			return h, err
		}
		h.recipients = append(h.recipients, rec)
	}
	return h, readAll(r, h.auth[:])
}

func readRecipient(r io.Reader) (rec recipient, err error) {
	var b [len(KeyID{}) + 1]byte
	if err := readAll(r, b[:]); err != nil {
		return rec, err
	}
	rec.kind, rec.id = kindFile, KeyID(b[:])
	n := int(b[len(rec.id)])
	if n > maxWrapped {
		return rec, damaged("the key in its header has an invalid length of %d bytes", n)
	}
	rec.wrapped = make([]byte, n)
	return rec, readAll(r, rec.wrapped)
}

// readRecipientOfKind reads a format 2 recipient. An unknown kind from a later release is retained
// but never tried, because another recipient may still open the object.
func readRecipientOfKind(r io.Reader) (rec recipient, err error) {
	var b [1 + len(KeyID{}) + 2]byte
	if err := readAll(r, b[:]); err != nil {
		return rec, err
	}
	rec.kind, rec.id = kind(b[0]), KeyID(b[1:])
	n := int(binary.BigEndian.Uint16(b[1+len(rec.id):]))
	if n > maxEnvelope {
		return rec, damaged("the key in its header has an invalid length of %d bytes", n)
	}
	rec.wrapped = make([]byte, n)
	return rec, readAll(r, rec.wrapped)
}

// An Info holds the unverified header fields of a sealed object.
type Info struct {
	Cipher      Cipher
	Compression Compression
	Keys        []KeyID // any one of these keys opens the object; empty without a cipher
}

// Inspect reads the header of a sealed object. It reads at most HeadBytes.
func Inspect(r io.Reader) (Info, error) {
	h, err := readHeader(r)
	if err != nil {
		return Info{}, err
	}
	return Info{h.cipher, h.compression, h.ids()}, nil
}

// ReadHead returns the encoded header of a sealed object, without any content. The result is
// sufficient for Inspect and Ring.OpensHead.
func ReadHead(r io.Reader) ([]byte, error) {
	h, err := readHeader(r)
	if err != nil {
		return nil, err
	}
	return append(h.encode(), h.auth[:]...), nil
}

// OpensHead returns an error if r cannot unwrap the object key in head.
func (r Ring) OpensHead(head []byte) error {
	h, err := readHeader(bytes.NewReader(head))
	if err != nil || h.cipher == None {
		return err
	}
	_, err = r.unwrap(&h)
	return err
}

// damaged returns an Integrity error for an object that fails verification.
func damaged(format string, args ...any) error {
	return fault.New(fault.Integrity, "sealed object is damaged: "+format, args...)
}
