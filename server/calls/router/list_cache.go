package router

import (
	"bytes"
	"hash/maphash"
	"slices"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/bytecache"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// maxConvertedBytes is the size limit of convertedLists.
const maxConvertedBytes = 8 << 20

// convertedLists caches the conversions of the lists that upstreams send to clients. It finds a list by its
// content, so no change to an upstream or a rule has to invalidate it.
type convertedLists struct {
	seed  maphash.Seed
	known bytecache.Cache[conversion, convertedList]
}

type conversion struct {
	method string
	path   eras
	hash   uint64 // of the list
}

type convertedList struct{ before, after []byte }

func newConvertedLists() *convertedLists {
	return &convertedLists{maphash.MakeSeed(), bytecache.Cache[conversion, convertedList]{Limit: maxConvertedBytes}}
}

// apply returns convert(result). It converts the items of a list apart from the other members, and their
// conversion must depend only on method and path.
func (c *convertedLists) apply(method string, path eras, result []byte, convert func(result []byte) []byte) []byte {
	_, field, isList := catalog.ListOf(method)
	if !isList {
		return convert(result)
	}
	for m := range strictjson.Members(result) {
		if name, _ := mcp.Text(m.Name); name != field || m.Value[0] != '[' {
			continue
		}
		key := conversion{method, path, maphash.Bytes(c.seed, m.Value)}
		l, known := c.known.Get(key)
		if !known || !bytes.Equal(l.before, m.Value) {
			whole := mcp.WithField(nil, m.Value, field)
			l = convertedList{mcp.Field(whole, field), mcp.Field(convert(whole), field)}
			c.known.Put(key, l, cap(whole)+len(l.after))
		}
		rest := slices.Concat(result[:m.At], []byte("[]"), result[m.At+len(m.Value):])
		return mcp.WithField(convert(rest), l.after, field)
	}
	return convert(result)
}
