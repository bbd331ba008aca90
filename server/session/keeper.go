package session

import (
	"cmp"
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
)

// A keeper has the records of some sessions and of their calls. All that differs between backends is behind it: what
// is open of a session is on whichever node took the request.
type keeper interface {
	Propose(ctx context.Context, r raftnode.Request) (raftnode.Receipt, error)
	session(ctx context.Context, id string, o raftnode.ReadOptions) (record.Session, error)
	call(ctx context.Context, id record.ID) (record.Call, error) // as it is now
}

// keeperOf is who has the record of that id.
func (s *Sessions) keeperOf(recordID string) (keeper, error) {
	h := homeOf(recordID)
	if s.elsewhere(h) {
		return &remote{s: s, home: h, about: recordID}, nil
	}
	return s.ledgerOf(h)
}

// elsewhere reports whether the records of h are on another node, and not on this one.
func (s *Sessions) elsewhere(h home) bool { return h != everywhere && h.disk() != s.disk }

// ledgerOf has the records of h, which is not elsewhere.
func (s *Sessions) ledgerOf(h home) (*ledger, error) {
	if h == everywhere {
		return s.cluster, nil
	}
	return s.own(h.backend()).open()
}

// A ledger is a keeper on this node: its replica of the cluster's state, or a store of its own.
type ledger struct {
	raftnode.Replica
	activity *Activity
	victims  evictions
	moves    chan *Live // to be made active
}

func newLedger(r raftnode.Replica, a *Activity) *ledger {
	return &ledger{Replica: r, activity: a, victims: newEvictions(), moves: make(chan *Live, maxMoves)}
}

func (g *ledger) session(ctx context.Context, id string, o raftnode.ReadOptions) (record.Session, error) {
	view, _, err := g.Read(ctx, o)
	if err != nil {
		return record.Session{}, err
	}
	defer view.Close()
	return view.Session(0, id)
}

func (g *ledger) call(ctx context.Context, id record.ID) (record.Call, error) {
	view, _, err := g.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return record.Call{}, err
	}
	defer view.Close()
	return view.Call(0, id)
}

func (g *ledger) settings(ctx context.Context) (record.SessionSettings, error) {
	view, _, err := g.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return record.SessionSettings{}, err
	}
	defer view.Close()
	return view.SessionSettings(0)
}

// activityOf notes the use of the session of that record id; nil if another node does.
func (s *Sessions) activityOf(recordID string) *Activity {
	h := homeOf(recordID)
	if h == everywhere {
		return s.cluster.activity
	}
	if g := s.own(h.backend()).ledger.Load(); g != nil && !s.elsewhere(h) {
		return g.activity
	}
	return nil
}

// Change has a command about the session of that record id carried out where its record is. Index and timeline of
// the receipt are those of the cluster's log, and zero for a session that is not in it.
func (s *Sessions) Change(ctx context.Context, recordID string, r raftnode.Request) (raftnode.Receipt, error) {
	k, err := s.keeperOf(recordID)
	if err != nil {
		return raftnode.Receipt{}, err
	}
	return k.Propose(ctx, r)
}

// Record is the newest record of a session, wherever it is. It is no request of the session.
func (s *Sessions) Record(ctx context.Context, recordID string) (record.Session, error) {
	return s.read(ctx, recordID, raftnode.ReadOptions{Mode: raftnode.Linearizable})
}

func (s *Sessions) read(ctx context.Context, recordID string, o raftnode.ReadOptions) (record.Session, error) {
	k, err := s.keeperOf(recordID)
	if err != nil {
		return record.Session{}, err
	}
	return k.session(ctx, recordID, o)
}

// A Choice is what is known of a new session that decides on its backend.
type Choice struct {
	Token     record.Backend // that the caller's API token names
	Wish      record.Backend // of the client
	Connected bool           // it ends with its connection
}

// NewID makes the id of the record for a Draft, so that what is opened for a session before it is committed already
// bears its name. The id says which backend the session has: that of the token, else that of the cluster's settings;
// a weaker one if the client wishes; memory for a connection. It is replicated as long as a member would not know
// the id, or the members do not know this node.
func (s *Sessions) NewID(ctx context.Context, c Choice) (string, error) {
	id := newRecordID()
	if !s.hasBackends() {
		return id, nil
	}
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
	return id + string(homeAt(backend, s.disk)), s.own(backend).follow(ctx, settings)
}
