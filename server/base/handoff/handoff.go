// Package handoff passes a value from a client's request to its next request, which can arrive at any
// node. A value can be taken only once.
//
// Call [Table.Add] and [Entry.Fill] for the first request, and [Table.Get] for the next. Values are in
// the memory of one node and cost no commit. They are lost with that node, so a missing value must
// always be safe. A full table evicts the oldest value of the user who holds the most bytes.
package handoff

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/base/capacity"
)

const (
	maxValue     = 3 << 20 // fits in one frame
	maxUserBytes = 16 << 20
	maxBytes     = 128 << 20
	entryBytes   = 2 << 10 // charged for each entry, which limits their number

	peerWait = time.Second
)

// opQuery runs a Query on another node (docs/format/peer.md).
var opQuery = peer.Op[Query, Result](peerop.Handoff)

// Peers reaches the other nodes. *raftnode.Node implements it.
type Peers interface {
	Handle(op uint16, h peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
}

// A Table holds the entries of one node. It is safe for concurrent use.
type Table struct {
	peers  Peers
	others func() []string

	mu      sync.Mutex
	entries map[record.ID][]*Entry // oldest first
	byUser  map[record.Principal]int
	filled  capacity.Retained[*Entry]
	bytes   int
	closed  bool
}

// New returns an empty Table, and registers its peer operation. others names the other nodes.
func New(peers Peers, others func() []string) *Table {
	t := &Table{peers: peers, others: others, entries: make(map[record.ID][]*Entry), byUser: make(map[record.Principal]int)}
	peers.Handle(opQuery.ServedBy(func(_ context.Context, _ peer.From, q Query) (Result, error) { return t.local(q), nil }))
	return t
}

// An Offer describes an entry.
type Offer struct {
	Key   record.ID
	User  record.Principal
	Since time.Time // see Query.MinAge
	Bytes int       // the memory that Ended retains

	// Ended, if not nil, is called once if Fill succeeds: when the value is taken, or is discarded.
	Ended func(taken bool)
}

// An Entry is an Offer in a Table. Its methods do nothing if it is nil or has been removed.
type Entry struct {
	table *Table
	offer Offer

	// Guarded by table.mu.
	value  []byte
	bytes  int // 0 after the removal
	expiry *time.Timer
	hidden bool

	position *capacity.RetainedValue[*Entry] // in table.filled
}

// Add adds an entry that has no value yet. It returns nil if there is no room. The caller must call
// Fill or Remove.
func (t *Table) Add(o Offer) *Entry {
	e := &Entry{table: t, offer: o}
	t.mu.Lock()
	evicted, ok := e.reserve(entryBytes + o.Bytes)
	if ok {
		t.entries[o.Key] = append(t.entries[o.Key], e)
	}
	t.mu.Unlock()
	notifyDiscarded(evicted)
	if !ok {
		return nil
	}
	return e
}

// reserve charges bytes to e. To make room, it evicts the values of users who hold more than the user of e would.
// table.mu must be held. The caller must then pass evicted to notifyDiscarded, also if ok is false.
func (e *Entry) reserve(bytes int) (evicted []*Entry, ok bool) {
	t := e.table
	wanted := t.byUser[e.offer.User] + bytes
	if t.closed || wanted > maxUserBytes {
		return nil, false
	}
	for t.bytes+bytes > maxBytes {
		largest, held := t.filled.Largest()
		if held <= int64(wanted) {
			return evicted, false
		}
		victim, _ := t.filled.PopOldest(largest)
		if victim.unlink() {
			evicted = append(evicted, victim)
		}
	}
	e.bytes += bytes
	t.bytes += bytes
	t.byUser[e.offer.User] += bytes
	return evicted, true
}

// notifyDiscarded calls Ended for each of entries. The lock of their table must not be held.
func notifyDiscarded(entries []*Entry) {
	for _, e := range entries {
		e.offer.Ended(false)
	}
}

// Fill stores value, which must not be empty, for the time ttl. If there is no room, it removes e and
// returns false.
func (e *Entry) Fill(value []byte, ttl time.Duration) bool {
	if e == nil {
		return false
	}
	evicted, stored := e.store(value, ttl)
	notifyDiscarded(evicted)
	if !stored {
		e.Remove()
	}
	return stored
}

func (e *Entry) store(value []byte, ttl time.Duration) (evicted []*Entry, ok bool) {
	t := e.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if e.bytes == 0 || len(value) > maxValue {
		return nil, false
	}
	evicted, ok = e.reserve(len(value))
	if !ok {
		return evicted, false
	}
	e.value = value
	e.expiry = time.AfterFunc(ttl, e.Remove)
	e.hidden = false
	t.filled.Remove(e.position) // of an earlier value
	e.position = t.filled.Add(capacity.User(e.offer.User), e, int64(e.bytes))
	return evicted, true
}

// SetHidden sets whether queries ignore e while it has no value.
func (e *Entry) SetHidden(hidden bool) {
	if e == nil {
		return
	}
	e.table.mu.Lock()
	defer e.table.mu.Unlock()
	e.hidden = hidden && e.value == nil
}

// Remove discards e.
func (e *Entry) Remove() {
	if e == nil {
		return
	}
	e.table.mu.Lock()
	notify := e.unlink()
	e.table.mu.Unlock()
	if notify {
		e.offer.Ended(false)
	}
}

// unlink removes e, and reports whether to call Ended. table.mu must be held.
func (e *Entry) unlink() (notify bool) {
	if e.bytes == 0 {
		return false
	}
	t, key, user := e.table, e.offer.Key, e.offer.User
	if t.entries[key] = slices.DeleteFunc(t.entries[key], func(other *Entry) bool { return other == e }); len(t.entries[key]) == 0 {
		delete(t.entries, key)
	}
	if t.byUser[user] -= e.bytes; t.byUser[user] == 0 {
		delete(t.byUser, user)
	}
	t.bytes -= e.bytes
	e.bytes = 0
	t.filled.Remove(e.position)
	if e.expiry == nil {
		return false
	}
	e.expiry.Stop()
	return e.offer.Ended != nil
}

// Close discards all entries, and accepts no more.
func (t *Table) Close() {
	var all []*Entry
	t.mu.Lock()
	t.closed = true
	for _, list := range t.entries {
		all = append(all, list...)
	}
	t.mu.Unlock()
	for _, e := range all {
		e.Remove()
	}
}

// A Query selects an entry.
type Query struct {
	Key    record.ID     `cbor:"1,keyasint"`
	MinAge time.Duration `cbor:"2,keyasint,omitempty"` // since Offer.Since
	Take   bool          `cbor:"3,keyasint,omitempty"` // remove the entry if it has a value
}

// A Result is the response to a Query.
type Result struct {
	Found bool   `cbor:"1,keyasint,omitempty"`
	Value []byte `cbor:"2,keyasint,omitempty"` // nil if the entry has no value yet
}

// Get runs q on this node, and then on the other nodes. It ignores a node that does not respond within
// a second.
func (t *Table) Get(ctx context.Context, q Query) Result {
	if r := t.local(q); r.Found {
		return r
	}
	node, r := t.locate(ctx, Query{Key: q.Key, MinAge: q.MinAge}) // several nodes can have the key
	if q.Take && r.Value != nil {
		return t.ask(ctx, node, q)
	}
	return r
}

func (t *Table) local(q Query) Result {
	t.mu.Lock()
	i := slices.IndexFunc(t.entries[q.Key], func(e *Entry) bool { return !e.hidden && time.Since(e.offer.Since) >= q.MinAge })
	if i < 0 {
		t.mu.Unlock()
		return Result{}
	}
	e := t.entries[q.Key][i]
	r := Result{Found: true, Value: e.value}
	notify := q.Take && e.value != nil && e.unlink()
	t.mu.Unlock()
	if notify {
		e.offer.Ended(true)
	}
	return r
}

// locate returns the first other node that finds an entry.
func (t *Table) locate(ctx context.Context, q Query) (node string, r Result) {
	ctx, found := context.WithCancel(ctx)
	defer found()
	var crew supervise.Crew
	var first sync.Once
	for _, other := range t.others() {
		crew.Go(func() {
			if there := t.ask(ctx, other, q); there.Found {
				first.Do(func() { node, r = other, there })
				found()
			}
		})
	}
	crew.Wait()
	return node, r
}

func (t *Table) ask(ctx context.Context, node string, q Query) Result {
	ctx, cancel := context.WithTimeout(ctx, peerWait)
	defer cancel()
	r, err := opQuery.Call(ctx, t.peers, node, q)
	if err != nil {
		return Result{}
	}
	return r
}
