package custody

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/seal"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/auth"
)

// reportKeyFiles adds the keys that were added to the key files after the node started. The node rereads
// the files as soon as the key ring needs such a key, so it does not have to restart first.
func (k *Custody) reportKeyFiles(ctx context.Context, n *adminapi.NodeKeys) {
	select {
	case k.reading <- struct{}{}:
		defer func() { <-k.reading }()
	case <-ctx.Done():
		return
	}
	latest, err := k.c.Roots.Reread() // the probe reports errors and lost keys
	var current, all []seal.KeyID
	for i, e := range k.c.Roots.Entries {
		if err == nil && latest.Entries[i].ID() != e.ID() && seal.NewRing(latest.Entries[i].Keys()...).Has(e.ID()) {
			e = latest.Entries[i]
			n.Roots = append(n.Roots, adminapi.RootKey{ID: e.ID().String(), Name: e.Name, Kind: e.Kind, Where: e.Where, Probed: adminapi.TimeOf(time.Now())})
		}
		current, all = append(current, e.ID()), append(all, seal.NewRing(e.Keys()...).Openers()...)
	}
	for _, id := range all {
		if !slices.Contains(n.Opens, id.String()) {
			n.Opens = append(n.Opens, id.String())
		}
		if !slices.Contains(current, id) {
			n.Replaced = append(n.Replaced, id.String())
		}
	}
}

// Members implements auth.Members.
func (k *Custody) Members(ctx context.Context) (members []auth.Member) {
	for _, n := range k.nodes(ctx, keysRequest{}) {
		m := auth.Member{Node: n.Node, Opens: usable(n), Replaced: parseIDs(n.Replaced)}
		if n.Problem != "" {
			m.Err = fault.New(fault.Unavailable, "%s did not respond: %s", n.Node, n.Problem)
		}
		members = append(members, m)
	}
	return members
}

// Openers implements auth.Openers.
//
// Deprecated: Use [Custody.Members].
func (k *Custody) Openers(ctx context.Context) (map[string][]seal.KeyID, error) {
	opens := make(map[string][]seal.KeyID)
	for _, m := range k.Members(ctx) {
		if m.Err != nil {
			return nil, m.Err
		}
		opens[m.Node] = m.Opens
	}
	return opens, nil
}

// usable returns the IDs of a node's root keys, except those that failed their last probe or have
// not been probed yet.
func usable(n adminapi.NodeKeys) []seal.KeyID {
	return slices.DeleteFunc(parseIDs(n.Opens), func(id seal.KeyID) bool {
		return slices.ContainsFunc(n.Roots, func(r adminapi.RootKey) bool { return r.ID == id.String() && (r.Problem != "" || r.Probed == 0) })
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
