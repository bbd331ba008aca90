package mcp

import (
	"errors"
	"hash/maphash"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// maxRepeatedPages is the number of consecutive pages of known items that ends a list. Some
// servers ignore the cursor and still return a new one with every page.
const maxRepeatedPages = 50

// Errors of [Paginate].
var (
	ErrNoList       = errors.New("the result has no list")
	ErrTooManyPages = errors.New("the list has too many pages")
)

// Paginate reads up to maxPages pages of a list whose items are in the given member of each result.
// It calls request with the cursor as JSON, which is nil for the first page. It calls each for
// every item until each returns false; repeated is true if an earlier item had the same name or URI.
//
// A list ends at a page without a cursor, or at a page that has neither a new item nor a new cursor.
// The empty string is a cursor like any other, but the list is complete if the server rejects it.
func Paginate(member string, maxPages int, request func(cursor []byte) ([]byte, error), each func(item []byte, repeated bool) bool) error {
	seed := maphash.MakeSeed()
	items, cursors := make(map[uint64]bool), make(map[uint64]bool)
	keyOf := func(item []byte) uint64 { return maphash.Bytes(seed, identity(member, item)) }
	var cursor []byte
	repeatedPages := 0
	for range maxPages {
		result, err := request(cursor)
		list := Field(result, member)
		if err == nil && string(list) != "null" && (len(list) == 0 || list[0] != '[') {
			err = ErrNoList
		}
		if err != nil {
			if string(cursor) == `""` && !isTemporary(err) {
				return nil
			}
			return err
		}
		hasItems, hasNew := false, false
		for item := range strictjson.Elements(list) {
			hasItems = true
			if hasNew = !items[keyOf(item)]; hasNew {
				break
			}
		}
		next, more := Text(Field(result, "nextCursor"))
		if more && !hasNew && cursors[maphash.String(seed, next)] {
			return nil
		}
		for item := range strictjson.Elements(list) {
			key := keyOf(item)
			if !each(item, items[key]) {
				return nil
			}
			items[key] = true
		}
		if hasNew {
			repeatedPages = 0
		} else if hasItems {
			repeatedPages++
		}
		if !more || repeatedPages == maxRepeatedPages {
			return nil
		}
		cursors[maphash.String(seed, next)], cursor = true, Quote(next)
	}
	return ErrTooManyPages
}

// identity returns the part of an item that is unique within its list.
func identity(member string, item []byte) []byte {
	field := "name"
	switch member {
	case "resources", "skills":
		field = "uri"
	case "resourceTemplates":
		field = "uriTemplate"
	}
	if id := Field(item, field); id != nil {
		return id
	}
	return item
}

// isTemporary reports whether a request failed for a reason that does not depend on its parameters.
func isTemporary(err error) bool {
	f := fault.As(err)
	switch f.Kind {
	case fault.Timeout, fault.Overloaded, fault.Unavailable, fault.Quota:
		return true
	}
	switch f.Details[DetailUpstreamStatus] {
	case "502", "504":
		return true
	case "":
		return f.Details["upstream"] != "" || f.Details["node"] != "" || IsBackoff(err) // no response arrived
	}
	return IsBackoff(err)
}
