package strictjson

// OutlineDepth is the deepest level at which an Outline records members. Top-level members have
// depth 1.
const OutlineDepth = 3

// An Outline records the positions of a value's members during validation, without allocating.
// Members inside arrays are omitted.
type Outline struct {
	n     int
	marks [48]Mark
	u     fastValidator // reused, because clearing its names would be a large part of reading a short value
}

// A Mark is one member of an Outline.
type Mark struct {
	Depth            uint32
	nameFrom, nameTo uint32
	from, to         uint32
}

// Name returns the member's quoted name in data. The name contains no escapes.
func (m *Mark) Name(data []byte) []byte { return data[m.nameFrom:m.nameTo] }

// Value returns the member's value in data and its offset.
func (m *Mark) Value(data []byte) (value []byte, at int) { return data[m.from:m.to:m.to], int(m.from) }

// Read reports whether data is one valid value that is nested at most depth levels, is in a common
// form, and has few enough members for o. False does not mean that data is invalid; only the full
// parser determines that.
func (o *Outline) Read(data []byte, depth int) bool {
	o.n = 0
	u := &o.u
	u.data, u.depth, u.outline, u.level, u.known = data, depth, o, 0, 0
	return u.whole()
}

// Marks returns the members in order of their start positions.
func (o *Outline) Marks() []Mark { return o.marks[:o.n] }
