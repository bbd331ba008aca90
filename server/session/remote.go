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
	homeWait  = 2 * time.Second // for the answer of a session's home
	awayRetry = 2 * time.Second // told to the client if there was none

	// giveUpAfter is how long the home of a session in memory may be silent. Then the session is ended: its client
	// would wait for a machine that may never answer again.
	giveUpAfter = 30 * time.Second
	maxGivenUp  = 1 << 16 // such sessions of one home; more of them are not given up
)

// A remote is a keeper on another node, the home of a session. Nothing of its records is kept here: each request asks.
type remote struct {
	s     *Sessions
	home  home
	about string // id of the session's record
}

// get is Sessions.Get at the home.
func (r *remote) get(ctx context.Context, id string, principal record.Principal) (*Live, error) {
	a, err := askHome[recordAnswer](ctx, r, opRecord, &recordRequest{Session: r.about, ID: id, User: principal})
	if err != nil {
		return nil, err
	}
	return &Live{ID: id, Record: a.Session, sealer: r.s.c.Sealer}, nil
}

func (r *remote) session(ctx context.Context, id string, _ raftnode.ReadOptions) (record.Session, error) {
	a, err := askHome[recordAnswer](ctx, r, opRecord, &recordRequest{Session: id})
	return a.Session, err
}

func (r *remote) call(ctx context.Context, id record.ID) (record.Call, error) {
	a, err := askHome[recordAnswer](ctx, r, opRecord, &recordRequest{Session: r.about, Call: id})
	return a.Call, err
}

// Propose sends the command once. After Unavailable it may have been applied, which harms nobody who sends it again.
func (r *remote) Propose(ctx context.Context, q raftnode.Request) (raftnode.Receipt, error) {
	encoded, err := fsm.EncodeProposal(&fsm.Proposal{Actor: q.Actor, RequestID: q.RequestID, Idempotency: q.Idempotency, Command: q.Command})
	if err != nil {
		return raftnode.Receipt{}, err
	}
	a, err := askHome[proposeAnswer](ctx, r, opPropose, &proposeRequest{Home: r.home, Proposal: encoded})
	if err != nil {
		return raftnode.Receipt{}, err
	}
	a.Outcome.Replayed = a.Replayed
	return raftnode.Receipt{Outcome: a.Outcome}, a.Outcome.Err()
}

// askHome calls op at the home. An error is of kind NotFound or Forbidden if the home says so, NotFound if the session
// is gone with its home, and otherwise Unavailable.
func askHome[A any](ctx context.Context, r *remote, op uint16, q any) (a A, err error) {
	s := r.s
	if s.absent.givenUp(r.home, r.about) {
		return a, errNoSession()
	}
	node, err := s.nodeOf(ctx, r.home)
	if err != nil {
		return a, err
	}
	limited, cancel := context.WithTimeout(ctx, homeWait)
	defer cancel()
	waiting := trace.Wait(ctx, "the node that has the session")
	a, err = peer.Ask[A](limited, s.node.Call, node, op, q)
	waiting.End(trace.Node, node)
	kind := fault.Of(err)
	if kind == 0 || kind == fault.NotFound || kind == fault.Forbidden {
		return a, err
	}
	if r.home.backend() == record.BackendMemory && (kind == fault.Unreachable || kind == fault.OutcomeUnknown || kind == fault.Timeout) {
		if s.node.Vacant(limited, node) || s.absent.giveUp(r.home, r.about) {
			return a, errNoSession()
		}
	}
	return a, fault.New(fault.Unavailable, "node %s, which alone has this session, does not serve it now: %w", node, err).
		WithHint("send the request again in %v, to any node; or open a new session with initialize", awayRetry).After(awayRetry)
}

// members are the names of the nodes by their disks, as this replica had them a moment ago. They are not to be changed.
func (s *Sessions) members(ctx context.Context) map[diskName]string {
	if known := s.disks.Load(); known != nil && time.Since(known.at) < nodesFor && known.nodes[s.disk] != "" {
		return known.nodes
	}
	nodes, _ := s.readMembers(ctx, raftnode.Any) // none are known; who needs proof reads again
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

// nodeOf is the name of a home's node. A node is a member before it gives out ids, so the newest state proves that one
// which is not among them was removed, or has another disk: then the error is of kind NotFound.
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
	return nodes[h.disk()], unproven(err)
}

// absences are the homes of sessions in memory that have not answered. Each is asked by keepInTouch until it does, so
// that it has been silent for as long as it is here. The number of members bounds them.
type absences struct {
	mu    sync.Mutex
	homes map[home]*absence
}

type absence struct {
	since   time.Time
	givenUp map[string]struct{} // ids of records whose clients were told that they are gone; the home has yet to hear it
}

// giveUp notes that h has not answered, and reports whether its session is given up for that.
func (a *absences) giveUp(h home, recordID string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	away := a.homes[h]
	if away == nil {
		away = &absence{since: time.Now(), givenUp: make(map[string]struct{})}
		a.homes[h] = away
	}
	if recordID == "" || time.Since(away.since) < giveUpAfter || len(away.givenUp) >= maxGivenUp {
		return false
	}
	away.givenUp[recordID] = struct{}{}
	return true
}

func (a *absences) givenUp(h home, recordID string) (is bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if away := a.homes[h]; away != nil {
		_, is = away.givenUp[recordID]
	}
	return is
}

// pending are the absent homes, each with at most visitBatch sessions that were given up.
func (a *absences) pending() map[home][]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	all := make(map[home][]string, len(a.homes))
	for h, away := range a.homes {
		all[h] = nil
		for id := range away.givenUp {
			if len(all[h]) == visitBatch {
				break
			}
			all[h] = append(all[h], id)
		}
	}
	return all
}

// back notes that h has answered, and has ended these sessions.
func (a *absences) back(h home, ended []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	away := a.homes[h]
	if away == nil {
		return
	}
	away.since = time.Now()
	for _, id := range ended {
		delete(away.givenUp, id)
	}
	if len(away.givenUp) == 0 {
		delete(a.homes, h)
	}
}

// forget is for a home that is proven to have none of its sessions any more.
func (a *absences) forget(h home) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.homes, h)
}
