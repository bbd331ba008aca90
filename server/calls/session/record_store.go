package session

import (
	"cmp"
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
)

// A recordStore stores the records of a set of sessions and their calls. It hides all differences
// between backends. Calls and streams always stay on the node that received the request.
type recordStore interface {
	Propose(ctx context.Context, r raftnode.Request) (raftnode.Receipt, error)
	session(ctx context.Context, id string, o raftnode.ReadOptions) (record.Session, error)
	call(ctx context.Context, id record.ID) (record.Call, error) // returns the latest state
}

// recordStoreOf returns the recordStore of the given record.
func (s *Sessions) recordStoreOf(recordID string) (recordStore, error) {
	h := homeOf(recordID)
	if s.isRemote(h) {
		return &remote{s: s, home: h, recordID: recordID}, nil
	}
	return s.localStoreOf(h)
}

// isRemote reports whether the records of h are stored only on another node.
func (s *Sessions) isRemote(h home) bool { return h != homeReplicated && h.disk() != s.disk }

// localStoreOf returns the localStore of h, which must be local or replicated.
func (s *Sessions) localStoreOf(h home) (*localStore, error) {
	if h == homeReplicated {
		return s.cluster, nil
	}
	return s.localBackend(h.backend()).open()
}

// A localStore is a recordStore on this node: either the replica of the cluster state or a local
// store.
type localStore struct {
	raftnode.Replica
	activity *Activity
	victims  evictions
	moves    chan *Live // sessions queued for activation
}

func newLocalStore(r raftnode.Replica, a *Activity) *localStore {
	return &localStore{Replica: r, activity: a, victims: newEvictions(), moves: make(chan *Live, maxMoves)}
}

func (g *localStore) session(ctx context.Context, id string, o raftnode.ReadOptions) (record.Session, error) {
	view, _, err := g.Read(ctx, o)
	if err != nil {
		return record.Session{}, err
	}
	defer view.Close()
	return view.Session(0, id)
}

func (g *localStore) call(ctx context.Context, id record.ID) (record.Call, error) {
	view, _, err := g.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return record.Call{}, err
	}
	defer view.Close()
	return view.Call(0, id)
}

func (g *localStore) settings(ctx context.Context) (record.SessionSettings, error) {
	view, _, err := g.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return record.SessionSettings{}, err
	}
	defer view.Close()
	return view.SessionSettings(0)
}

// activityOf returns the Activity that tracks the given record, or nil if another node tracks it.
func (s *Sessions) activityOf(recordID string) *Activity {
	h := homeOf(recordID)
	if h == homeReplicated {
		return s.cluster.activity
	}
	if g := s.localBackend(h.backend()).local.Load(); g != nil && !s.isRemote(h) {
		return g.activity
	}
	return nil
}

// Change applies a command to the session with the given record ID, wherever the record is stored.
// The receipt's index and timeline refer to the cluster's log and are zero if the session is not
// replicated.
func (s *Sessions) Change(ctx context.Context, recordID string, r raftnode.Request) (raftnode.Receipt, error) {
	k, err := s.recordStoreOf(recordID)
	if err != nil {
		return raftnode.Receipt{}, err
	}
	return k.Propose(ctx, r)
}

// Record returns the latest record of a session, wherever it is stored. It does not count as
// session activity.
func (s *Sessions) Record(ctx context.Context, recordID string) (record.Session, error) {
	return s.read(ctx, recordID, raftnode.ReadOptions{Mode: raftnode.Linearizable})
}

func (s *Sessions) read(ctx context.Context, recordID string, o raftnode.ReadOptions) (record.Session, error) {
	k, err := s.recordStoreOf(recordID)
	if err != nil {
		return record.Session{}, err
	}
	return k.session(ctx, recordID, o)
}

// A Choice holds the inputs that select a new session's backend.
type Choice struct {
	Token     record.Backend // set in the caller's API token
	Wish      record.Backend // requested by the client
	Connected bool           // the session ends with its connection
}

// NewID returns a record ID for a Draft, so that anything opened for the session before it is
// committed can already use the ID.
//
// The ID encodes the backend. That is the token's backend or else the cluster's default, unless the
// client requests a weaker backend. A session tied to a connection uses memory. The session is
// always replicated if this node is not yet a known member.
func (s *Sessions) NewID(ctx context.Context, c Choice) (string, error) {
	id := newRecordID()
	settings, err := s.cluster.settings(ctx)
	if err != nil {
		return "", err
	}
	backend := min(cmp.Or(c.Token, settings.Backend, record.BackendReplicated), cmp.Or(c.Wish, record.BackendReplicated))
	if c.Connected {
		backend = record.BackendMemory
	}
	if backend == record.BackendReplicated || s.members(ctx)[s.disk] == "" {
		return id, nil
	}
	return id + string(homeAt(backend, s.disk)), s.localBackend(backend).follow(ctx, settings)
}
