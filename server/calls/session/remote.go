package session

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

const (
	homeWait         = 2 * time.Second // timeout for a request to the home node
	unavailableRetry = 2 * time.Second // retry delay given to the client if that request fails

	// abandonAfter is how long the home node of a memory session may be unresponsive before the
	// session is abandoned. Otherwise the client would wait for a machine that may never return.
	abandonAfter = 30 * time.Second
	maxAbandoned = 1 << 16 // abandoned sessions per home; no more are abandoned
)

// A remote is the recordStore for a session whose home is another node. It caches nothing, so every
// operation is a request to the home node.
type remote struct {
	s        *Sessions
	home     home
	recordID string // record ID of the session
}

// get runs Sessions.Get on the home node.
func (r *remote) get(ctx context.Context, id string, principal record.Principal) (*Live, error) {
	a, err := callHome(ctx, r, opRecord, recordRequest{Session: r.recordID, ID: id, User: principal})
	if err != nil {
		return nil, err
	}
	return &Live{ID: id, Record: a.Session, sealer: r.s.keys}, nil
}

func (r *remote) session(ctx context.Context, id string, _ raftnode.ReadOptions) (record.Session, error) {
	a, err := callHome(ctx, r, opRecord, recordRequest{Session: id})
	return a.Session, err
}

func (r *remote) call(ctx context.Context, id record.ID) (record.Call, error) {
	a, err := callHome(ctx, r, opRecord, recordRequest{Session: r.recordID, Call: id})
	return a.Call, err
}

// Propose sends the command once. After an Unavailable error the command may have been applied, but
// it is safe to send again.
func (r *remote) Propose(ctx context.Context, q raftnode.Request) (raftnode.Receipt, error) {
	encoded, err := fsm.EncodeProposal(&fsm.Proposal{Actor: q.Actor, RequestID: q.RequestID, Idempotency: q.Idempotency, Command: q.Command})
	if err != nil {
		return raftnode.Receipt{}, err
	}
	a, err := callHome(ctx, r, opPropose, proposeRequest{Home: r.home, Proposal: encoded})
	if err != nil {
		return raftnode.Receipt{}, err
	}
	a.Outcome.Replayed = a.Replayed
	return raftnode.Receipt{Outcome: a.Outcome}, a.Outcome.Err()
}

// callHome calls op on the home node. It passes on NotFound and Forbidden errors and returns
// NotFound if the session was lost with its home node. All other errors are of kind Unavailable.
func callHome[Q, A any](ctx context.Context, r *remote, op peer.Op[Q, A], q Q) (a A, err error) {
	s := r.s
	if s.absent.isAbandoned(r.home, r.recordID) {
		return a, errNoSession()
	}
	node, err := s.nodeOf(ctx, r.home)
	if err != nil {
		return a, err
	}
	limited, cancel := context.WithTimeout(ctx, homeWait)
	defer cancel()
	waiting := trace.Wait(ctx, "the node that has the session")
	a, err = op.Call(limited, s.node, node, q)
	waiting.End(trace.Node, node)
	kind := fault.Of(err)
	if kind == 0 || kind == fault.NotFound || kind == fault.Forbidden {
		return a, err
	}
	if r.home.backend() == record.BackendMemory && (kind == fault.Unreachable || kind == fault.OutcomeUnknown || kind == fault.Timeout) {
		if s.node.Vacant(limited, node) || s.absent.recordFailure(r.home, r.recordID) {
			return a, errNoSession()
		}
	}
	return a, fault.New(fault.Unavailable, "node %s, the only node that stores this session, cannot serve it now: %w", node, err).
		WithHint("retry the request on any node in %v, or open a new session with initialize", unavailableRetry).After(unavailableRetry)
}

// members returns a recently cached map from disk names to node names. The caller must not modify
// it.
func (s *Sessions) members(ctx context.Context) map[diskName]string {
	if known := s.disks.Load(); known != nil && time.Since(known.at) < nodesFor && known.nodes[s.disk] != "" {
		return known.nodes
	}
	nodes, _ := s.readMembers(ctx, raftnode.Any) // nil on error; callers that need proof read again
	return nodes
}

type diskList struct {
	at    time.Time
	nodes map[diskName]string
}

func (s *Sessions) readMembers(ctx context.Context, mode raftnode.ReadMode) (map[diskName]string, error) {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: mode})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	nodes := make(map[diskName]string)
	for m, err := range view.Members() {
		if err != nil {
			return nil, err
		}
		nodes[nameOfDisk(m.Disk)] = m.Node
	}
	s.disks.Store(&diskList{time.Now(), nodes})
	return nodes, nil
}

// nodeOf returns the name of the node that stores h. A node is a member before it issues IDs, so if
// the latest state does not list the disk, the node was removed or its disk was replaced. The error
// is then of kind NotFound.
func (s *Sessions) nodeOf(ctx context.Context, h home) (string, error) {
	if node := s.members(ctx)[h.disk()]; node != "" {
		return node, nil
	}
	ctx, cancel := context.WithTimeout(ctx, findWait)
	defer cancel()
	nodes, err := s.readMembers(ctx, raftnode.Linearizable)
	if err == nil && nodes[h.disk()] == "" {
		return "", errNoSession()
	}
	return nodes[h.disk()], inconclusiveError(err)
}

// absences tracks the unresponsive home nodes of memory sessions. pollHomes polls each until it
// responds, so the age of an entry is how long the node has been unresponsive. The number of
// members bounds its size.
type absences struct {
	mu    sync.Mutex
	homes map[home]*absence
}

type absence struct {
	since     time.Time
	abandoned map[string]struct{} // record IDs reported to clients as gone but not yet to the home node
}

// recordFailure records that h did not respond and reports whether the session is abandoned as a
// result.
func (a *absences) recordFailure(h home, recordID string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	away := a.homes[h]
	if away == nil {
		away = &absence{since: time.Now(), abandoned: make(map[string]struct{})}
		a.homes[h] = away
	}
	if recordID == "" || time.Since(away.since) < abandonAfter || len(away.abandoned) >= maxAbandoned {
		return false
	}
	away.abandoned[recordID] = struct{}{}
	return true
}

func (a *absences) isAbandoned(h home, recordID string) (is bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if away := a.homes[h]; away != nil {
		_, is = away.abandoned[recordID]
	}
	return is
}

// pending returns the unresponsive homes, each with at most pollBatch of its abandoned sessions.
func (a *absences) pending() map[home][]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	all := make(map[home][]string, len(a.homes))
	for h, away := range a.homes {
		all[h] = nil
		for id := range away.abandoned {
			if len(all[h]) == pollBatch {
				break
			}
			all[h] = append(all[h], id)
		}
	}
	return all
}

// back records that h has responded and has ended the given sessions.
func (a *absences) back(h home, ended []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	away := a.homes[h]
	if away == nil {
		return
	}
	away.since = time.Now()
	for _, id := range ended {
		delete(away.abandoned, id)
	}
	if len(away.abandoned) == 0 {
		delete(a.homes, h)
	}
}

// remove removes a home whose sessions are all proven to be gone.
func (a *absences) remove(h home) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.homes, h)
}
