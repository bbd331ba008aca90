package restartlock

import (
	"context"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	watchInterval = 2 * time.Second

	// watchedSince is the first cluster version at which every leader runs a Watcher.
	watchedSince = 2
)

// A Node is the subset of [raftnode.Node] that a Watcher needs.
type Node interface {
	raftnode.Replica
	Leader() (node, addr string, ok bool)
	ClusterVersion() uint32
	Raise(name, message string)
	Clear(name string)
}

// A Watcher raises an alarm when a node does not return from its restart or timed out waiting for
// the lock. It also removes abandoned entries. Normally only the leader does this work. During an
// upgrade the leader may run an older release, so every node does it.
type Watcher struct {
	Node    Node
	Self    record.Principal // its Subject is the node name
	Members func(context.Context) ([]adminapi.Member, error)

	stale staleTimer
}

// Run monitors the restart lock until ctx is done.
func (w *Watcher) Run(ctx context.Context) error {
	for wait.Sleep(ctx, aligned.Next(watchInterval)) == nil {
		turns, err := w.entries(ctx)
		switch {
		case err != nil: // a node that cannot read reports that elsewhere
		case len(turns) == 0:
			w.stale = staleTimer{}
			w.Node.Clear(raftnode.AlarmTurn)
		default:
			w.reconcile(ctx, turns)
		}
	}
	return nil
}

// entries returns the entries that this node is responsible for.
func (w *Watcher) entries(ctx context.Context) (map[string]lockEntry, error) {
	if leader, _, _ := w.Node.Leader(); leader != w.Self.Subject && w.Node.ClusterVersion() >= watchedSince {
		return nil, nil
	}
	view, _, err := w.Node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	turns, seen := make(map[string]lockEntry), 0
	for e, err := range view.Entries(0, entryType, key, "") {
		if seen++; err != nil || seen > maxEntries {
			return turns, err
		}
		if isLockKey(e.Key) {
			turns[e.Key] = parseEntry(adminapi.Entry{
				Key: e.Key, OwnerNode: e.OwnerNode, Metadata: e.Metadata, Updated: adminapi.TimeOf(e.Updated.Time()), Revision: e.Revision,
			})
		}
	}
	return turns, nil
}

func (w *Watcher) reconcile(ctx context.Context, turns map[string]lockEntry) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	members, err := w.Members(ctx)
	if err != nil || len(members) == 0 {
		return
	}
	if all := alarmMessages(turns, members, time.Now()); len(all) > 0 {
		w.Node.Raise(raftnode.AlarmTurn, strings.Join(all, ". "))
	} else {
		w.Node.Clear(raftnode.AlarmTurn)
	}
	for _, t := range turns {
		over := t.settled(members)
		if t.key == key {
			over = w.stale.abandoned(t, over)
		}
		if over { // a failure is retried at the next poll
			_, _ = w.Node.Propose(ctx, raftnode.Request{Actor: w.Self, Command: &fsm.UnregisterEntry{Type: entryType, Key: t.key, IfRevision: t.revision}})
		}
	}
}
