package cache

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strconv"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// maxParams is the maximum size in bytes of the params of a cacheable request.
const maxParams = 64 << 10

// A key is a hash of everything that a result depends on (docs/format/cache.md).
type key [sha256.Size]byte

const keyVersion = 1

// publicKey returns the key for a result that all principals share.
func publicKey(r *Request, revision, generation uint64) key {
	b := append(make([]byte, 0, 512), keyVersion)
	b = binary.BigEndian.AppendUint64(b, revision)
	b = binary.BigEndian.AppendUint64(b, generation)
	era := "legacy"
	if r.Modern {
		era = "modern"
	}
	b = appendTexts(b, r.Server, era, r.Version, r.Message.Method())
	if r.Tasks || r.NoInput {
		b = appendTexts(b, strconv.FormatBool(r.Tasks), strconv.FormatBool(r.NoInput))
	}
	b = appendObject(b, r.Capabilities, false)
	b = appendObject(b, r.Message.Params(), true)
	if r.Account != "" {
		b = appendTexts(b, r.Account)
	}
	return sha256.Sum256(b)
}

// of derives the private key for one holder, or for one of its sessions.
func (k key) of(who record.Principal, held *record.Holding, session string) key {
	b := append(make([]byte, 0, 256), 0)
	b = append(b, k[:]...)
	b = appendTexts(b, who.Issuer, who.Subject, session)
	if !held.Holder.IsZero() || held.Since != 0 {
		b = binary.BigEndian.AppendUint64(b, uint64(held.Holder.Term))
		b = binary.BigEndian.AppendUint64(b, held.Holder.Delegate)
		b = binary.BigEndian.AppendUint64(b, uint64(held.Since))
	}
	return sha256.Sum256(b)
}

func appendTexts(b []byte, texts ...string) []byte {
	for _, text := range texts {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(text))), text...)
	}
	return b
}

// appendValue appends a canonical form of valid JSON, without whitespace and with sorted members.
// Strings and numbers are not normalized, because a server could distinguish 1.0 from 1.
func appendValue(b, value []byte) []byte {
	switch value[0] {
	case '{':
		return appendObject(b, value, false)
	case '[':
		b = append(b, '[')
		for element := range strictjson.Elements(value) {
			b = append(appendValue(b, element), ',')
		}
		return append(b, ']')
	default:
		return append(b, value...)
	}
}

// appendObject is appendValue for an object. It treats nil as an empty object.
func appendObject(b, object []byte, withoutMeta bool) []byte {
	members := make([]strictjson.Member, 0, 8)
	for m := range strictjson.Members(object) {
		if !withoutMeta || string(m.Name) != `"_meta"` {
			members = append(members, m)
		}
	}
	slices.SortStableFunc(members, func(x, y strictjson.Member) int { return bytes.Compare(x.Name, y.Name) })
	b = append(b, '{')
	for _, m := range members {
		b = append(appendValue(append(append(b, m.Name...), ':'), m.Value), ',')
	}
	return append(b, '}')
}
