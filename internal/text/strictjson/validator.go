package strictjson

import (
	"cmp"
	"math"
)

// A Validator lets its caller walk through a JSON text during the pass that validates it. It
// allocates nothing.
//
// It implements only the fast path of [Rules.Valid]. Everything that it returns is provisional
// until [Validator.Done] reports true. If Done reports false, the text may still be valid.
type Validator struct {
	u      fastValidator // u.at is the start of the next value
	failed bool
}

// Reset makes data the next value of v.
func (v *Validator) Reset(data []byte, rules Rules) {
	v.u.data, v.u.depth, v.u.known = data, cmp.Or(rules.Depth, DefaultDepth), 0
	v.u.at, v.failed = v.u.skip(0), len(data) > math.MaxUint32
}

// Done reports whether the text was one valid value and has been read completely.
func (v *Validator) Done() bool { return !v.failed && v.u.skip(v.u.at) == len(v.u.data) }

// Offset returns the index at which the next value starts, or at which the value just read ends.
func (v *Validator) Offset() int { return v.u.at }

// Is reports whether the next value starts with the given byte.
func (v *Validator) Is(first byte) bool {
	return !v.failed && v.u.at < len(v.u.data) && v.u.data[v.u.at] == first
}

// Value reads and returns the next value. It returns nil after a failure.
func (v *Validator) Value() []byte {
	from := v.u.at
	if v.failed = v.failed || !v.u.value(from); v.failed {
		return nil
	}
	return v.u.data[from:v.u.at:v.u.at]
}

// Members iterates over the next value, which must be an object. It yields the quoted name of each
// member; names never contain escapes. The loop body may read the member's value. Leaving the loop
// early is a failure.
func (v *Validator) Members(yield func(name []byte) bool) {
	first := v.u.known
	for more := v.enter('{', '}'); more; more = v.next('}') {
		from := v.u.at
		to, at := v.u.name(from, first)
		if v.u.at = at; to == 0 || !yield(v.u.data[from:to:to]) {
			v.failed = true
			return
		}
		if v.u.at == at {
			v.Value()
		}
	}
	v.u.known = first
}

// Elements is like Members for an array.
func (v *Validator) Elements(yield func() bool) {
	for more := v.enter('[', ']'); more; more = v.next(']') {
		at := v.u.at
		if !yield() {
			v.failed = true
			return
		}
		if v.u.at == at {
			v.Value()
		}
	}
}

// enter reads an opening bracket and reports whether an item follows.
func (v *Validator) enter(opening, closing byte) bool {
	if v.u.depth--; v.u.depth < 0 || !v.Is(opening) {
		v.failed = true
		return false
	}
	v.u.at = v.u.skip(v.u.at + 1)
	return !v.leave(closing)
}

// next reads the comma or bracket after an item and reports whether another item follows.
func (v *Validator) next(closing byte) bool {
	if v.u.at = v.u.skip(v.u.at); v.Is(',') {
		v.u.at = v.u.skip(v.u.at + 1)
		return true
	}
	v.failed = !v.leave(closing)
	return false
}

// leave reads the closing bracket if it is next.
func (v *Validator) leave(closing byte) bool {
	return v.Is(closing) && v.u.leave(v.u.at, v.u.known)
}
