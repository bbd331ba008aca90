package audit

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/trail"
)

// What nodes ask each other to read the audit log (docs/format/peer.md). Numbers are for ever.
const (
	opFind   = raftnode.FirstOp + 68 // which rows do you have?
	opRoom   = raftnode.FirstOp + 69 // how much do you have?
	opVerify = raftnode.FirstOp + 67 // verify what you have
)

// MaxFound bounds the rows of one answer.
const MaxFound = 10_000

// answerWithin bounds the time that a node searches for one answer, unless the caller waits for less.
// What is not found by then is for the next page.
const answerWithin = 3 * time.Second

// A Query asks for rows.
type Query struct {
	Filter Filter    `cbor:"1,keyasint,omitzero"`
	Oldest bool      `cbor:"2,keyasint,omitempty"` // first; else the newest are
	After  *Position `cbor:"3,keyasint,omitempty"` // only what follows; nil: from the start
	Limit  int       `cbor:"4,keyasint"`           // 1 to MaxFound

	// Between nodes:
	Chains []string `cbor:"10,keyasint,omitempty"` // of other nodes, whose copies are to be searched; none: the chains of the node itself
	Within int64    `cbor:"11,keyasint,omitempty"` // ms that it may take
}

// An Answer has rows in the order that was asked for.
type Answer struct {
	Rows    []Found   `cbor:"1,keyasint,omitempty"`
	Reached *Position `cbor:"2,keyasint,omitempty"` // the next page goes on after it; nil: there is nothing more

	// Missing says what an answer could not have, in sentences: nodes that are away and have no copy, damaged files.
	Missing []string `cbor:"3,keyasint,omitempty"`

	Kept []Kept `cbor:"10,keyasint,omitempty"` // between nodes: what was searched
}

// A Found is a row with its time, which CBOR has no exact form for.
type Found struct {
	Time int64             `cbor:"1,keyasint"` // µs since 1970
	Row  adminapi.AuditRow `cbor:"2,keyasint"`
}

// A Kept says what a node has of a chain.
type Kept struct {
	Chain string `cbor:"1,keyasint"`
	First uint64 `cbor:"2,keyasint,omitempty"` // number of the oldest block
	Last  uint64 `cbor:"3,keyasint,omitempty"` // of the newest
	To    int64  `cbor:"4,keyasint,omitempty"` // time of the newest row, µs since 1970
}

// ReaderConfig is what a Reader is made of.
type ReaderConfig struct {
	Node  Asked
	Self  string                    // name of this node
	Dir   string                    // chains are in folders below it
	Disk  trail.Disk                // how rows rest there
	Flush func() error              // has the rows written that wait; nil: none do
	Hash  func(value []byte) string // what stands for a value in rows whose arguments are hashed
}

// Asked is what a Reader needs of a node.
type Asked interface {
	Handle(op uint16, serve peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
}

// A Reader answers questions about the rows of all nodes.
type Reader struct {
	node     Asked
	self     string
	dir      string
	disk     trail.Disk
	flush    func() error
	checking chan struct{} // one verification at a time

	Hash func(value []byte) string
}

// NewReader makes a Reader, which also answers other nodes.
func NewReader(c ReaderConfig) *Reader {
	r := &Reader{node: c.Node, self: c.Self, dir: c.Dir, disk: c.Disk, flush: c.Flush, Hash: c.Hash, checking: make(chan struct{}, 1)}
	if r.flush == nil {
		r.flush = func() error { return nil }
	}
	r.node.Handle(opFind, peer.HandlerOf(func(ctx context.Context, _ peer.From, q Query) (*Answer, error) {
		ctx, cancel := context.WithTimeout(ctx, min(time.Duration(q.Within)*time.Millisecond, answerWithin))
		defer cancel()
		return r.here(ctx, &q)
	}))
	r.node.Handle(opRoom, peer.HandlerOf(func(context.Context, peer.From, struct{}) (adminapi.AuditRoom, error) { return r.room() }))
	r.node.Handle(opVerify, peer.HandlerOf(func(ctx context.Context, _ peer.From, q check) (checked, error) { return r.check(ctx, q) }))
	return r
}

// here searches what this node has.
func (r *Reader) here(ctx context.Context, q *Query) (*Answer, error) {
	s, err := r.search(q)
	if err != nil {
		return nil, err
	}
	return r.answer(ctx, s, q)
}

func (r *Reader) search(q *Query) (*search, error) {
	m, err := q.Filter.matcher()
	if err != nil {
		return nil, err
	}
	s := &search{order: order{q.Oldest}, matcher: m, after: q.After, limit: min(max(q.Limit, 1), MaxFound), dir: r.dir, disk: r.disk, opened: make(map[*trail.Segment]int)}
	s.within()
	return s, nil
}

func (r *Reader) answer(ctx context.Context, s *search, q *Query) (*Answer, error) {
	names, err := trail.Chains(r.dir)
	if err != nil {
		return nil, err
	}
	if len(q.Chains) == 0 {
		if err := r.flush(); err != nil {
			s.damaged(fault.New(fault.Unavailable, "its newest rows are not on the disk yet"))
		}
		names = slices.DeleteFunc(names, func(name string) bool { return nodeOf(name) != r.self })
	} else {
		names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(q.Chains, name) })
	}
	a := new(Answer)
	for _, name := range names {
		kept, err := s.addChain(name)
		if err != nil {
			s.damaged(err)
		}
		a.Kept = append(a.Kept, kept)
	}
	rows, reached := s.run(ctx)
	for i := range rows {
		a.Rows = append(a.Rows, Found{rows[i].Timestamp.UnixMicro(), rows[i]})
	}
	a.Reached = reached
	for _, text := range s.damage {
		a.Missing = append(a.Missing, fmt.Sprintf("%s: %s", r.self, text))
	}
	return a, nil
}

// nodeOf is the node whose chain it is.
func nodeOf(chain string) string {
	node, _, _ := strings.Cut(chain, ".")
	return node
}

// Find searches the changes in view, and the rows of all nodes. For those that are away the others
// search their copies.
func (r *Reader) Find(ctx context.Context, view *fsm.View, q *Query) (*Answer, error) {
	s, err := r.search(q)
	if err != nil {
		return nil, err
	}
	if err := s.addChanges(view); err != nil {
		return nil, err
	}
	known, err := r.known(view)
	if err != nil {
		return nil, err
	}
	all := r.askAll(ctx, known.nodes, q, func(ctx context.Context, q *Query) (*Answer, error) { return r.answer(ctx, s, q) })
	if lost := known.lost(all, q); len(lost) > 0 {
		copies := *q
		copies.Chains = lost
		var living []string
		for _, t := range all {
			if t.err == nil {
				living = append(living, t.node)
			}
		}
		all = append(all, r.askAll(ctx, living, &copies, r.here)...)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	answer := joined(all, q)
	answer.Missing = append(answer.Missing, known.missing(all, q)...)
	return answer, nil
}

// A told is what a node has answered.
type told struct {
	node string
	*Answer
	err error
}

// askAll asks nodes at the same time; here answers for this one.
func (r *Reader) askAll(ctx context.Context, nodes []string, q *Query, here func(context.Context, *Query) (*Answer, error)) []told {
	within := answerWithin
	if until, ok := ctx.Deadline(); ok {
		within = min(within, time.Until(until)*2/5) // for two rounds, and the way back
	}
	ask := *q
	ask.Within = max(within.Milliseconds(), 1)
	answers := make([]told, len(nodes))
	var crew supervise.Crew
	for i, node := range nodes {
		crew.Go(func() {
			answers[i].node = node
			if node == r.self {
				ctx, cancel := context.WithTimeout(ctx, within)
				defer cancel()
				answers[i].Answer, answers[i].err = here(ctx, &ask)
				return
			}
			ctx, cancel := context.WithTimeout(ctx, within+within/10) // it answers what it has found within the time
			defer cancel()
			answers[i].Answer, answers[i].err = peer.Ask[*Answer](ctx, r.node.Call, node, opFind, &ask)
		})
	}
	crew.Wait()
	return answers
}

// joined are the rows of all answers, up to where each of them goes.
func joined(all []told, q *Query) *Answer {
	o, a := order{q.Oldest}, new(Answer)
	for _, t := range all {
		if t.err != nil {
			continue
		}
		for i := range t.Rows {
			t.Rows[i].Row.Timestamp = time.UnixMicro(t.Rows[i].Time).UTC()
		}
		a.Rows, a.Missing = append(a.Rows, t.Rows...), append(a.Missing, t.Missing...)
		if t.Reached != nil && (a.Reached == nil || o.compare(*t.Reached, *a.Reached) < 0) {
			a.Reached = t.Reached
		}
	}
	slices.SortFunc(a.Rows, func(x, y Found) int { return o.compare(positionOf(&x.Row), positionOf(&y.Row)) })
	a.Rows = slices.CompactFunc(a.Rows, func(x, y Found) bool { return x.Row.ID == y.Row.ID })
	if a.Reached != nil {
		beyond := slices.IndexFunc(a.Rows, func(f Found) bool { return o.compare(positionOf(&f.Row), *a.Reached) > 0 })
		if beyond >= 0 {
			a.Rows = a.Rows[:beyond]
		}
	}
	if len(a.Rows) > q.Limit {
		a.Rows = a.Rows[:q.Limit]
		last := positionOf(&a.Rows[q.Limit-1].Row)
		a.Reached = &last
	}
	return a
}

// Row is the row with an id. An erased one is as one that never was.
func (r *Reader) Row(ctx context.Context, view *fsm.View, id string) (adminapi.AuditRow, error) {
	none := fault.New(fault.NotFound, "the audit log has no row %.80q", id).WithHint("mcpraft audit ls shows ids in its first column with -o json, or --columns id")
	chain, number, ok := trail.ParseID(id)
	if !ok {
		return adminapi.AuditRow{}, none
	}
	q := Query{Limit: 1, Filter: Filter{Chain: chain, Number: number}}
	for {
		a, err := r.Find(ctx, view, &q)
		switch {
		case err != nil:
			return adminapi.AuditRow{}, err
		case len(a.Rows) > 0:
			return a.Rows[0].Row, nil
		case a.Reached == nil && len(a.Missing) > 0:
			return adminapi.AuditRow{}, fault.New(fault.Unavailable, "no node that answers has the row %s: %s", id, strings.Join(a.Missing, "; "))
		case a.Reached == nil:
			return adminapi.AuditRow{}, none
		}
		q.After = a.Reached
	}
}
