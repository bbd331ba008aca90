package homes

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/upstreams/homes/hometar"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// maxKnown limits the cached bindings. Others are read from the replica on demand.
const maxKnown = 1 << 16

// ErrElsewhere reports that the files of a process are on another node, or were just discarded.
var ErrElsewhere = errors.New("the files have moved")

// A Node is the cluster node that a Store runs on. *raftnode.Node implements it.
type Node interface {
	raftnode.Replica
	Watch(func(changes []fsm.Change))
	Handle(op uint16, h peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
}

// Config holds the options of a Store.
type Config struct {
	Self   string // this node's name
	Dir    string // holds the private directories of sandboxes; if "", they are temporary
	Logger *slog.Logger

	// DiskIsScarce, if not nil, reports whether idle caches must make room.
	DiskIsScarce func() bool

	// HasRoom, if not nil, reports whether Dir has room for the copy of a home.
	HasRoom func(bytes, files int64) bool

	// OpenArchive, if not nil, returns the stream of f.Archive, for hometar.Extract.
	OpenArchive func(ctx context.Context, f record.Files) (io.ReadCloser, error)
}

// A Store manages the files of stdio servers on one node. It is safe for concurrent use.
type Store struct {
	c       Config
	node    Node
	command func(context.Context, *record.Upstream) (process.Command, bool)
	leaving func() bool
	wake    chan struct{} // capacity 1; triggers Run

	changedAfter func(cache string, t time.Time) bool // tests replace it

	disk  lock      // held while directories are created or removed; guards open and slots
	open  homeIndex // the homes whose processes have not exited, by owner
	slots homeIndex // the same homes, by slot

	mu         sync.Mutex
	known      map[key]record.Files
	generation uint64                // counts changes, so that a read that raced with one is not cached
	unused     map[key]record.Files  // copies that no process can use
	pending    map[key]bool          // the files that Run reviews next; at most maxKnown
	scanAll    bool                  // Run reviews all files next
	installing map[string]bool       // the upstreams whose launchers fill a package cache
	locked     map[key]chan struct{} // see lockOwner; a channel is closed when its lock is released
	transfers  map[key]*runningTransfer
	reserved   hometar.Size // see reserveRoom

	stagingCleared sync.Once
	returns        *returns
}

type key struct{ alias, owner string }

func keyOf(id record.FilesID) key { return key{id.Alias, id.Owner()} }

// A lock is a mutex that can be held during a commit, which would stop virtual time.
type lock chan struct{}

func (l lock) acquire() { l <- struct{}{} }
func (l lock) release() { <-l }

// lockOwner prevents the start of a process with the files id until unlock is called. Call it before s.disk.acquire.
func (s *Store) lockOwner(id record.FilesID) (unlock func()) {
	k := keyOf(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.locked[k] != nil {
		previous := s.locked[k]
		s.mu.Unlock()
		<-previous
		s.mu.Lock()
	}
	released := make(chan struct{})
	s.locked[k] = released
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.locked, k)
		close(released)
	}
}

// New returns a Store, and registers its peer calls. command returns this node's command for an upstream. leaving
// reports whether this node starts no processes, because it is about to stop.
func New(node Node, command func(context.Context, *record.Upstream) (process.Command, bool), leaving func() bool, c Config) *Store {
	s := &Store{
		c:          c,
		node:       node,
		command:    command,
		leaving:    leaving,
		wake:       make(chan struct{}, 1),
		disk:       make(lock, 1),
		open:       make(homeIndex),
		slots:      make(homeIndex),
		known:      make(map[key]record.Files),
		unused:     make(map[key]record.Files),
		pending:    make(map[key]bool),
		scanAll:    true,
		installing: make(map[string]bool),
		locked:     make(map[key]chan struct{}),
		transfers:  make(map[key]*runningTransfer),

		changedAfter: changedAfter,
		returns:      newReturns(),
	}
	node.Handle(opQuery.ServedBy(func(ctx context.Context, _ peer.From, q Query) (Report, error) { return s.report(ctx, q) }))
	node.Handle(opMove.ServedBy(func(ctx context.Context, _ peer.From, t Transfer) (Transferred, error) { return s.send(ctx, t) }))
	node.Handle(opRestore.ServedBy(func(ctx context.Context, _ peer.From, t Transfer) (Transferred, error) { return s.restore(ctx, t) }))
	node.Handle(opReceive.ServedBy(s.serveReceive))
	node.Handle(opReadChunk.ServedBy(s.readChunk))
	node.Handle(opLocate.ServedBy(func(ctx context.Context, _ peer.From, c Change) (Location, error) { return s.locate(ctx, c), nil }))
	node.Handle(opFind.ServedBy(s.serveFind))
	node.Watch(s.watch)
	return s
}

func (s *Store) watch(changes []fsm.Change) {
	for _, c := range changes {
		switch c.Kind {
		case fsm.ChangedFiles:
			alias, owner, _ := strings.Cut(c.Key, "/")
			s.invalidate(key{alias, owner})
			s.requestReview(key{alias, owner})
		case fsm.ChangedAll:
			s.invalidateAll()
			s.requestScan()
		case fsm.ChangedUpstream:
			s.requestScan()
		}
	}
}

func (s *Store) invalidate(k key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.known, k)
	s.generation++
}

func (s *Store) invalidateAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.known)
	s.generation++
}

// binding returns a record from the local replica, or the zero value if there is none.
func (s *Store) binding(k key) (record.Files, error) {
	if k.owner == "" {
		return record.Files{}, nil
	}
	s.mu.Lock()
	f, ok := s.known[k]
	generation := s.generation
	s.mu.Unlock()
	if ok {
		return f, nil
	}
	view, _, err := s.node.Read(context.Background(), raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return f, err
	}
	defer view.Close()
	if f, err = view.Files(0, k.alias, k.owner); err != nil {
		return f, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.generation == generation && len(s.known) < maxKnown {
		s.known[k] = f
	}
	return f, nil
}

// Binding returns the binding of the files id. Its Node is "" if there is none.
func (s *Store) Binding(id record.FilesID) (record.Files, error) {
	return s.binding(key{id.Alias, id.Owner()})
}

// Shared returns the binding of a whole upstream. Its Node is "" if there is none, or if it cannot be read.
func (s *Store) Shared(alias string) record.Files {
	f, _ := s.binding(key{alias, record.SharedFiles}) // Open and Begin report the error
	return f
}

// NodeOf returns the node that has the files for the process in slot, or "" if none is known. A user's home takes
// precedence over the shared files.
func (s *Store) NodeOf(alias, slot string) string {
	own, _ := s.binding(key{alias, record.FilesOwner(slot)}) // as in Shared
	if own.Node != "" {
		return own.Node
	}
	return s.Shared(alias).Node
}

// propose commits c, which changes the files id, and waits until this node has applied it. It returns the index of
// the commit.
func (s *Store) propose(ctx context.Context, id record.FilesID, c fsm.Command) (index uint64, err error) {
	return s.submit(ctx, id, raftnode.Request{Command: c})
}

// submit is like propose for a request, whose default actor is this node.
func (s *Store) submit(ctx context.Context, id record.FilesID, r raftnode.Request) (index uint64, err error) {
	if r.Actor == (record.Principal{}) {
		r.Actor = record.Principal{Issuer: record.NodeIssuer, Subject: s.c.Self}
	}
	receipt, err := s.node.Propose(ctx, r)
	if err != nil {
		return 0, err
	}
	return receipt.Index, s.catchUp(ctx, receipt.Index, keyOf(id))
}

// catchUp waits until the cached binding k includes the entry at index.
func (s *Store) catchUp(ctx context.Context, index uint64, k key) error {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any, MinIndex: index})
	if err != nil {
		return err
	}
	view.Close()
	s.invalidate(k)
	return nil
}

// path returns the home directory of id.
func (s *Store) path(id record.FilesID) string {
	return filepath.Join(s.c.Dir, "files", id.Alias, id.Owner())
}
