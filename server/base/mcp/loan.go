package mcp

import (
	"sync/atomic"

	"github.com/mcpraft/mcpraft/internal/net/bufpool"
)

// A loan is the buffer of a large result, which another result can reuse after the client has received it.
//
// Reuse must never show one user's result to another. Every method that returns a slice of the message therefore
// ends the loan, and leaves the buffer to the garbage collector. Code that only reads the summary preserves the loan.
type loan struct {
	buffer []byte
	state  atomic.Int32
}

// The states of a loan.
const (
	lent     int32 = iota
	retained       // a slice of the buffer can be anywhere
	returned
)

func (m *Message) loan() *loan {
	if m.summary == nil {
		return nil
	}
	return m.summary.loan
}

// retain ends the loan l, which can be nil.
func (l *loan) retain() {
	if l != nil && !l.state.CompareAndSwap(lent, retained) && l.state.Load() == returned {
		panic("mcp: a message was read after Consume")
	}
}

// Lend lets [Message.Consume] reuse buffer, from which m was just parsed. The caller must have no other slice of it.
func (m *Message) Lend(buffer []byte) {
	if m.summary != nil && len(buffer) >= bufpool.Min {
		m.summary.loan = &loan{buffer: buffer}
	}
}

// Consume passes the wire form to write, which must not retain it. Only the summary of m can be read afterward.
func (m *Message) Consume(write func(wire []byte) error) {
	if l := m.loan(); l == nil || !l.state.CompareAndSwap(lent, returned) {
		_ = write(m.Bytes())
	} else if write(m.wire) == nil { // a failed write can still be running
		bufpool.Messages.Put(l.buffer)
	}
}

// Size returns the length of the wire form.
func (m *Message) Size() int { return len(m.wire) }

// ResultSize returns the length of the result.
func (m *Message) ResultSize() int { return m.parts[partResult].len() }
