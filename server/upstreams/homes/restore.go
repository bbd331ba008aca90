package homes

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/upstreams/homes/hometar"
)

// lostTimeout is the time for the node of a binding to report that it still has the home.
const lostTimeout = 2 * time.Second

var opRestore = peer.Op[Transfer, Transferred](peerop.HomeRestore)

// Restore extracts the latest archive of a home on the node t.To, and binds the home there. Any node can call it.
// t.To can be t.From if that node has lost the home. If t.From has the home, it retains it, or cancels the restore.
func (s *Store) Restore(ctx context.Context, t Transfer) (result Transferred, err error) {
	if t.To == s.c.Self {
		result, err = s.restore(ctx, t)
	} else {
		result, err = opRestore.Call(ctx, s.node, t.To, t)
	}
	return result, transferError("restore", t, err)
}

// restore runs a restore on its target.
func (s *Store) restore(ctx context.Context, t Transfer) (Transferred, error) {
	f, err := s.transferable(ctx, t)
	if err != nil {
		return Transferred{}, err
	}
	archive := f.Archive
	if archive.ID.IsZero() || s.c.OpenArchive == nil {
		return Transferred{}, fault.New(fault.NotFound, "it has no archive").
			WithHint("unless a disk still has it, start again with an empty home: mcpraft upstreams files %s --id %s --discard", t.ID.Alias, t.ID.Owner())
	}
	if err := s.checkLost(ctx, f); err != nil {
		return Transferred{}, err
	}
	size := hometar.Size{Bytes: archive.Bytes, Files: archive.Files}
	offer := homeOffer{Files: f, Size: size, Created: archive.HomeCreated, Archive: archive.ID, Restored: restoredMark{From: archive.At}}
	if err := s.checkOffer(ctx, offer); err != nil {
		return Transferred{}, err
	}
	return s.runTransfer(ctx, t, archive.ID, func(id record.ID, index uint64) (hometar.Size, error) {
		stream, err := s.c.OpenArchive(ctx, f)
		if fault.Of(err) == fault.NotFound {
			return size, fault.New(fault.NotFound, "its archive is not in the backup destination of node %s", s.c.Self).
				WithHint("check backup.destination; if the archive was pruned, restore a later backup, or start again with an empty home: "+
					"mcpraft upstreams files %s --id %s --discard", t.ID.Alias, t.ID.Owner())
		}
		if err != nil {
			return size, err
		}
		defer stream.Close()
		offer.Transfer = id
		offer.Index = index
		return size, s.receive(ctx, offer, stream)
	})
}

// checkLost returns an error if the node of f responds, and has the home.
func (s *Store) checkLost(ctx context.Context, f record.Files) error {
	ctx, cancel := context.WithTimeout(ctx, lostTimeout)
	defer cancel()
	report, _ := s.Query(ctx, f.Node, Query{Holds: &f.ID}) // a node that has not responded cancels the restore later
	if !report.Holds {
		return nil
	}
	return fault.New(fault.Conflict, "node %s still has it, and the archive can be older", f.Node).
		WithHint("to move the home, run: mcpraft upstreams files %s --node %s --to NODE", f.ID.Alias, f.Node)
}

// holds reports whether this node has all directories of the home id.
func (s *Store) holds(id record.FilesID) bool {
	dirs := s.dirs(id)
	return exists(dirs.Home) && (dirs.Cache == "" || exists(dirs.Cache))
}
