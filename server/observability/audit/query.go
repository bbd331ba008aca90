package audit

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// Peer operations for reading the audit log (docs/format/peer.md).
var (
	opFind   = peer.Op[Query, *Answer](peerop.AuditFind)                // searches a node's events
	opUsage  = peer.Op[struct{}, adminapi.AuditRoom](peerop.AuditUsage) // returns a node's storage usage
	opVerify = peer.Op[check, checkResponse](peerop.AuditVerify)        // verifies a node's chains and copies
)

// MaxFound is the maximum number of events in an Answer.
const MaxFound = 10_000

// searchTimeout is the maximum time that a node searches for one page; the caller's deadline can
// shorten it. The next page resumes where the search stopped.
const searchTimeout = 3 * time.Second

// A Query requests one page of audit events.
type Query struct {
	Filter Filter    `cbor:"1,keyasint,omitzero"`
	Oldest bool      `cbor:"2,keyasint,omitempty"` // oldest first instead of newest first
	After  *Position `cbor:"3,keyasint,omitempty"` // resume after this position; nil for the first page
	Limit  int       `cbor:"4,keyasint"`           // 1 to MaxFound
	Stored bool      `cbor:"5,keyasint,omitempty"` // set Found.Change

	// Used only between nodes.
	Chains []string `cbor:"10,keyasint,omitempty"` // copies to search; empty means the node's own chains
	Within int64    `cbor:"11,keyasint,omitempty"` // time budget in ms
}

// An Answer is one page of events in the requested order.
type Answer struct {
	Rows    []Found   `cbor:"1,keyasint,omitempty"`
	Reached *Position `cbor:"2,keyasint,omitempty"` // After for the next page; nil on the last page

	// Missing has a message for each reason why the result could be incomplete, such as an
	// unavailable node without a copy or a damaged file.
	Missing []string `cbor:"3,keyasint,omitempty"`

	Kept []Kept `cbor:"10,keyasint,omitempty"` // between nodes only: the blocks that were searched
}

// A Found is an event with its timestamp as an integer, because CBOR does not encode times exactly.
type Found struct {
	Time int64             `cbor:"1,keyasint"` // Unix µs
	Row  adminapi.AuditRow `cbor:"2,keyasint"`

	Change *record.ChangeRow `cbor:"3,keyasint,omitempty"` // a change event as stored; see Query.Stored
}

// A Kept describes the blocks of a chain that a node stores.
type Kept struct {
	Chain string `cbor:"1,keyasint"`
	First uint64 `cbor:"2,keyasint,omitempty"` // number of the oldest block
	Last  uint64 `cbor:"3,keyasint,omitempty"` // number of the latest block
	To    int64  `cbor:"4,keyasint,omitempty"` // time of the latest event in Unix µs
}

// A Writer is the part of this node's Log that a Reader needs.
type Writer interface {
	Flush() error             // writes queued events
	Hash(value []byte) string // hashes an argument value
}

// ReaderConfig holds the options of a Reader.
type ReaderConfig struct {
	Self string          // name of this node
	Dir  string          // contains one subdirectory per chain
	Disk auditstore.Disk // storage and encryption of the chains

	// A text search for another node reads names and the states of approvals from View, which can be nil.
	View    func(context.Context) (*fsm.View, error)
	Issuers map[string]string // the IDs of the identity providers, by name
}

// Asked is the peer interface that a Reader needs from a node.
type Asked interface {
	Handle(op uint16, serve peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
}

// A Reader searches and verifies the audit events of all nodes.
type Reader struct {
	node     Asked
	self     string
	dir      string
	disk     auditstore.Disk
	view     func(context.Context) (*fsm.View, error)
	issuers  map[string]string
	flush    func() error
	checking chan struct{} // allows one verification at a time
	slots    cpuSlots
	index    *index

	ownSearches    chan struct{} // limits CallsOf
	searchingUsers sync.Map      // has a record.Principal key for each running CallsOf

	Hash func(value []byte) string
}

// NewReader returns a Reader and registers its handlers for requests from other nodes.
func NewReader(node Asked, w Writer, c ReaderConfig) *Reader {
	r := &Reader{node: node, self: c.Self, dir: c.Dir, disk: c.Disk, view: c.View, issuers: c.Issuers, flush: w.Flush, Hash: w.Hash, checking: make(chan struct{}, 1)}
	r.ownSearches = make(chan struct{}, maxOwnSearches)
	r.slots = make(cpuSlots, max(runtime.GOMAXPROCS(0)/2, 1))
	r.index = &index{free: maxIndexBytes, segments: make(map[string]*segmentIndex)}
	r.node.Handle(opFind.ServedBy(func(ctx context.Context, _ peer.From, q Query) (*Answer, error) {
		ctx, cancel := context.WithTimeout(ctx, min(time.Duration(q.Within)*time.Millisecond, searchTimeout))
		defer cancel()
		return r.searchLocal(ctx, &q)
	}))
	r.node.Handle(opUsage.ServedBy(func(context.Context, peer.From, struct{}) (adminapi.AuditRoom, error) { return r.usage() }))
	r.node.Handle(opVerify.ServedBy(func(ctx context.Context, _ peer.From, q check) (checkResponse, error) { return r.check(ctx, q) }))
	return r
}

// searchLocal searches the chains on this node.
func (r *Reader) searchLocal(ctx context.Context, q *Query) (*Answer, error) {
	s, err := r.search(q)
	if err != nil {
		return nil, err
	}
	if q.Filter.Text != "" && r.view != nil {
		if s.text.view, err = r.view(ctx); err != nil {
			return nil, err
		}
		defer s.text.view.Close()
	}
	return r.runSearch(ctx, s, q)
}

func (r *Reader) search(q *Query) (*search, error) {
	m, err := q.Filter.matcher()
	if err != nil {
		return nil, err
	}
	s := &search{order: order{q.Oldest}, matcher: m, after: q.After, limit: min(max(q.Limit, 1), MaxFound), dir: r.dir, disk: r.disk, opened: make(map[*auditstore.Segment]int)}
	s.slots, s.index, s.stored = r.slots, r.index, q.Stored
	s.text = &textMatcher{words: strings.Fields(strings.ToLower(q.Filter.Text)), issuers: r.issuers, named: q.Filter.Names}
	s.within()
	return s, nil
}

func (r *Reader) runSearch(ctx context.Context, s *search, q *Query) (*Answer, error) {
	names, err := auditstore.Chains(r.dir)
	if err != nil {
		return nil, err
	}
	if len(q.Chains) == 0 {
		if err := r.flush(); err != nil {
			s.damaged(fault.New(fault.Unavailable, "its latest events are not written to disk yet"))
		}
		names = slices.DeleteFunc(names, func(name string) bool { return nodeOf(name) != r.self })
	} else {
		names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(q.Chains, name) })
	}
	a := new(Answer)
	for _, name := range names {
		r.slots.do(context.WithoutCancel(ctx), func() { // a chain that is not in Kept would count as lost
			kept, err := s.addChain(name)
			if err != nil {
				s.damaged(err)
			}
			a.Kept = append(a.Kept, kept)
		})
	}
	a.Rows, a.Reached = s.run(ctx)
	for _, text := range s.damage {
		a.Missing = append(a.Missing, fmt.Sprintf("%s: %s", r.self, text))
	}
	return a, nil
}

// nodeOf returns the node that owns chain.
func nodeOf(chain string) string {
	node, _, _ := strings.Cut(chain, ".")
	return node
}

// Find searches the change events in view and the chains of all nodes. If a node is unavailable,
// the other nodes search their copies of its chains.
func (r *Reader) Find(ctx context.Context, view *fsm.View, q *Query) (*Answer, error) {
	s, err := r.search(q)
	if err != nil {
		return nil, err
	}
	s.text.view = view
	if err := s.addChanges(view); err != nil {
		return nil, err
	}
	known, err := r.known(view)
	if err != nil {
		return nil, err
	}
	all := r.queryNodes(ctx, known.nodes, q, func(ctx context.Context, q *Query) (*Answer, error) { return r.runSearch(ctx, s, q) })
	if lost := known.lost(all, q); len(lost) > 0 {
		copies := *q
		copies.Chains = lost
		var living []string
		for _, t := range all {
			if t.err == nil {
				living = append(living, t.node)
			}
		}
		all = append(all, r.queryNodes(ctx, living, &copies, r.searchLocal)...)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	answer := mergePages(all, q)
	answer.Missing = append(answer.Missing, known.missing(all, q)...)
	return answer, nil
}

// A nodeResponse is one node's response or error.
type nodeResponse struct {
	node string
	*Answer
	err error
}

// queryNodes queries nodes concurrently. It calls here for the local node.
func (r *Reader) queryNodes(ctx context.Context, nodes []string, q *Query, here func(context.Context, *Query) (*Answer, error)) []nodeResponse {
	within := searchTimeout
	if until, ok := ctx.Deadline(); ok {
		within = min(within, time.Until(until)*2/5) // leave time for a second round and the response
	}
	ask := *q
	ask.Within = max(within.Milliseconds(), 1)
	return supervise.Map(nodes, func(node string) nodeResponse {
		if node == r.self {
			ctx, cancel := context.WithTimeout(ctx, within)
			defer cancel()
			answer, err := here(ctx, &ask)
			return nodeResponse{node, answer, err}
		}
		ctx, cancel := context.WithTimeout(ctx, within+within/10) // allow time for the partial result to arrive
		defer cancel()
		answer, err := opFind.Call(ctx, r.node, node, ask)
		return nodeResponse{node, answer, err}
	})
}

// mergePages merges the responses into one page, which ends at the earliest position where any node
// stopped searching.
func mergePages(all []nodeResponse, q *Query) *Answer {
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
	a.truncate(q.Limit)
	return a
}

// truncate ends the page after limit events.
func (a *Answer) truncate(limit int) {
	if len(a.Rows) > limit {
		a.Rows = a.Rows[:limit]
		a.Reached = new(positionOf(&a.Rows[limit-1].Row))
	}
}

// Row returns the event with the given ID. An erased event is reported as not found.
func (r *Reader) Row(ctx context.Context, view *fsm.View, id string) (adminapi.AuditRow, error) {
	none := fault.New(fault.NotFound, "audit event %.80q not found", id).WithHint("to see event IDs, run mcpraft audit ls with -o json or --columns id")
	chain, number, ok := auditstore.ParseID(id)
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
			return adminapi.AuditRow{}, fault.New(fault.Unavailable, "no reachable node has audit event %s: %s", id, strings.Join(a.Missing, "; "))
		case a.Reached == nil:
			return adminapi.AuditRow{}, none
		case q.After != nil && *a.Reached == *q.After:
			return adminapi.AuditRow{}, fault.New(fault.Unavailable, "cannot find audit event %s: the search does not advance", id).WithHint("to check the nodes, run: mcpraft status")
		}
		q.After = a.Reached
	}
}
