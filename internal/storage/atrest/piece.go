package atrest

import (
	"crypto/rand"
	"sync"

	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// Layout of a sealed piece (docs/format/page-file.md):
//
//	data key ID [8], salt [8], nonce [12], ciphertext, tag [16]
const (
	idBytes   = len(seal.KeyID{})
	pieceHead = idBytes + 8

	// PieceOverhead is the number of bytes that Seal adds to a plaintext.
	PieceOverhead = pieceHead + seal.Overhead

	piecePurpose = "entry"
	piecesOfSalt = 1 << 24 // far below the limit of 2³² for random nonces
	maxSalts     = 256     // maximum number of cached ciphers
)

// pieces caches the ciphers for pieces by piece header (key ID and salt).
type pieces struct {
	mu        sync.Mutex
	head      [pieceHead]byte // header for new pieces
	remaining int             // number of pieces that may still use head
	ciphers   map[[pieceHead]byte]*seal.PieceCipher
}

// Seal encrypts plaintext with the current data key and appends the result to dst. Open requires
// the same aad, which should identify the piece and its location.
func (s *Store) Seal(dst, plaintext, aad []byte) ([]byte, error) {
	head := s.pieces.next(s.set.Load().current().ID())
	c, err := s.pieceCipher(head)
	if err != nil {
		return nil, err
	}
	return c.Seal(append(dst, head[:]...), plaintext, aad), nil
}

func (p *pieces) next(key seal.KeyID) [pieceHead]byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.remaining == 0 || seal.KeyID(p.head[:]) != key {
		copy(p.head[:], key[:])
		rand.Read(p.head[idBytes:])
		p.remaining = piecesOfSalt
	}
	p.remaining--
	return p.head
}

// Open decrypts a piece created by Seal. Errors have kind Integrity.
func (s *Store) Open(sealed, aad []byte) ([]byte, error) {
	if len(sealed) < PieceOverhead {
		return nil, damaged("the encrypted data has %d bytes, expected at least %d", len(sealed), PieceOverhead)
	}
	c, err := s.pieceCipher([pieceHead]byte(sealed))
	if err != nil {
		return nil, err
	}
	plaintext, err := c.Open(nil, sealed[pieceHead:], aad)
	if err != nil {
		return nil, damaged("authentication failed: the data was modified or moved")
	}
	return plaintext, nil
}

// Current reports whether sealing is enabled and the piece is sealed with the current data key.
func (s *Store) Current(sealed []byte) bool {
	return s.Sealing() && len(sealed) >= PieceOverhead && seal.KeyID(sealed) == s.target()
}

func (s *Store) pieceCipher(head [pieceHead]byte) (*seal.PieceCipher, error) {
	p := &s.pieces
	p.mu.Lock()
	defer p.mu.Unlock()
	if c, ok := p.ciphers[head]; ok {
		return c, nil
	}
	key, ok := s.find(seal.KeyID(head[:]))
	if !ok {
		return nil, damaged("the data is encrypted with data key %v, which is not in %s", seal.KeyID(head[:]), KeysFile)
	}
	c, err := key.PieceCipher(piecePurpose, head[idBytes:])
	if err != nil {
		return nil, err
	}
	if p.ciphers == nil || len(p.ciphers) == maxSalts {
		p.ciphers = make(map[[pieceHead]byte]*seal.PieceCipher)
	}
	p.ciphers[head] = c
	return c, nil
}
