package auditstore

import (
	"encoding/binary"
	"sync"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A userFilter is a Bloom filter of the users who have events in a block, with one to two bytes per
// user. It lets a search for one user skip most blocks.
type userFilter string

// Bounds on the length of a userFilter, which is a power of two.
const (
	minFilter = 8
	maxFilter = MaxBlockRows
)

// bitPositions returns the three bit positions for user in a filter of size bytes.
func bitPositions(user record.Hash, size int) [3]uint32 {
	mask := uint32(8*size - 1)
	u := binary.BigEndian
	return [...]uint32{u.Uint32(user[0:]) & mask, u.Uint32(user[4:]) & mask, u.Uint32(user[8:]) & mask}
}

func (f userFilter) has(user record.Hash) bool {
	if f == "" {
		return true // a synthetic Head has no filter
	}
	for _, i := range bitPositions(user, len(f)) {
		if f[i/8]&(1<<(i%8)) == 0 {
			return false
		}
	}
	return true
}

// A userSet collects the users of one block at a time. It caches their hashes across blocks,
// because most users recur.
type userSet struct {
	known   map[string]*knownUser
	round   uint64       // identifies the current block
	inBlock []*knownUser // users in the current block
}

type knownUser struct {
	hash  record.Hash
	round uint64 // last round in which the user appeared
}

// maxKnownUsers limits the number of hashes that a userSet caches.
const maxKnownUsers = 1 << 14

var userSets = sync.Pool{New: func() any { return new(userSet) }}

// newUserSet returns an empty userSet from the pool. Call release to return it.
func newUserSet() *userSet {
	s := userSets.Get().(*userSet)
	if s.known == nil || len(s.known) > maxKnownUsers {
		s.known = make(map[string]*knownUser)
	}
	s.round, s.inBlock = s.round+1, s.inBlock[:0]
	return s
}

func (s *userSet) release() { userSets.Put(s) }

func (s *userSet) add(user []byte) {
	u := s.known[string(user)]
	if u == nil {
		u = &knownUser{hash: record.ErasureOf(string(user))}
		s.known[string(user)] = u
	}
	if u.round != s.round {
		u.round = s.round
		s.inBlock = append(s.inBlock, u)
	}
}

func (s *userSet) filter() userFilter {
	size := minFilter
	for size < len(s.inBlock) {
		size *= 2
	}
	f := make([]byte, size)
	for _, user := range s.inBlock {
		for _, i := range bitPositions(user.hash, size) {
			f[i/8] |= 1 << (i % 8)
		}
	}
	return userFilter(f)
}
