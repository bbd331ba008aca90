package keymanager

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/rootkey"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
)

// reportKeyFiles adds the keys that were added to the key files after the node started. The node rereads
// the files as soon as the key ring needs such a key, so it does not have to restart first. Its data keys,
// however, remain sealed for the root keys that it started with. It returns the root keys with the
// current contents of the files, or an empty set if it cannot read them.
func (k *Manager) reportKeyFiles(ctx context.Context, n *adminapi.NodeKeys) (files rootkey.Set) {
	select {
	case k.reading <- struct{}{}:
		defer func() { <-k.reading }()
	case <-ctx.Done():
		return files
	}
	m := k.ring.Member()
	files, _ = k.c.Roots.Reread() // m has the error
	describeFiles(n, m, files.Entries)
	return files
}

// describeFiles completes n, which lists the root keys that the node started with.
func describeFiles(n *adminapi.NodeKeys, m keyring.Member, files []rootkey.Entry) {
	n.Opens, n.Replaced = texts(m.Opens), texts(m.Replaced)
	for i, started := range n.Roots {
		if slices.Contains(n.Replaced, started.ID) && i < len(files) && files[i].ID().String() != started.ID {
			added := started
			added.ID, added.Probed, added.Problem = files[i].ID().String(), adminapi.TimeOf(time.Now()), ""
			n.Roots = append(n.Roots, added)
		}
	}
	if m.Unsafe != nil {
		n.Unsafe = formatError(m.Unsafe, "to see the cause, run: mcpraft keys test")
	}
}

// Members implements keyring.Members.
func (k *Manager) Members(ctx context.Context) (members []keyring.Member) {
	for _, n := range k.nodes(ctx, keysRequest{}) {
		m := keyring.Member{Node: n.Node, Opens: usable(n), Replaced: parseIDs(n.Replaced)}
		if n.Unsafe != "" {
			m.Unsafe = errors.New(n.Unsafe)
		}
		if n.Problem != "" {
			m.Err = fault.New(fault.Unavailable, "%s did not respond: %s", n.Node, n.Problem)
		}
		members = append(members, m)
	}
	return members
}

// Trial implements keyring.Trial.
func (k *Manager) Trial(ctx context.Context, head []byte, uncached bool) (results []keyring.TrialResult) {
	nodes, responding := k.queryResponding(ctx, keysRequest{Head: head, Uncached: uncached})
	for _, n := range nodes {
		results = append(results, keyring.TrialResult{Node: n.Node, Responded: slices.Contains(responding, n.Node), Err: trialError(n)})
	}
	return results
}

// trialError returns the result of a trial on a node.
func trialError(n adminapi.NodeKeys) error {
	if problem := cmp.Or(n.Problem, n.Locked); problem != "" {
		return errors.New(problem)
	}
	if !n.Tried {
		return errors.New("the node did not try the key ring")
	}
	return nil
}

// usable returns the IDs of a node's root keys, except those that failed their last probe or have
// not been probed yet.
func usable(n adminapi.NodeKeys) []seal.KeyID {
	return slices.DeleteFunc(parseIDs(n.Opens), func(id seal.KeyID) bool {
		return slices.ContainsFunc(n.Roots, func(r adminapi.RootKey) bool {
			return r.ID == id.String() && (r.Problem != "" && !r.Usable || r.Probed == 0)
		})
	})
}

func parseIDs(list []string) (ids []seal.KeyID) {
	for _, text := range list {
		if id, err := seal.ParseKeyID(text); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}
