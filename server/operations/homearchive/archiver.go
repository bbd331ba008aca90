package homearchive

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

// requestTimeout limits a read, a commit, or a request to the destination that has no body.
const requestTimeout = 15 * time.Second

// A Node is the cluster node that an Archiver runs on. *raftnode.Node implements it.
type Node interface {
	raftnode.Replica
	Meta() fsm.Meta
	Handle(op uint16, h peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
}

// Config holds the options of an Archiver.
type Config struct {
	Self   string
	Actor  record.Principal // this node
	Store  blob.Store       // nil if this node has no backup destination
	Logger *slog.Logger

	// DescribeUser, if not nil, names a user in a problem.
	DescribeUser func(record.Principal) string
}

// An Archiver archives the homes on one node, and asks the other nodes to do so. It is safe for concurrent use.
type Archiver struct {
	node  Node
	homes *homes.Store
	keys  Keys
	c     Config

	wake        chan struct{} // capacity 1; signals a requested pass
	uploadSlots chan struct{} // has an element for each upload, and for each copy that precedes one
	checking    chan struct{} // has an element while serveCheck runs
	census      censusCache

	mu         sync.Mutex
	requested  *pass              // the latest pass that a backup has requested
	queued     *pass              // the same pass, until it starts
	cancelPass func()             // ends the running pass
	uploads    map[string]*upload // by fsm.FilesKey
	failures   map[string]failure // by fsm.FilesKey; at most maxFailures
	incomplete bool               // failures lacks homes that need another attempt
}

// New returns an Archiver, and registers its peer calls. It archives homes only while Run runs.
func New(node Node, store *homes.Store, keys Keys, c Config) *Archiver {
	if c.DescribeUser == nil {
		c.DescribeUser = func(user record.Principal) string { return "user " + user.String() }
	}
	a := &Archiver{
		node:        node,
		homes:       store,
		keys:        keys,
		c:           c,
		wake:        make(chan struct{}, 1),
		uploadSlots: make(chan struct{}, maxUploads),
		checking:    make(chan struct{}, 1),
		uploads:     make(map[string]*upload),
		failures:    make(map[string]failure),
	}
	node.Handle(opPass.ServedBy(a.servePass))
	node.Handle(opCheck.ServedBy(a.serveCheck))
	return a
}

func (a *Archiver) objects() (Objects, error) {
	if a.c.Store == nil {
		return Objects{}, fault.New(fault.Precondition, "node %s has no backup destination", a.c.Self).
			WithStep(fault.StepConfigure).
			WithHint("set backup.destination to the same value on every node")
	}
	meta := a.node.Meta()
	return Objects{Store: a.c.Store, Cluster: meta.ClusterID, Keys: a.keys, Timeline: meta.Timeline}, nil
}

// Open returns the stream of f.Archive. It does not check whether the home was discarded.
func (a *Archiver) Open(ctx context.Context, f record.Files) (io.ReadCloser, error) {
	objects, err := a.objects()
	if err != nil {
		return nil, err
	}
	return objects.Open(ctx, &f)
}

// A condition compares a home with its latest archive.
type condition int

const (
	homeCurrent    condition = iota
	homeChanged              // since its archive
	homeUnarchived           // it has no archive that a restore could read
)

// conditionOf compares the home of f, which is bound to this node, with its archive. It opens no file of the home, and
// does not read the archive. An archive that is missing, or that a verification found damaged, counts as none.
func (a *Archiver) conditionOf(ctx context.Context, f record.Files) (condition, error) {
	if f.Archive.ID.IsZero() || f.Archive.Damaged {
		return homeUnarchived, nil
	}
	objects, err := a.objects()
	if err != nil {
		return 0, err
	}
	_, err = a.keys.Open(record.PurposeHomeArchive, []byte(f.ArchiveBinding()), f.Archive.Key)
	if fault.Of(err) == fault.Unavailable { // this node has no keys
		return 0, err
	}
	if err != nil {
		return homeUnarchived, nil //nolint:nilerr // the key is lost
	}
	stored, err := isStored(ctx, objects, &f)
	if err != nil {
		return 0, err
	}
	if !stored {
		return homeUnarchived, nil
	}
	unchanged, err := a.homes.Archived(ctx, f)
	if err != nil && fault.Of(err) != fault.TooLarge {
		return 0, err
	}
	if unchanged {
		return homeCurrent, nil
	}
	return homeChanged, nil
}

// isStored reports whether the destination has the object f.Archive, with its size.
func isStored(ctx context.Context, objects Objects, f *record.Files) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	info, err := objects.Store.Stat(ctx, objects.Name(f))
	if fault.Of(err) == fault.NotFound {
		return false, nil
	}
	if err != nil {
		return false, destinationError("cannot find its archive", err)
	}
	return info.Size == f.Archive.Stored, nil
}

// destinationError describes a failed request to the destination.
func destinationError(action string, err error) error {
	return fault.New(fault.Unavailable, "%s: %s", action, reasonOf(err)).
		WithHint("the node tries again; to test the destination, run: mcpraft backup test-destination")
}

// reasonOf returns the text of err without its hint. The errors of a copy name no file of a user.
func reasonOf(err error) string {
	if fault.Of(err) == fault.Internal {
		return err.Error()
	}
	return fault.As(err).Message
}
