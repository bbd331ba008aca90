package strictjson

import (
	"encoding/binary"
	"math"
	"math/bits"
	"unicode/utf8"
)

// maxUsualNames is how many names the objects that are open at once may have before a value is unusual.
const maxUsualNames = 32

// isUsual reports that data is one valid JSON value as programs write it, with no name twice in an object and
// brackets within each other up to depth. It is several times as quick as the careful reader, which alone decides
// what is wrong: what has escapes in names, \u in strings, very many names, or a mistake is only not usual.
func isUsual(data []byte, depth int) bool {
	u := usual{data: data, depth: depth}
	return u.whole()
}

func (u *usual) whole() bool {
	return len(u.data) <= math.MaxUint32 && u.value(u.skip(0)) && u.skip(u.at) == len(u.data)
}

type usual struct {
	data  []byte
	at    int // behind what was read
	depth int // that is left

	outline *Outline // nil: none is made
	level   uint32   // of the members that are open; at least OutlineDepth within an array

	known int // names of the objects that are open
	names [maxUsualNames]nameSeen
}

// A nameSeen is the name of a member, quoted: where it stands, and a word that differs for most others.
type nameSeen struct {
	word     uint64
	from, to uint32
}

// value reads the value that begins at i, and notes what follows it.
func (u *usual) value(i int) bool {
	if i >= len(u.data) {
		return false
	}
	switch u.data[i] {
	case '"':
		return u.text(i+1, true)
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

func (u *usual) literal(i int, word string) bool {
	u.at = min(i+len(word), len(u.data))
	return string(u.data[i:u.at]) == word
}

func (u *usual) object(i int) bool {
	if u.depth--; u.depth < 0 {
		return false
	}
	first := u.known
	if i = u.skip(i); i < len(u.data) && u.data[i] == '}' {
		return u.leave(i, first)
	}
	for {
		if i >= len(u.data) || u.data[i] != '"' || !u.text(i+1, false) || !u.isNew(first, i+1, u.at-1) {
			return false
		}
		name, named := i, u.at
		if i = u.skip(u.at); i >= len(u.data) || u.data[i] != ':' || !u.member(name, named, u.skip(i+1)) {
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

// member reads the value at i, and marks it with its name if it belongs into the outline.
func (u *usual) member(nameFrom, nameTo, i int) bool {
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

func (u *usual) array(i int) bool {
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

// leave ends an object or array at its last bracket.
func (u *usual) leave(i, known int) bool {
	u.at, u.known = i+1, known
	u.depth++
	return true
}

// isNew notes a name of the object whose first name is number first, unless it has that name already.
func (u *usual) isNew(first, from, to int) bool {
	if u.known == maxUsualNames {
		return false
	}
	name := u.data[from:to]
	n := nameSeen{word: uint64(len(name)), from: uint32(from), to: uint32(to)}
	if len(name) >= 8 {
		n.word ^= binary.LittleEndian.Uint64(name) ^ binary.LittleEndian.Uint64(name[len(name)-8:])<<1
	} else {
		for _, c := range name {
			n.word = n.word<<8 | uint64(c)
		}
	}
	for _, other := range u.names[first:u.known] {
		if other.word == n.word && string(u.data[other.from:other.to]) == string(name) {
			return false
		}
	}
	u.names[u.known] = n
	u.known++
	return true
}

const (
	ones  = 0x0101010101010101
	highs = 0x8080808080808080
)

// text reads a string from behind its first quote to behind its last.
func (u *usual) text(i int, escapes bool) bool {
	for {
		// Eight bytes at a time, up to the first that does not stand for itself: a quote, a backslash, a control
		// character, or one that is not ASCII.
		for i+8 <= len(u.data) {
			w := binary.LittleEndian.Uint64(u.data[i:])
			quote, slash := w^('"'*ones), w^('\\'*ones)
			found := ((quote-ones)&^quote | (slash-ones)&^slash | (w-' '*ones)&^w | w) & highs
			if found != 0 {
				i += bits.TrailingZeros64(found) / 8
				break
			}
			i += 8
		}
		if i >= len(u.data) {
			return false
		}
		switch c := u.data[i]; {
		case c == '"':
			u.at = i + 1
			return true
		case c == '\\':
			if !escapes || i+1 >= len(u.data) {
				return false
			}
			switch u.data[i+1] {
			case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
				i += 2
			default:
				return false
			}
		case c < ' ':
			return false
		case c < utf8.RuneSelf:
			i++
		default:
			r, size := utf8.DecodeRune(u.data[i:])
			if r == utf8.RuneError && size == 1 {
				return false
			}
			i += size
		}
	}
}

func (u *usual) number(i int) bool {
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

// digits is the index behind the digits that begin at i.
func (u *usual) digits(i int) int {
	for i < len(u.data) && u.data[i]-'0' <= 9 {
		i++
	}
	return i
}

// skip is the index behind the white space that begins at i.
func (u *usual) skip(i int) int {
	for i < len(u.data) && u.data[i] <= ' ' && (u.data[i] == ' ' || u.data[i] == '\n' || u.data[i] == '\t' || u.data[i] == '\r') {
		i++
	}
	return i
}
