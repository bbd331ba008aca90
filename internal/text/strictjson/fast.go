package strictjson

import (
	"bytes"
	"encoding/binary"
	"math"
)

// maxFastNames limits the total number of names in all open objects on the fast path.
const maxFastNames = 128

// validFast reports whether data is a single valid JSON value without duplicate names, nested at
// most depth levels. It is the fast path, and false does not mean that data is invalid: the full
// parser handles escapes in names, very many names and all errors.
func validFast(data []byte, depth int) bool {
	u := fastValidator{data: data, depth: depth}
	return u.whole()
}

func (u *fastValidator) whole() bool {
	return len(u.data) <= math.MaxUint32 && u.value(u.skip(0)) && u.skip(u.at) == len(u.data)
}

type fastValidator struct {
	data  []byte
	at    int // index after the last value read
	depth int // remaining nesting depth

	outline *Outline // nil if no outline is recorded
	level   uint32   // number of open members; at least OutlineDepth inside an array

	known int // number of names in the open objects
	names [maxFastNames]nameSeen
}

// A nameSeen is the name of a member: its hash, and the index of its opening quote.
type nameSeen struct{ hash, from uint32 }

// value reads the value that starts at i and sets u.at to its end.
func (u *fastValidator) value(i int) bool {
	if i >= len(u.data) {
		return false
	}
	switch u.data[i] {
	case '"':
		return u.text(i + 1)
	case '{':
		return u.object(i + 1)
	case '[':
		u.level += OutlineDepth
		ok := u.array(i + 1)
		u.level -= OutlineDepth
		return ok
	case 't':
		return u.literal(i, "true")
	case 'f':
		return u.literal(i, "false")
	case 'n':
		return u.literal(i, "null")
	}
	return u.number(i)
}

func (u *fastValidator) literal(i int, word string) bool {
	u.at = min(i+len(word), len(u.data))
	return string(u.data[i:u.at]) == word
}

func (u *fastValidator) object(i int) bool {
	if u.depth--; u.depth < 0 {
		return false
	}
	first := u.known
	if i = u.skip(i); i < len(u.data) && u.data[i] == '}' {
		return u.leave(i, first)
	}
	for {
		to, at := u.name(i, first)
		if to == 0 || !u.member(i, to, at) {
			return false
		}
		if i = u.skip(u.at); i >= len(u.data) {
			return false
		}
		switch u.data[i] {
		case '}':
			return u.leave(i, first)
		case ',':
			i = u.skip(i + 1)
		default:
			return false
		}
	}
}

// name reads a name at i and its colon, in the object whose first name is number first. It returns
// the end of the name, which is 0 on failure, and the start of the value.
func (u *fastValidator) name(i, first int) (to, value int) {
	if i >= len(u.data) || u.data[i] != '"' {
		return 0, 0
	}
	if to = skipASCII(u.data, i+1); to < len(u.data) && u.data[to] == '"' {
		to++
	} else if to = endOfValidString(u.data, to); to < 0 || bytes.IndexByte(u.data[i:to], '\\') >= 0 {
		return 0, 0
	}
	colon := u.skip(to)
	if colon >= len(u.data) || u.data[colon] != ':' || !u.isNew(first, i, to) {
		return 0, 0
	}
	return to, u.skip(colon + 1)
}

// member reads the value at i, and records it with its name if it belongs in the outline.
func (u *fastValidator) member(nameFrom, nameTo, i int) bool {
	o := u.outline
	if o == nil || u.level >= OutlineDepth {
		return u.value(i)
	}
	if o.n == len(o.marks) {
		return false
	}
	m := &o.marks[o.n]
	o.n++
	u.level++
	ok := u.value(i)
	*m = Mark{Depth: u.level, nameFrom: uint32(nameFrom), nameTo: uint32(nameTo), from: uint32(i), to: uint32(u.at)}
	u.level--
	return ok
}

func (u *fastValidator) array(i int) bool {
	if u.depth--; u.depth < 0 {
		return false
	}
	if i = u.skip(i); i < len(u.data) && u.data[i] == ']' {
		return u.leave(i, u.known)
	}
	for {
		if !u.value(i) {
			return false
		}
		if i = u.skip(u.at); i >= len(u.data) {
			return false
		}
		switch u.data[i] {
		case ']':
			return u.leave(i, u.known)
		case ',':
			i = u.skip(i + 1)
		default:
			return false
		}
	}
}

// leave ends an object or array whose closing bracket is at i.
func (u *fastValidator) leave(i, known int) bool {
	u.at, u.known = i+1, known
	u.depth++
	return true
}

// isNew records the quoted name at data[from:to] for the object whose first name is number first.
// It reports false if the object already has that name, or if there is no room.
func (u *fastValidator) isNew(first, from, to int) bool {
	if u.known == maxFastNames {
		return false
	}
	name := u.data[from:to]
	word := uint64(len(name))
	if len(name) >= 8 {
		word ^= binary.LittleEndian.Uint64(name) ^ binary.LittleEndian.Uint64(name[len(name)-8:])<<1
	} else {
		for _, c := range name[1 : len(name)-1] {
			word = word<<8 | uint64(c)
		}
	}
	hash := uint32(word ^ word>>32)
	for _, other := range u.names[first:u.known] {
		if other.hash == hash && bytes.HasPrefix(u.data[other.from:], name) {
			return false
		}
	}
	u.names[u.known] = nameSeen{hash, uint32(from)}
	u.known++
	return true
}

// text reads a string whose opening quote precedes i.
func (u *fastValidator) text(i int) bool {
	if i = skipASCII(u.data, i); i < len(u.data) && u.data[i] == '"' {
		u.at = i + 1
		return true
	}
	end := endOfValidString(u.data, i)
	u.at = max(end, i)
	return end >= 0
}

func (u *fastValidator) number(i int) bool {
	if u.data[i] == '-' {
		i++
	}
	whole := i
	if i = u.digits(i); i == whole || i > whole+1 && u.data[whole] == '0' {
		return false
	}
	if i < len(u.data) && u.data[i] == '.' {
		fraction := i + 1
		if i = u.digits(fraction); i == fraction {
			return false
		}
	}
	if i < len(u.data) && u.data[i]|0x20 == 'e' {
		if i++; i < len(u.data) && (u.data[i] == '+' || u.data[i] == '-') {
			i++
		}
		power := i
		if i = u.digits(power); i == power {
			return false
		}
	}
	u.at = i
	return true
}

// digits returns the index after the digits that start at i.
func (u *fastValidator) digits(i int) int {
	for i < len(u.data) && u.data[i]-'0' <= 9 {
		i++
	}
	return i
}

// skip returns the index after the white space that starts at i.
func (u *fastValidator) skip(i int) int {
	for i < len(u.data) && u.data[i] <= ' ' && (u.data[i] == ' ' || u.data[i] == '\n' || u.data[i] == '\t' || u.data[i] == '\r') {
		i++
	}
	return i
}
