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

const watchInterval = 2 * time.Second

// A Node is the subset of [raftnode.Node] that a Watcher needs.
type Node interface {
	raftnode.Replica
	Leader() (node, addr string, ok bool)
	Raise(name, message string)
	Clear(name string)
}

// A Watcher raises an alarm when a node does not return from its restart or timed out waiting for
// the lock. It also removes abandoned entries. Only the leader does this work.
type Watcher struct {
	node    Node
	self    record.Principal // its Subject is the node name
	members func(context.Context) ([]adminapi.Member, error)

	stale staleTimer
}

// NewWatcher returns the Watcher of the node self.
func NewWatcher(node Node, self record.Principal, members func(context.Context) ([]adminapi.Member, error)) *Watcher {
	return &Watcher{node: node, self: self, members: members}
}

// Run monitors the restart lock until ctx is done.
func (w *Watcher) Run(ctx context.Context) error {
	for wait.Sleep(ctx, aligned.Next(watchInterval)) == nil {
		turns, err := w.entries(ctx)
		switch {
		case err != nil: // a node that cannot read reports that elsewhere
		case len(turns) == 0:
			w.stale = staleTimer{}
			w.node.Clear(raftnode.AlarmTurn)
		default:
			w.reconcile(ctx, turns)
		}
	}
	return nil
}

// entries returns the entries that this node is responsible for.
func (w *Watcher) entries(ctx context.Context) (map[string]lockEntry, error) {
	if leader, _, _ := w.node.Leader(); leader != w.self.Subject {
		return nil, nil
	}
	view, _, err := w.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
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
				Key: e.Key, OwnerNode: e.OwnerNode, Metadata: e.Metadata, Updated: adminapi.TimeOf(view.Date(e.Updated).Time()), Revision: e.Revision,
			})
		}
	}
	return turns, nil
}

func (w *Watcher) reconcile(ctx context.Context, turns map[string]lockEntry) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	members, err := w.members(ctx)
	if err != nil || len(members) == 0 {
		return
	}
	if all := alarmMessages(turns, members, time.Now()); len(all) > 0 {
		w.node.Raise(raftnode.AlarmTurn, strings.Join(all, ". "))
	} else {
		w.node.Clear(raftnode.AlarmTurn)
	}
	for _, t := range turns {
		over := t.settled(members)
		if t.key == key {
			over = w.stale.abandoned(t, over)
		}
		if over { // a failure is retried at the next poll
			_, _ = w.node.Propose(ctx, raftnode.Request{Actor: w.self, Command: &fsm.UnregisterEntry{Type: entryType, Key: t.key, IfRevision: t.revision}})
		}
	}
}
