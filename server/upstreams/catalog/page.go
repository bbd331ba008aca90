package catalog

import (
	"cmp"
	"encoding/base64"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// DefaultPageBytes is the default size of a list page. It is large because some clients never
// request a second page.
const DefaultPageBytes = 4 << 20

// roundBytes is each upstream's share of one pagination round, in bytes of JSON, rounded up to a
// whole item. Every upstream gets its share before any gets more. A page of the default size holds
// 32 shares.
const roundBytes = 128 << 10

// setRounds assigns the items in one upstream's list to rounds.
func setRounds(list []*Item) {
	size := 0
	for _, i := range list {
		i.round = size / roundBytes
		size += len(i.Aggregate)
	}
}

// inRounds returns list, which is sorted by public name, stably reordered by round.
func inRounds(list []*Item) []*Item {
	if !slices.ContainsFunc(list, func(i *Item) bool { return i.round > 0 }) {
		return list
	}
	var rounds [][]*Item // fewer than 256, since an upstream has at most 8 MiB
	for _, i := range list {
		for len(rounds) <= i.round {
			rounds = append(rounds, nil)
		}
		rounds[i.round] = append(rounds[i.round], i)
	}
	return slices.Concat(rounds...)
}

// A cursor is a position in a list. It encodes, in base64, the format version, the kind, and the
// round and public name of the last item returned. It names no node or View, so it works on any
// node and continues with whichever items follow that position.
const cursorVersion = 2

// Page returns the items after cursor, or from the start if cursor is "". Their aggregate JSON
// totals at most maxBytes, except that a page always has at least one item; 0 means
// DefaultPageBytes. Upstreams share pages fairly: an upstream with a long list continues after the
// others have had their share. Within a page, items are sorted by public name.
//
// next is the cursor for the following page, or "" at the end. An invalid cursor is an error of
// kind fault.Invalid.
func (v *View) Page(k Kind, cursor string, maxBytes int) (items []*Item, next string, err error) {
	rest := v.paged[k]
	if cursor != "" {
		behind, err := parseCursor(k, cursor)
		if err != nil {
			return nil, "", err
		}
		i, found := slices.BinarySearchFunc(rest, behind, comparePaged)
		if found {
			i++
		}
		rest = rest[i:]
	}
	if maxBytes <= 0 {
		maxBytes = DefaultPageBytes
	}
	n, size := 0, 0
	for n < len(rest) {
		size += len(rest[n].Aggregate) + 1
		if n > 0 && size > maxBytes {
			next = newCursor(k, rest[n-1])
			break
		}
		n++
	}
	items = slices.Clone(rest[:n])
	slices.SortFunc(items, compareItems)
	return items, next, nil
}

func comparePaged(a, b *Item) int {
	return cmp.Or(cmp.Compare(a.round, b.round), strings.Compare(a.Public, b.Public))
}

func newCursor(k Kind, behind *Item) string {
	head := []byte{cursorVersion, byte(k), byte(behind.round)}
	return base64.RawURLEncoding.EncodeToString(append(head, behind.Public...))
}

// parseCursor returns an Item that holds the round and public name encoded in cursor.
func parseCursor(k Kind, cursor string) (behind *Item, err error) {
	data, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || len(data) < 4 || data[0] != cursorVersion || data[1] != byte(k) {
		return nil, fault.New(fault.Invalid, "the cursor does not belong to this list").WithHint("list again from the beginning, without a cursor")
	}
	return &Item{round: int(data[2]), Public: string(data[3:])}, nil
}
