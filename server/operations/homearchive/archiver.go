package homearchive

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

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
}

// An Archiver archives the homes on one node, and asks the other nodes to do so. It is safe for concurrent use.
type Archiver struct {
	node  Node
	homes *homes.Store
	keys  Keys
	c     Config
}

// New returns an Archiver, and registers its peer calls.
func New(node Node, store *homes.Store, keys Keys, c Config) *Archiver {
	a := &Archiver{node: node, homes: store, keys: keys, c: c}
	node.Handle(opPass.ServedBy(a.servePass))
	return a
}

func (a *Archiver) objects() (Objects, error) {
	if a.c.Store == nil {
		return Objects{}, fault.New(fault.Precondition, "node %s has no backup destination", a.c.Self).
			WithStep(fault.StepConfigure).
			WithHint("set backup.destination to the same value on every node")
	}
	return Objects{Store: a.c.Store, Cluster: a.node.Meta().ClusterID, Keys: a.keys}, nil
}

// Open returns the stream of f.Archive; see homes.Config.OpenArchive.
func (a *Archiver) Open(ctx context.Context, f record.Files) (io.ReadCloser, error) {
	objects, err := a.objects()
	if err != nil {
		return nil, err
	}
	return objects.Open(ctx, &f)
}

// archive stores the home of f, which is bound to this node, unless it is unchanged.
func (a *Archiver) archive(ctx context.Context, f record.Files) error {
	objects, err := a.objects()
	if err != nil {
		return err
	}
	unchanged, err := a.homes.Archived(ctx, f)
	if err != nil || unchanged {
		return err
	}
	copied, err := a.homes.Copy(ctx, f)
	if err != nil {
		return err
	}
	defer copied.Close()
	if err := failpoint.Eval("homearchive/copied"); err != nil {
		return err
	}

	f.Archive = record.HomeArchive{Bytes: copied.Size.Bytes, Files: copied.Size.Files, HomeCreated: copied.HomeCreated}
	if err := objects.Put(ctx, &f, copied); err != nil {
		return err
	}
	if err := failpoint.Eval("homearchive/stored"); err != nil {
		return err
	}

	age := uint32(time.Since(copied.Taken).Milliseconds())
	command := &fsm.RecordHomeArchive{ID: f.ID, Node: a.c.Self, Since: f.Since, Archive: f.Archive, Age: age}
	_, err = a.node.Propose(ctx, raftnode.Request{Actor: a.c.Actor, Command: command})
	if fault.Of(err) == fault.Precondition { // a discard must leave no archive
		return a.c.Store.Delete(ctx, objects.Name(&f))
	}
	if err != nil {
		return err
	}
	if err := failpoint.Eval("homearchive/recorded"); err != nil {
		return err
	}
	return copied.MarkArchived(f.Archive.ID)
}
