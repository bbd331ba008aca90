package mcp

import (
	"iter"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// An Object is a JSON object that can be edited member by member. Members retain their order and
// bytes, and values are not inspected. It is not safe for concurrent use.
type Object struct {
	raw     []byte // the original bytes; nil after a change
	members []entry
}

// An entry is one member.
type entry struct {
	quoted []byte // the quoted name as received
	value  []byte
}

// ParseObject parses an object strictly, rejecting duplicate names at any depth. The Object retains
// raw.
func ParseObject(raw []byte) (*Object, error) {
	if err := (strictjson.Rules{Depth: FromUpstream.Depth}).Valid(raw); err != nil {
		return nil, err
	}
	if raw = trim(raw); raw[0] != '{' {
		return nil, &Error{Code: CodeInvalidParams, Message: "not an object"}
	}
	return scanObject(raw), nil
}

// scanObject splits validated JSON into members. A value that is not an object has no members.
func scanObject(raw []byte) *Object {
	o := &Object{raw: raw}
	for m := range strictjson.Members(raw) {
		o.members = append(o.members, entry{quoted: m.Name, value: m.Value})
	}
	return o
}

// Get returns the value of a member, or nil if it is absent.
func (o *Object) Get(name string) []byte {
	if i := o.index(name); i >= 0 {
		return o.members[i].value
	}
	return nil
}

// Set replaces or appends a member. value must be one valid JSON value.
func (o *Object) Set(name string, value []byte) {
	o.raw = nil
	if i := o.index(name); i >= 0 {
		o.members[i].value = value
		return
	}
	o.members = append(o.members, entry{quoted: Quote(name), value: value})
}

// Delete removes a member and reports whether it was present.
func (o *Object) Delete(name string) bool {
	i := o.index(name)
	if i < 0 {
		return false
	}
	o.raw = nil
	o.members = slices.Delete(o.members, i, i+1)
	return true
}

// maxLost limits the number of removed members that Smaller names.
const maxLost = 8

// Smaller reduces object to at most limit bytes. It first removes the spared members in order, and
// then any other members that do not fit. lost lists the removed names, and is "" if nothing was
// removed.
func Smaller(object []byte, limit int, spared ...string) (smaller []byte, lost string) {
	if len(object) <= limit {
		return object, ""
	}
	o := scanObject(object)
	var names []string
	for _, name := range spared {
		if len(o.Bytes()) > limit && o.Delete(name) {
			names = append(names, name)
		}
	}
	if len(o.Bytes()) > limit {
		o.raw = nil
		size := 2
		o.members = slices.DeleteFunc(o.members, func(m entry) bool {
			n := len(m.quoted) + len(m.value) + 2
			if size+n <= limit {
				size += n
				return false
			}
			if len(names) < maxLost {
				name, _ := Text(m.quoted[:min(len(m.quoted), limit)])
				names = append(names, name)
			}
			return true
		})
	}
	return o.Bytes(), strings.Join(names, ", ")
}

// Len returns the number of members.
func (o *Object) Len() int { return len(o.members) }

// All iterates over the members in order. The object must not be modified during iteration.
func (o *Object) All() iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for _, m := range o.members {
			name, _ := Text(m.quoted)
			if !yield(name, m.value) {
				return
			}
		}
	}
}

// Bytes returns the object as JSON. An unmodified object returns its original bytes.
func (o *Object) Bytes() []byte {
	if o.raw != nil {
		return o.raw
	}
	size := 2
	for _, m := range o.members {
		size += len(m.quoted) + len(m.value) + 2
	}
	out := append(make([]byte, 0, size), '{')
	for i, m := range o.members {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(append(append(out, m.quoted...), ':'), m.value...)
	}
	return append(out, '}')
}

func (o *Object) index(name string) int {
	return slices.IndexFunc(o.members, func(m entry) bool { return isNamed(m.quoted, name) })
}
