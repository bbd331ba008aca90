package mcp

import (
	"bytes"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// Rewrite returns object with f applied to the value of one member. f returns its argument to leave
// the member unchanged, or nil to remove it.
func Rewrite(object []byte, name string, f func(value []byte) []byte) []byte {
	value := Field(object, name)
	if value == nil {
		return object
	}
	changed := f(value)
	if Same(changed, value) {
		return object
	}
	if changed == nil {
		return WithoutField(object, name)
	}
	return WithField(object, changed, name)
}

// RewriteMembers returns object with f applied to each member, in a single pass. f returns the
// member's value to leave it unchanged.
func RewriteMembers(object []byte, f func(m strictjson.Member) []byte) []byte {
	w := rewriting{text: object}
	for m := range strictjson.Members(object) {
		w.replace(m.At, m.Value, f(m))
	}
	return w.result()
}

// RewriteElements is like RewriteMembers for the elements of an array.
func RewriteElements(array []byte, f func(element []byte) []byte) []byte {
	w := rewriting{text: array}
	at := 0
	for element := range strictjson.Elements(array) {
		// Elements alias the array and are yielded in order.
		at += bytes.Index(array[at:], element)
		w.replace(at, element, f(element))
		at += len(element)
	}
	return w.result()
}

// RewriteList returns object with f applied to each element of the list in the given member. f
// returns its argument to leave the element unchanged, or nil to remove it.
func RewriteList(object []byte, member string, f func(element []byte) []byte) []byte {
	return Rewrite(object, member, func(list []byte) []byte {
		var kept [][]byte
		changed := false
		for element := range strictjson.Elements(list) {
			now := f(element)
			changed = changed || !Same(now, element)
			if now != nil {
				kept = append(kept, now)
			}
		}
		if !changed {
			return list
		}
		return Array(kept)
	})
}

// Array returns a JSON array of the elements.
func Array(elements [][]byte) []byte {
	return append(append([]byte{'['}, bytes.Join(elements, []byte{','})...), ']')
}

// A rewriting replaces parts of a text from left to right.
type rewriting struct {
	text []byte
	out  []byte // nil until the first change
	done int    // bytes of text already handled in out
}

// replace substitutes changed for part, which starts at index at of the text.
func (w *rewriting) replace(at int, part, changed []byte) {
	if Same(changed, part) {
		return
	}
	if w.out == nil {
		w.out = make([]byte, 0, len(w.text)+len(changed))
	}
	w.out = append(append(w.out, w.text[w.done:at]...), changed...)
	w.done = at + len(part)
}

// result returns the rewritten text, or the original if nothing changed.
func (w *rewriting) result() []byte {
	if w.out == nil {
		return w.text
	}
	return append(w.out, w.text[w.done:]...)
}

// Same reports whether a and b refer to the same memory.
func Same(a, b []byte) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}
