package fsm

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

var sinkCursors = table[record.SinkCursors]{
	key: func(scope record.Scope, _ *record.SinkCursors) []byte { return tableSinkCursors.key(scope) },
}

// A SinkID identifies a record.SinkCursor.
type SinkID struct {
	Sink  string `cbor:"1,keyasint"`
	Chain string `cbor:"2,keyasint"`
}

// NoteSinks records how far audit events have been delivered to each sink. It skips a cursor that
// would move backward or exceed record.MaxSinkCursors. The outcome carries Counts.
type NoteSinks struct {
	Put  []record.SinkCursor `cbor:"1,keyasint,omitempty"`
	Drop []SinkID            `cbor:"2,keyasint,omitempty"` // cursors of removed sinks and chains
}

func (*NoteSinks) kind() kind { return kindNoteSinks }

func (c *NoteSinks) validate() error {
	if n := len(c.Put) + len(c.Drop); n > 2*record.MaxSinkCursors {
		return fault.New(fault.Invalid, "%d cursors in one command exceed the limit of %d", n, 2*record.MaxSinkCursors)
	}
	for i := range c.Put {
		if err := c.Put[i].Validate(); err != nil {
			return err
		}
	}
	for _, id := range c.Drop {
		if err := (&record.SinkCursor{Sink: id.Sink, Chain: id.Chain, Node: "any"}).Validate(); err != nil {
			return err
		}
	}
	return nil
}

func (c *NoteSinks) apply(t *tx) Outcome {
	var n Counts
	all := sinkCursors.get(t, tableSinkCursors.key(t.scope))
	if all == nil {
		all = new(record.SinkCursors)
	}
	at := func(sink, chain string) int {
		return slices.IndexFunc(all.List, func(x record.SinkCursor) bool { return x.Sink == sink && x.Chain == chain })
	}
	for _, id := range c.Drop {
		i := at(id.Sink, id.Chain)
		if i < 0 {
			n.Skipped++
			continue
		}
		all.List = slices.Delete(all.List, i, i+1)
		n.Changed++
	}
	for _, next := range c.Put {
		next.At = t.now
		i := at(next.Sink, next.Chain)
		switch {
		case i < 0 && len(all.List) >= record.MaxSinkCursors, i >= 0 && next.Row < all.List[i].Row:
			n.Skipped++
			continue
		case i < 0:
			all.List = append(all.List, next)
		default:
			if next.Row == all.List[i].Row {
				next.At = all.List[i].At
			}
			all.List[i] = next
		}
		n.Changed++
	}
	if n.Changed > 0 {
		sinkCursors.put(t, nil, all)
	}
	return acceptCounts(t, n)
}

func (*NoteSinks) rejections() []rejection { return nil }

// SinkCursors returns the delivery positions of the audit sinks.
func (v *View) SinkCursors(scope record.Scope) ([]record.SinkCursor, error) {
	var all record.SinkCursors
	_, err := v.read(tableSinkCursors.key(scope), &all)
	return all.List, err
}
