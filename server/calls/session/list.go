package session

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// Limits on one page of a node's session list.
const (
	listWait    = time.Second // timeout per page
	listRecords = 256
	listBytes   = 1 << 20 // approximate; may be exceeded by one record
	listScan    = 20_000  // records scanned per page
)

// Hash returns the identifier under which a session is displayed: 32 hexadecimal digits derived
// from its record ID.
func Hash(recordID string) string {
	sum := sha256.Sum256([]byte(recordID))
	return hex.EncodeToString(sum[:16])
}

// A Query filters sessions. A session must match every field; a zero field matches all sessions.
type Query struct {
	After  string              `cbor:"1,keyasint,omitempty"` // record ID to start after
	User   *record.Principal   `cbor:"2,keyasint,omitempty"`
	Client string              `cbor:"3,keyasint,omitempty"`
	State  record.SessionState `cbor:"4,keyasint,omitempty"`
	Hash   string              `cbor:"5,keyasint,omitempty"` // prefix of the session's Hash
}

// Keeps reports whether r, a record from List, matches q.
func (q *Query) Keeps(r *record.Session) bool {
	return (q.Client == "" || r.ClientID == q.Client) && (q.State == 0 || r.State == q.State) &&
		(q.Hash == "" || strings.HasPrefix(Hash(r.ID), q.Hash))
}

// In yields the sessions in view that may match q, using the most selective index.
func (q *Query) In(view *fsm.View) iter.Seq2[record.Session, error] {
	switch {
	case q.User != nil:
		return view.SessionsByUser(0, *q.User, q.After)
	case q.Client != "":
		return view.SessionsByClient(0, q.Client, q.After)
	case q.State != 0:
		return view.SessionsByState(0, q.State, q.After)
	default:
		return view.Sessions(0, q.After)
	}
}

// A source is one backend of one node, read a page at a time.
type source struct {
	node         string
	backend      record.Backend
	part         listResponse
	unresponsive bool
}

// List yields the sessions of all backends that may match q, in ID order: the replicated sessions
// in view and the single-node sessions of every node. After the iteration, silent returns the nodes
// that did not respond and whose sessions are therefore partly or entirely missing.
func (s *Sessions) List(ctx context.Context, view *fsm.View, q Query) (all iter.Seq2[record.Session, error], silent func() []string) {
	var sources []*source
	for _, node := range append([]string{s.self}, s.OtherNodes()...) {
		for _, o := range s.owns() {
			sources = append(sources, &source{node: node, backend: o.backend, part: listResponse{More: true, Last: q.After}})
		}
	}
	all = func(yield func(record.Session, error) bool) {
		for r, err := range q.In(view) {
			if err != nil {
				yield(r, err)
				return
			}
			if !s.yieldBefore(ctx, sources, q, r.ID, yield) || !yield(r, nil) {
				return
			}
		}
		s.yieldBefore(ctx, sources, q, "", yield)
	}
	return all, func() (nodes []string) {
		for _, from := range sources {
			if from.unresponsive {
				nodes = append(nodes, from.node)
			}
		}
		slices.Sort(nodes)
		return slices.Compact(nodes)
	}
}

// yieldBefore yields the sources' sessions that sort before id, or all of them if id is empty. It
// reports whether the iteration should continue.
func (s *Sessions) yieldBefore(ctx context.Context, sources []*source, q Query, id string, yield func(record.Session, error) bool) bool {
	for {
		s.refill(ctx, sources, q)
		var first *listResponse
		for _, from := range sources {
			if p := &from.part; len(p.Sessions) > 0 && (first == nil || p.Sessions[0].ID < first.Sessions[0].ID) {
				first = p
			}
		}
		if first == nil || id != "" && first.Sessions[0].ID >= id {
			return true
		}
		r := first.Sessions[0]
		if first.Sessions = first.Sessions[1:]; !yield(r, nil) {
			return false
		}
	}
}

// refill concurrently fetches pages for the empty sources until each has a session or is exhausted.
func (s *Sessions) refill(ctx context.Context, sources []*source, q Query) {
	var crew supervise.Crew
	defer crew.Wait()
	for _, from := range sources {
		if !from.drained() {
			continue
		}
		crew.Go(func() {
			for from.drained() {
				from.part, from.unresponsive = s.nextPart(ctx, from, q)
			}
		})
	}
}

func (from *source) drained() bool { return len(from.part.Sessions) == 0 && from.part.More }

func (s *Sessions) nextPart(ctx context.Context, from *source, q Query) (part listResponse, silent bool) {
	ctx, cancel := context.WithTimeout(ctx, listWait)
	defer cancel()
	q.After = from.part.Last
	request := listRequest{Backend: from.backend, Query: q}
	var err error
	if from.node == s.self {
		part, err = s.serveList(ctx, peer.From{}, request)
	} else {
		part, err = opList.Call(ctx, s.node, from.node, request)
	}
	if err != nil || part.More && part.Last <= q.After {
		s.log.Debug("a node did not list its sessions", "node", from.node, "error", err)
		return listResponse{}, true
	}
	return part, false
}

func (s *Sessions) serveList(ctx context.Context, _ peer.From, q listRequest) (a listResponse, err error) {
	if q.Backend != record.BackendMemory && q.Backend != record.BackendNode {
		return a, fault.New(fault.Invalid, "backend %v has no node-local sessions", q.Backend)
	}
	g, err := s.localBackend(q.Backend).used()
	if g == nil {
		return a, err
	}
	view, _, err := g.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return a, err
	}
	defer view.Close()
	seen, bytes := 0, 0
	for r, err := range q.Query.In(view) {
		if err != nil {
			return listResponse{}, err
		}
		if a.More = seen == listScan || len(a.Sessions) == listRecords || bytes >= listBytes; a.More {
			break
		}
		seen, a.Last = seen+1, r.ID
		if q.Query.Keeps(&r) {
			encoded, err := record.Encode(&r)
			if err != nil {
				return listResponse{}, err
			}
			a.Sessions, bytes = append(a.Sessions, r), bytes+len(encoded)
		}
	}
	return a, ctx.Err()
}
