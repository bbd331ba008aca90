package homearchive

import (
	"context"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
)

var opPass = peer.Op[struct{}, struct{}](peerop.HomeArchivePass)

// ArchiveAll has every node archive the homes that have changed. A home or a node that fails stops no other.
func (a *Archiver) ArchiveAll(ctx context.Context) error {
	bound, err := a.boundHomes(ctx)
	if err != nil {
		return err
	}
	supervise.Map(slices.Collect(maps.Keys(bound)), func(node string) error {
		var err error
		if node == a.c.Self {
			_, err = a.servePass(ctx, peer.From{}, struct{}{})
		} else {
			_, err = opPass.Call(ctx, a.node, node, struct{}{})
		}
		if err != nil {
			a.c.Logger.Warn("cannot archive the homes on a node", "member", node, "error", err)
		}
		return err
	})
	return nil
}

// boundHomes returns the bindings of all homes, by node. It returns none before homes can be archived.
func (a *Archiver) boundHomes(ctx context.Context) (map[string][]record.Files, error) {
	view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	bound := make(map[string][]record.Files)
	if view.Meta().ClusterVersion < fsm.HomeArchivesSince {
		return bound, nil
	}
	for f, err := range view.AllFiles(0, "", "") {
		if err != nil {
			return nil, err
		}
		if f.Home {
			bound[f.Node] = append(bound[f.Node], f)
		}
	}
	return bound, nil
}

// servePass archives the homes on this node.
func (a *Archiver) servePass(ctx context.Context, _ peer.From, _ struct{}) (struct{}, error) {
	bound, err := a.boundHomes(ctx)
	if err != nil {
		return struct{}{}, err
	}
	for _, f := range bound[a.c.Self] {
		if err := a.archive(ctx, f); err != nil {
			a.c.Logger.Warn("cannot archive a home", "upstream", f.ID.Alias, "home", f.ID.Owner(), "error", err)
		}
	}
	return struct{}{}, nil
}
