package packages

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
)

// maxSilence is how long an upgrade waits for a node with files that does not respond. It outlasts a restart.
const maxSilence = time.Minute

// A neededNode has files of an upstream, so no other node can serve their users.
type neededNode struct {
	name string

	// unaffected is set if the node has announced the new installation, or if the upstream retains its installation.
	unaffected bool
}

// neededNodes returns the members that have files of u, and that can run the stored upstream. It reads the latest
// state, because a user can write a first file during a trial. lock is the encoded lock file that u will have.
func (t *Trials) neededNodes(ctx context.Context, u *record.Upstream, lock []byte) ([]neededNode, error) {
	view, _, err := t.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	stored, err := view.Upstream(0, u.Alias)
	if fault.Of(err) == fault.NotFound {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	hasFiles := make(map[string]bool)
	for files, err := range view.AllFiles(0, u.Alias, "") {
		if err != nil {
			return nil, err
		}
		hasFiles[files.Node] = true
	}

	installation := record.InstallationID(u.Command, record.OperationSetOf(lock).Digest)
	isRetained := installation == stored.Requirement().Installation
	runsStored := record.Requirement{Command: stored.Command, Sandbox: stored.RequireSandbox}
	var needed []neededNode
	for m, err := range view.Members() {
		if err != nil {
			return nil, err
		}
		if hasFiles[m.Node] && runsStored.MetBy(&m) {
			needed = append(needed, neededNode{name: m.Node, unaffected: isRetained || m.InstallProblem(installation) == ""})
		}
	}
	return needed, nil
}

// silences records since when nodes have not responded. It has at most one entry for each member.
type silences struct {
	mu   sync.Mutex
	list []silence
}

type silence struct {
	node         string
	since, until time.Time // the first and the latest request without a response
}

// record notes whether a node has responded, and returns for how long it has not.
func (s *silences) record(node string, responded bool) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.list = slices.DeleteFunc(s.list, func(e silence) bool {
		isStale := now.Sub(e.until) > maxSilence/4 // the node can have responded since
		return isStale || responded && e.node == node
	})
	if responded {
		return 0
	}
	i := slices.IndexFunc(s.list, func(e silence) bool { return e.node == node })
	if i < 0 {
		s.list = append(s.list, silence{node: node, since: now, until: now})
		return 0
	}
	s.list[i].until = now
	return now.Sub(s.list[i].since)
}

// errNeeded returns the error for a node with files that cannot install the new package. remedy repairs the node.
func errNeeded(alias, node, reason, remedy string) error {
	return fault.New(fault.Conflict, "cannot change the package of %s: node %s has its users' files, and %s", alias, node, reason).
		WithHint("nothing was changed; %s and try again, or first move, restore or discard the files; to list them, run: "+
			"mcpraft upstreams files %s --node %s", remedy, alias, node)
}
