package detect

import (
	"math/bits"
	"unicode/utf8"
)

// A step of an automaton waits for the memory access of the previous step. A backward pass therefore divides a long
// text among lanes, whose steps the processor overlaps.
const (
	lanes   = 4
	overlap = 128 // bytes after its part that a lane reads first
	detour  = 24  // bytes that each lane reads alone after one has found a match or a character outside ASCII
)

// A pass marks the offsets in a text at which the patterns of a group match.
type pass struct {
	text     []byte
	maxTable int               // the table.size at which the pass gives up
	starts   [maxGroup]offsets // by pattern
}

// A lane is a cursor that has read the text after at, and stops at from.
type lane struct {
	cursor
	at, from int
}

func (p *pass) outgrown(a *automaton) bool { return a.table.Load().size >= p.maxTable }

func (p *pass) stopped(l *lane) bool { return l.scan.exceeded() || p.outgrown(l.automaton) }

func (p *pass) run(s *Scan, backward *automaton) {
	l := lane{cursor: backward.start(s, edge), at: len(p.text)}
	if len(p.text) >= 2*lanes*overlap {
		l = p.runLanes(l)
	}
	p.advance(&l, 0)
	p.mark(l.step(edge), 0)
}

// runLanes continues first to the start of the text. The other lanes start without the matches in progress. Their
// marks are correct, but a part is read again unless the overlap has led to the true state.
func (p *pass) runLanes(first lane) lane {
	all := [lanes]lane{first}
	var assumed [lanes]state
	for i := 1; i < lanes; i++ {
		end := p.runeStart(len(p.text) / lanes * (lanes - i))
		at := p.runeStart(end + overlap)
		next, _ := utf8.DecodeRune(p.text[at:])
		all[i-1].from, all[i] = end, lane{cursor: first.start(first.scan, next), at: at}
		p.advance(&all[i], end)
		assumed[i] = *all[i].state()
	}
	for more := true; more && !p.stopped(&first); {
		more = p.skip(&all)
		for i := range all {
			p.advance(&all[i], max(all[i].from, all[i].at-detour))
		}
	}
	for i := range all {
		if i > 0 && *all[i-1].state() != assumed[i] {
			all[i].cursor, all[i].at = all[i-1].cursor, all[i-1].at
		}
		p.advance(&all[i], all[i].from)
	}
	return all[lanes-1]
}

// runeStart returns the last offset up to at that is not within a character.
func (p *pass) runeStart(at int) int {
	for at > 0 && !utf8.RuneStart(p.text[at]) {
		at--
	}
	return at
}

// skip advances all lanes while they read ASCII, have known transitions and find no match. It reports whether
// every lane had text left.
func (p *pass) skip(all *[lanes]lane) bool {
	a, b, c, d := &all[0], &all[1], &all[2], &all[3]
	n := min(a.at-a.from, b.at-b.from, c.at-c.from, d.at-d.from)
	if a.in != b.in || a.in != c.in || a.in != d.in { // one lane has found a new table
		for i := range all {
			all[i].renew()
		}
		return n > 0
	}
	textA, textB, textC, textD := p.text[a.at-n:][:n], p.text[b.at-n:][:n], p.text[c.at-n:][:n], p.text[d.at-n:][:n]
	idA, idB, idC, idD := a.id, b.id, c.id, d.id
	table, class, i := a.in.next, &a.ofByte, n-1
	for ; i >= 0; i-- {
		nextA, nextB := table[idA+class[textA[i]]].Load(), table[idB+class[textB[i]]].Load()
		nextC, nextD := table[idC+class[textC[i]]].Load(), table[idD+class[textD[i]]].Load()
		if nextA <= 0 || nextB <= 0 || nextC <= 0 || nextD <= 0 {
			break
		}
		idA, idB, idC, idD = nextA, nextB, nextC, nextD
	}
	a.id, b.id, c.id, d.id = idA, idB, idC, idD
	for l := range all {
		all[l].at -= n - 1 - i
	}
	return n > 0
}

// advance moves l to the offset to, or to the start of the character there.
func (p *pass) advance(l *lane, to int) {
	for l.skip(p.text, to); l.at > to && !p.stopped(l); l.skip(p.text, to) {
		r, size := utf8.DecodeLastRune(p.text[:l.at])
		p.mark(l.step(r), l.at)
		l.at -= size
	}
}

// skip is like pass.advance, but stops before an unknown transition, a match and an unusual character. It calls no
// function, so that its variables stay in registers.
func (l *lane) skip(text []byte, to int) {
	table, classes, id, at := l.in.next, l.runeClasses, l.id, l.at
	for at > to {
		class, size := classes.ofByte[text[at-1]], 1
		if class == 0 && at >= 3 {
			first, second, last := rune(text[at-3]), rune(text[at-2]), rune(text[at-1])
			if last&0xc0 != 0x80 {
				break
			} else if second >= 0xc2 && second <= 0xdf {
				class, size = classes.ofWide(second&0x1f<<6|last&0x3f), 2
			} else if r := first&0x0f<<12 | second&0x3f<<6 | last&0x3f; first&0xf0 == 0xe0 && second&0xc0 == 0x80 && r >= 0x800 && utf8.ValidRune(r) {
				class, size = classes.ofWide(r), 3
			}
		}
		next := table[id+class].Load()
		if next <= 0 {
			break
		}
		id, at = next, at-size
	}
	l.id, l.at = id, at
}

// mark records the matches of s, which can be nil.
func (p *pass) mark(s *state, at int) {
	if s == nil {
		return
	}
	for m := s.matches; m != 0; m &= m - 1 {
		starts := &p.starts[bits.TrailingZeros16(m)]
		if *starts == nil {
			*starts = make(offsets, len(p.text)/64+1)
		}
		(*starts)[at/64] |= 1 << (at % 64)
	}
}

// offsets is a set with a bit for each offset in a text.
type offsets []uint64

// next returns the first offset that is at least from, or -1.
func (o offsets) next(from int) int {
	for ; from/64 < len(o); from += 64 - from%64 {
		if rest := o[from/64] >> (from % 64); rest != 0 {
			return from + bits.TrailingZeros64(rest)
		}
	}
	return -1
}
