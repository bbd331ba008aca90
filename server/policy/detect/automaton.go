package detect

import (
	"encoding/binary"
	"regexp/syntax"
	"slices"
	"sync"
	"sync/atomic"
)

// An automaton runs a program as a deterministic finite automaton. It builds each transition when a text first
// needs it, so its size follows the texts and not the worst case. It is safe for concurrent use.
//
// A forward automaton is anchored, and prefers matches as package regexp does. A backward automaton starts at
// every character, and reports every match. Both report a match one character late, because an assertion such as
// \b needs that character.
type automaton struct {
	*runeClasses
	prog     *syntax.Prog
	backward bool
	gaps     []uint32 // see gapsOf; nil unless backward
	limit    int      // the largest table.size
	table    atomic.Pointer[table]

	mu      sync.Mutex // guards visited, and the changes to a table
	visited []bool     // by instruction
}

// A table holds the known states of an automaton. It never moves or removes a state, so searches read it without
// a lock. An empty table replaces a full table.
type table struct {
	// next has a row for each state and a column for each class. The ID of a state is the index of its row's first
	// cell. A cell is 0 if the transition is unknown, and the negative ID if the state has a match or no thread.
	next   []atomic.Int32
	states []state // by row; row 0 precedes the first character
	ids    map[state]int32

	size, threadBytes int // size limits the bytes of the rows, and those of the threads
}

// A state is the progress of all possible matches.
type state struct {
	threads string // the next instructions, in four bytes each
	last    rune   // see contextOf
	matches uint16 // a bit for each pattern that matched before the last character
}

const (
	minTable   = 4 << 10
	stateBytes = 96 // memory of a state without its row and threads
)

func newAutomaton(tree *syntax.Regexp, backward bool, limit int) *automaton {
	prog, _ := syntax.Compile(tree.Simplify()) // it never fails
	a := &automaton{runeClasses: newRuneClasses(prog), prog: prog, backward: backward, limit: limit, visited: make([]bool, len(prog.Inst))}
	if backward {
		a.gaps = gapsOf(prog)
	}
	a.replaceTable(minTable)
	return a
}

func (a *automaton) replaceTable(size int) *table {
	rows := 2 + size/(4*len(a.samples)+stateBytes)
	t := &table{next: make([]atomic.Int32, rows*len(a.samples)), states: make([]state, rows), ids: make(map[state]int32), size: size}
	a.table.Store(t)
	return t
}

// gapsOf returns the same number for the consecutive instructions of a gap such as .{0,40}. An earlier instruction
// of a gap matches everything that a later one does. A state therefore needs only the earliest, and the gap needs
// 40 states instead of 2^40.
func gapsOf(prog *syntax.Prog) []uint32 {
	gaps := make([]uint32, len(prog.Inst))
	for pc := uint32(len(gaps) - 1); pc > 0; pc-- {
		gaps[pc] = pc
		i := &prog.Inst[pc]
		choice := &prog.Inst[i.Out]
		if len(i.Rune) == 0 || choice.Op != syntax.InstAlt || choice.Out != pc+1 {
			continue
		}
		later := &prog.Inst[pc+1]
		sameExit := later.Out == choice.Arg || gaps[pc+1] != pc+1 && prog.Inst[later.Out].Arg == choice.Arg
		if sameExit && later.Arg == i.Arg && slices.Equal(later.Rune, i.Rune) {
			gaps[pc] = gaps[pc+1]
		}
	}
	return gaps
}

// A cursor is the state of one search.
type cursor struct {
	*automaton
	scan *Scan
	in   *table
	id   int32
}

// start returns a cursor that is next to the character r, which is edge at either end of a text.
func (a *automaton) start(s *Scan, r rune) cursor {
	c := cursor{a, s, a.table.Load(), 0}
	c.step(r)
	return c
}

// step consumes r. It returns the new state if that has a match or no thread, and nil otherwise.
func (c *cursor) step(r rune) *state {
	class := c.classOf(r)
	next := c.in.next[c.id+class].Load()
	if next == 0 {
		next = c.build(class)
	}
	if c.id = max(next, -next); next > 0 {
		return nil
	}
	return c.state()
}

func (c *cursor) state() *state { return &c.in.states[uint32(c.id)/uint32(len(c.samples))] }

// build returns the cell for a transition that the cursor's table lacks. It moves the cursor to the current table.
func (c *cursor) build(class int32) int32 {
	c.scan.spend(len(c.prog.Inst))
	c.mu.Lock()
	defer c.mu.Unlock()
	t, cell := c.intern(c.successor(c.state(), c.samples[class]))
	if t == c.in {
		t.next[c.id+class].Store(cell)
	}
	c.in = t
	return cell
}

// renew moves the cursor to the current table.
func (c *cursor) renew() {
	c.mu.Lock()
	defer c.mu.Unlock()
	t, cell := c.intern(*c.state())
	c.in, c.id = t, max(cell, -cell)
}

// intern returns the current table, and the cell that leads to s in it. a.mu must be held.
func (a *automaton) intern(s state) (*table, int32) {
	t := a.table.Load()
	if cell, known := t.ids[s]; known {
		return t, cell
	}
	if len(t.ids)+1 == len(t.states) || t.threadBytes > t.size {
		t = a.replaceTable(min(4*t.size, a.limit))
	}
	row := len(t.ids) + 1
	cell := int32(row * len(a.samples))
	if s.matches != 0 || s.threads == "" {
		cell = -cell
	}
	t.states[row], t.ids[s] = s, cell
	t.threadBytes += len(s.threads)
	return t, cell
}

// successor returns the state that follows from after the character r.
func (a *automaton) successor(from *state, r rune) state {
	e := expansion{automaton: a, char: r, context: syntax.EmptyOpContext(from.last, r)}
	if a.backward {
		e.context = syntax.EmptyOpContext(r, from.last)
	}
	clear(a.visited)
	for threads := []byte(from.threads); len(threads) > 0; threads = threads[4:] {
		e.follow(binary.LittleEndian.Uint32(threads))
	}
	if a.backward {
		slices.Sort(e.consumers)
		e.consumers = slices.CompactFunc(e.consumers, func(p, q uint32) bool { return a.gaps[p] == a.gaps[q] })
	}
	threads := make([]byte, 0, 4*len(e.consumers)+4)
	for _, pc := range e.consumers {
		threads = binary.LittleEndian.AppendUint32(threads, a.prog.Inst[pc].Out)
	}
	if a.backward || *from == (state{}) {
		threads = binary.LittleEndian.AppendUint32(threads, uint32(a.prog.Start))
	}
	return state{string(threads), contextOf(r), e.matches}
}

// An expansion follows threads up to the instructions that consume a character.
type expansion struct {
	*automaton
	char      rune
	context   syntax.EmptyOp
	consumers []uint32 // of char, the preferred first
	matches   uint16
}

func (e *expansion) follow(pc uint32) {
	if e.visited[pc] || e.matches != 0 && !e.backward { // regexp prefers a match to all later threads
		return
	}
	e.visited[pc] = true
	switch i := &e.prog.Inst[pc]; {
	case i.Op == syntax.InstAlt:
		e.follow(i.Out)
		e.follow(i.Arg)
	case i.Op == syntax.InstCapture && e.backward: // see backwardOf
		e.matches |= 1 << (i.Arg / 2)
	case i.Op == syntax.InstMatch:
		e.matches = 1
	case i.Op == syntax.InstCapture, i.Op == syntax.InstNop, i.Op == syntax.InstEmptyWidth && syntax.EmptyOp(i.Arg)&^e.context == 0:
		e.follow(i.Out)
	case i.MatchRune(e.char):
		e.consumers = append(e.consumers, pc)
	}
}
