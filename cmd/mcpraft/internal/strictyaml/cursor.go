package strictyaml

import "unicode/utf8"

// A cursor converts between offsets and positions. It only moves forward, so the total time for all
// conversions in a file is linear.
type cursor struct {
	text   string
	offset int
	at     Position
}

func (c *cursor) step() {
	r, size := utf8.DecodeRuneInString(c.text[c.offset:])
	c.offset += size
	if c.at.Column++; r == '\n' {
		c.at = Position{c.at.Line + 1, 1}
	}
}

// advanceTo returns the position of an offset.
func (c *cursor) advanceTo(offset int) Position {
	for c.offset < offset {
		c.step()
	}
	return c.at
}

// seek advances to a position and returns the remaining text.
func (c *cursor) seek(to Position) string {
	for c.offset < len(c.text) && (c.at.Line < to.Line || c.at.Line == to.Line && c.at.Column < to.Column) {
		c.step()
	}
	return c.text[c.offset:]
}
