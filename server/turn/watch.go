package turn

import (
	"context"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	watchInterval = 2 * time.Second

	// watchedSince is the cluster version from which every leader has a Watcher.
	watchedSince = 2
)

// A Node is what a Watcher needs of a [raftnode.Node].
type Node interface {
	raftnode.Replica
	Leader() (node, addr string, ok bool)
	ClusterVersion() uint32
	Raise(name, message string)
	Clear(name string)
}

// A Watcher raises the alarm when a node does not come back from its turn or gave up waiting for
// it, and removes the entries that nobody is left to remove. That is the leader's work, and
// everybody's while the leader may be of an older release, which is so in an upgrade.
type Watcher struct {
	Node    Node
	Self    record.Principal // its subject is the name of the node
	Members func(context.Context) ([]adminapi.Member, error)

	still stillness
}

// Run watches until ctx ends.
func (w *Watcher) Run(ctx context.Context) error {
	for sleep(ctx, watchInterval) == nil {
		turns, err := w.turns(ctx)
		switch {
		case err != nil: // a node that cannot read says so itself
		case len(turns) == 0:
			w.still = stillness{}
			w.Node.Clear(raftnode.AlarmTurn)
		default:
			w.tend(ctx, turns)
		}
	}
	return nil
}

// turns are those that this node must look after.
func (w *Watcher) turns(ctx context.Context) (map[string]turn, error) {
	if leader, _, _ := w.Node.Leader(); leader != w.Self.Subject && w.Node.ClusterVersion() >= watchedSince {
		return nil, nil
	}
	view, _, err := w.Node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	turns, seen := make(map[string]turn), 0
	for e, err := range view.Entries(0, entryType, key, "") {
		if seen++; err != nil || seen > maxEntries {
			return turns, err
		}
		if isTurn(e.Key) {
			turns[e.Key] = turnOf(adminapi.Entry{
				Key: e.Key, OwnerNode: e.OwnerNode, Metadata: e.Metadata, Updated: adminapi.TimeOf(e.Updated.Time()), Revision: e.Revision,
			})
		}
	}
	return turns, nil
}

func (w *Watcher) tend(ctx context.Context, turns map[string]turn) {
	ctx, cancel := context.WithTimeout(ctx, lastWord)
	defer cancel()
	members, err := w.Members(ctx)
	if err != nil || len(members) == 0 {
		return
	}
	if all := troubles(turns, members, time.Now()); len(all) > 0 {
		w.Node.Raise(raftnode.AlarmTurn, strings.Join(all, ". "))
	} else {
		w.Node.Clear(raftnode.AlarmTurn)
	}
	for _, t := range turns {
		over := t.settled(members)
		if t.key == key {
			over = w.still.abandoned(t, over)
		}
		if over { // what fails is tried at the next look
			_, _ = w.Node.Propose(ctx, raftnode.Request{Actor: w.Self, Command: &fsm.UnregisterEntry{Type: entryType, Key: t.key, IfRevision: t.revision}})
		}
	}
}
