package strictjson

import "iter"

// A Scanner reads a text sequentially. A recursive traversal reads each byte once, whereas nested
// calls of [Members] read it once per level. The text must meet the same requirements as for
// Members.
type Scanner struct {
	data []byte
	at   int // start of the next value
}

// NewScanner returns a Scanner for one value.
func NewScanner(value []byte) *Scanner { return &Scanner{value, skipSpace(value, 0)} }

// Is reports whether the next value starts with the given byte.
func (s *Scanner) Is(first byte) bool { return s.at < len(s.data) && s.data[s.at] == first }

// IsEmpty reports whether the next value is an empty array or object.
func (s *Scanner) IsEmpty() bool {
	if !s.Is('[') && !s.Is('{') {
		return false
	}
	end := skipSpace(s.data, s.at+1)
	return end < len(s.data) && (s.data[end] == ']' || s.data[end] == '}')
}

// Value reads and returns the whole next value.
func (s *Scanner) Value() []byte {
	from := s.at
	s.at = endOfValue(s.data, from)
	return s.data[from:s.at:s.at]
}

// Members iterates over the member names of the next value. At each step, the member's value is the
// next value, which the loop body can read or skip. The Scanner is unusable after a break. A value
// that is not an object has no members and is not consumed.
func (s *Scanner) Members() iter.Seq[[]byte] {
	return func(yield func(name []byte) bool) {
		s.inside('{', func() bool {
			name := s.Value()
			s.at = skipSpace(s.data, skipSpace(s.data, s.at)+1)
			return s.read(func() bool { return yield(name) })
		})
	}
}

// Elements is like Members for an array.
func (s *Scanner) Elements() func(yield func() bool) {
	return func(yield func() bool) {
		s.inside('[', func() bool { return s.read(yield) })
	}
}

// inside calls item for each item of the next value if that value starts with bracket.
func (s *Scanner) inside(bracket byte, item func() bool) {
	if !s.Is(bracket) {
		return
	}
	s.at = skipSpace(s.data, s.at+1)
	for s.at < len(s.data) && !s.Is('}') && !s.Is(']') {
		if !item() {
			return
		}
		if s.at = skipSpace(s.data, s.at); s.Is(',') {
			s.at = skipSpace(s.data, s.at+1)
		}
	}
	s.at = min(s.at+1, len(s.data))
}

// read calls body, and skips the next value if body did not consume it.
func (s *Scanner) read(body func() bool) bool {
	from := s.at
	more := body()
	if s.at == from {
		s.Value()
	}
	return more
}
