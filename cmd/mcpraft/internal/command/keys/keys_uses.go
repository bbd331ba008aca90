package keys

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// keyUses lists the objects that depend on one key.
type keyUses struct {
	Key     string   `json:"key"`
	Only    []keyUse `json:"only"`    // no other key opens it
	Shared  []keyUse `json:"shared"`  // other keys also open it
	Unknown []keyUse `json:"unknown"` // could not be checked
}

// A keyUse is one object that a key opens.
type keyUse struct {
	What   string   `json:"what"`
	Others []string `json:"other_keys,omitempty"`
	Absent []string `json:"on_no_node,omitempty"` // subset of Others that no node has; possibly lost
	Loss   string   `json:"loss,omitempty"`       // consequence of losing all its keys, or why it is unknown
}

func newKeysUsesCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "uses ID",
		Short: "Show what a key decrypts and what would be lost without it",
		Long: `Show what a root key, recovery kit or backup key decrypts. Data that no other key decrypts
would be lost with the key. Run this before you destroy a key, and after you lose a key.
ID is the key's ID or its name in keys.root. The command checks all backups and samples
of the log archive.`,
		Example: `  mcpraft keys uses 7c1e0a52d94b36f8
  mcpraft keys uses spare -o json | jq .only`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				keys, err := c.Keys(ctx)
				if err != nil {
					return err
				}
				id, err := keyNamed(&keys, args[0])
				if err != nil {
					return err
				}
				sealed, err := c.SealedHeads(ctx)
				if err != nil {
					return err
				}
				uses := usesOf(id, sealed, namedKeys(&keys))
				return a.Show(uses, uses.draw)
			})
		},
	}
}

// keyNamed resolves a key ID or root key name to an ID. For a data key it returns an error that
// explains the key's use.
func keyNamed(keys *adminapi.Keys, given string) (string, error) {
	for _, n := range keys.Nodes {
		if i := slices.IndexFunc(n.Roots, func(r adminapi.RootKey) bool { return r.Name == given }); i >= 0 {
			return n.Roots[i].ID, nil
		}
		if slices.ContainsFunc(n.DataKeys, func(k adminapi.Key) bool { return k.ID == given }) {
			return "", fault.New(fault.Invalid, "%s is a data key: it decrypts only the disk of %s, and is stored on that disk", given, n.Node).
				WithHint("specify one of the root keys that decrypt it: %s", strings.Join(n.SealedFor, ", "))
		}
	}
	id, err := seal.ParseKeyID(given)
	if err != nil {
		return "", fault.New(fault.NotFound, "key %q not found: must be a root key name or an ID of 16 hexadecimal digits", given).WithHint("to list the keys, run: mcpraft keys show")
	}
	return id.String(), nil
}

// namedKeys returns the IDs of the root keys, kits and backup keys on any node.
func namedKeys(keys *adminapi.Keys) (ids []string) {
	for _, n := range keys.Nodes {
		ids = slices.Concat(ids, n.Opens, n.BackupKeys, []string{n.Protection.Kit})
	}
	return ids
}

// diskLoss describes the consequence of losing the disks that only key id opens.
func diskLoss(id string, sealed []adminapi.Sealed) string {
	var disks, lost int
	for _, s := range sealed {
		if s.Kind != adminapi.SealedNode {
			continue
		}
		if disks++; slices.Equal(s.Keys, []string{id}) {
			lost++
		}
	}
	switch {
	case lost == disks:
		return "all cluster data, unless another key decrypts a backup"
	case 2*lost >= disks:
		return "the quorum: recover with offline force-new-cluster on a node that can be decrypted"
	}
	return "nothing: the node can rejoin with an empty data directory"
}

func usesOf(id string, sealed []adminapi.Sealed, named []string) keyUses {
	u := keyUses{Key: id, Only: []keyUse{}, Shared: []keyUse{}, Unknown: []keyUse{}}
	note := func(what string, keys []string, loss string) {
		switch others := slices.DeleteFunc(slices.Clone(keys), func(k string) bool { return k == id }); {
		case len(others) == len(keys):
		case len(others) == 0:
			u.Only = append(u.Only, keyUse{What: what, Loss: loss})
		default:
			absent := slices.DeleteFunc(slices.Clone(others), func(k string) bool { return slices.Contains(named, k) })
			u.Shared = append(u.Shared, keyUse{What: what, Others: others, Absent: absent})
		}
	}
	const ringLoss = "API tokens and upstream credentials; everything else can be restored with --new-keys"
	for i := 0; i < len(sealed); i++ {
		switch s := sealed[i]; {
		case s.Problem != "":
			u.Unknown = append(u.Unknown, keyUse{What: sealedName(s), Loss: s.Problem})
		case s.Kind == adminapi.SealedRing:
			note(sealedName(s), s.Keys, ringLoss)
		case s.Kind == adminapi.SealedNode:
			note(sealedName(s), s.Keys, diskLoss(id, sealed))
		case s.Kind == adminapi.SealedBackup:
			note(sealedName(s), s.Keys, "this backup")
			note("key ring in "+sealedName(s), s.RingKeys, ringLoss)
		default: // merge consecutive samples with the same keys
			for i+1 < len(sealed) && slices.Equal(sealed[i+1].Keys, s.Keys) {
				i++
			}
			note(fmt.Sprintf("archived log from about %s to %s", toSecond(s.At), toSecond(sealed[i].At)), s.Keys, "point-in-time recovery for that period")
		}
	}
	return u
}

func toSecond(t adminapi.Time) string { return t.Time().UTC().Format(time.RFC3339) }

func sealedName(s adminapi.Sealed) string {
	switch s.Kind {
	case adminapi.SealedRing:
		return "key ring"
	case adminapi.SealedNode:
		return "disk of " + s.Name
	}
	return s.Kind + " " + s.Name
}

func (k keyUse) others() string {
	return strings.Join(cli.Map(k.Others, func(id string) string {
		if slices.Contains(k.Absent, id) {
			return id + " (not on any node)"
		}
		return id
	}), ", ")
}

func (u keyUses) draw(p *cli.Page) {
	switch {
	case len(u.Only) > 0:
		p.Line("only key %s decrypts:", u.Key)
		p.Table([]string{"ITEM", "LOST WITH THE KEY"}, cli.Map(u.Only, func(k keyUse) []string { return []string{k.What, k.Loss} }))
	case slices.ContainsFunc(u.Shared, func(k keyUse) bool { return len(k.Absent) == len(k.Others) }):
		p.Line("without key %s, some items can be decrypted only with keys that no node has: make sure that you have those keys", u.Key)
	case len(u.Unknown) > 0:
		p.Line("nothing that could be checked depends on key %s alone", u.Key)
	case len(u.Shared) > 0:
		p.Line("nothing depends on key %s alone", u.Key)
	default:
		p.Line("key %s decrypts nothing in this cluster; snapshot files are not checked", u.Key)
	}
	if len(u.Shared) > 0 {
		p.Line("")
		p.Table([]string{"ALSO DECRYPTS", "OTHER KEYS"}, cli.Map(u.Shared, func(k keyUse) []string { return []string{k.What, k.others()} }))
	}
	for _, k := range u.Unknown {
		p.Line("cannot check the %s: %s", k.What, k.Loss)
	}
}
