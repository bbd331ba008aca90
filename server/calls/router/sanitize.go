package router

import (
	"bytes"
	"hash/maphash"

	"github.com/mcpraft/mcpraft/server/base/bytecache"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// maxSanitizedBytes is the size limit of sanitizedLists.
const maxSanitizedBytes = 8 << 20

// sanitizedLists sanitizes the lists that upstreams send to clients. It caches the outcome by a list's content,
// so no change to an upstream or a rule has to invalidate it.
type sanitizedLists struct {
	seed  maphash.Seed
	known bytecache.Cache[sanitizedKey, sanitizedList]
}

type sanitizedKey struct {
	kind   catalog.Kind
	modern bool
	hash   uint64 // of the list
}

type sanitizedList struct {
	before, after []byte // after is nil if the list needs no change
}

func newSanitizedLists() *sanitizedLists {
	return &sanitizedLists{maphash.MakeSeed(), bytecache.Cache[sanitizedKey, sanitizedList]{Limit: maxSanitizedBytes}}
}

// apply sanitizes the items of an upstream's list as the catalog does, and removes the items that the catalog
// would reject. The modern argument is the upstream's era.
func (s *sanitizedLists) apply(method string, result []byte, modern bool) []byte {
	kind, field, ok := catalog.ListOf(method)
	if !ok {
		return result
	}
	return mcp.Rewrite(result, field, func(list []byte) []byte {
		key := sanitizedKey{kind, modern, maphash.Bytes(s.seed, list)}
		l, ok := s.known.Get(key)
		if !ok || !bytes.Equal(l.before, list) {
			l = sanitize(kind, list, modern)
			s.known.Put(key, l, cap(l.before)+cap(l.after))
		}
		if l.after == nil {
			return list
		}
		return l.after
	})
}

func sanitize(kind catalog.Kind, list []byte, modern bool) sanitizedList {
	l := sanitizedList{before: bytes.Clone(list)}
	after := mcp.FilterElements(list, func(item []byte) []byte {
		if item = catalog.Mend(kind, item, modern); item != nil && kind == catalog.Tool {
			item, _ = catalog.ForProviders(item)
		}
		return item
	})
	if !mcp.Same(after, list) {
		l.after = after
	}
	return l
}
