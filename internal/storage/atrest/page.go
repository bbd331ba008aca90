package atrest

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// A sealed file (docs/format/page-file.md) consists of a header followed by pages. Each is
// pageBytes long:
//
//	header: magic [8], format u8, cipher u8, data key ID [8], salt [16], nonce [12], tag [16], zeros
//	page:   n u16, synced u32, offset u64, nonce [12], ciphertext [n], tag [16], zeros
const (
	pageBytes    = 4096
	fileMagic    = "mcpraftF"
	fileFormat   = 1
	headBytes    = len(fileMagic) + 2 + idBytes + 16
	labelBytes   = 2 + 4 + 8
	payloadBytes = pageBytes - labelBytes - seal.Overhead
	filePurpose  = "file"
	maxPages     = 1 << 31 // 8 TiB; half the limit for one key with random nonces
)

var zeros [pageBytes]byte

func isZero(b []byte) bool { return bytes.Equal(b, zeros[:len(b)]) }

// A fileKey seals the pages of one file.
type fileKey struct {
	head   [headBytes]byte
	cipher *seal.PieceCipher
}

func newFileKey(key seal.Key) (*fileKey, error) {
	id := key.ID()
	var head [headBytes]byte
	named := append(append(append(head[:0], fileMagic...), fileFormat, byte(key.Cipher())), id[:]...)
	rand.Read(head[len(named):])
	return fileKeyOf(key, head)
}

func fileKeyOf(key seal.Key, head [headBytes]byte) (*fileKey, error) {
	c, err := key.PieceCipher(filePurpose, head[headBytes-16:])
	return &fileKey{head, c}, err
}

func (k *fileKey) id() seal.KeyID { return seal.KeyID(k.head[len(fileMagic)+2:]) }

// headPage returns the header page. The header has its own authentication tag. Otherwise a modified
// salt would make every page fail to open, and the file would appear empty.
func (k *fileKey) headPage() []byte {
	page := k.cipher.Seal(append(make([]byte, 0, pageBytes), k.head[:]...), nil, k.head[:])
	return append(page, zeros[len(page):]...)
}

// parseHead verifies the header page of a file that starts with fileMagic and returns the file's
// key.
func (s *Store) parseHead(page []byte) (*fileKey, error) {
	if f := page[len(fileMagic)]; f != fileFormat {
		return nil, fault.New(fault.Unsupported, "the encrypted file has format %d, but this binary supports %d", f, fileFormat).
			WithHint("start the node with the release that wrote it")
	}
	k := fileKey{head: [headBytes]byte(page)}
	key, ok := s.find(k.id())
	if !ok {
		return nil, damaged("the file is encrypted with data key %v, which is not in %s: it belongs to another node or is damaged", k.id(), KeysFile)
	}
	opened, err := fileKeyOf(key, k.head)
	if err != nil {
		return nil, err
	}
	end := headBytes + seal.Overhead
	if _, err := opened.cipher.Open(nil, page[headBytes:end], page[:headBytes]); err != nil || !isZero(page[end:]) {
		return nil, damaged("the file header failed authentication")
	}
	return opened, nil
}

// A label is the unencrypted metadata at the start of a page.
type label struct {
	n      int   // plaintext length in bytes
	synced int64 // number of pages known to be durable when this page was written
	offset int64 // plaintext offset of the page's first byte
}

func (l label) end() int64 { return l.offset + int64(l.n) }

// aadBytes is the length of a page's additional authenticated data.
const aadBytes = headBytes + 8 + labelBytes

// aad returns the additional data that binds a page to its file, page number and label.
func (k *fileKey) aad(into *[aadBytes]byte, number int64, label []byte) []byte {
	return append(binary.BigEndian.AppendUint64(append(into[:0], k.head[:]...), uint64(number)), label...)
}

// appendPage seals plain as the page with the given zero-based number and appends it to dst.
func (k *fileKey) appendPage(dst []byte, aad *[aadBytes]byte, number int64, l label, plain []byte) []byte {
	start := len(dst)
	dst = binary.BigEndian.AppendUint16(dst, uint16(l.n))
	dst = binary.BigEndian.AppendUint32(dst, uint32(l.synced))
	dst = binary.BigEndian.AppendUint64(dst, uint64(l.offset))
	dst = k.cipher.Seal(dst, plain, k.aad(aad, number, dst[start:]))
	return append(dst, zeros[:payloadBytes-l.n]...)
}

// openPage verifies the page with the given number and decrypts it into b.plain.
func (k *fileKey) openPage(b *buffers, number int64, page []byte) (l label, ok bool) {
	l = label{int(binary.BigEndian.Uint16(page)), int64(binary.BigEndian.Uint32(page[2:])), int64(binary.BigEndian.Uint64(page[6:]))}
	end := labelBytes + l.n + seal.Overhead
	if l.n > payloadBytes || !isZero(page[end:]) {
		return l, false
	}
	_, err := k.cipher.Open(b.plain[:0], page[labelBytes:end], k.aad(&b.aad, number, page[:labelBytes]))
	return l, err == nil
}
