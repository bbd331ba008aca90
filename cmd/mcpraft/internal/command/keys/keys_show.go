package keys

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newKeysShowCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "show",
		Short: "Show the purpose, age and location of every key",
		Long: `Show the root keys of each node, the cluster's key ring, and each node's data keys,
without their secrets. A key in encrypt mode seals new data. A key in decrypt mode only
decrypts, and is removed when no data needs it. The amount of data that a data key seals
is an estimate.`,
		Example: `  mcpraft keys show
  mcpraft keys show -o json | jq '.nodes[].data_keys'`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				keys, err := c.Keys(ctx)
				if err != nil {
					return err
				}
				return a.Show(keys, func(p *cli.Page) { drawKeys(p, &keys) })
			})
		},
	}
}

func drawKeys(p *cli.Page, keys *adminapi.Keys) {
	p.Table([]string{"ROOT KEY", "ID", "KIND", "LOCATION", "NODES", "DECRYPTS"}, rootRows(keys))
	p.Line("")
	var rows [][]string
	row := func(purpose string, k adminapi.Key, size, state string) {
		rows = append(rows, []string{purpose, k.ID, k.Algorithm, fmt.Sprint(k.KeyLength), fmt.Sprint(k.IVLength), k.Mode, p.Age(k.Created), size, state})
	}
	for _, k := range keys.Ring {
		row("key ring", k, "", "")
	}
	var notes []string
	for _, n := range keys.Nodes {
		for _, k := range n.DataKeys {
			row("disk of "+n.Node, k, cli.FormatSize(k.Bytes), cli.FirstNonEmpty(n.Protection.Doing(), "all encrypted"))
		}
		notes = append(notes, keyNotes(&n)...)
	}
	notes = append(notes, exposedDisks(keys)...)
	p.Table([]string{"PURPOSE", "ID", "ALGORITHM", "KEY BITS", "IV BITS", "MODE", "AGE", "SEALS", "STATE"}, rows)
	if len(notes) > 0 {
		p.Line("")
	}
	for _, note := range notes {
		p.Line("%s", note)
	}
}

// rootRows returns a table row for each root key, kit and backup key configured on any node.
func rootRows(keys *adminapi.Keys) (rows [][]string) {
	var roots []adminapi.RootKey
	on := make(map[string][]string)
	for _, n := range keys.Nodes {
		named := slices.Clone(n.Roots)
		if n.Protection.Kit != "" {
			named = append(named, adminapi.RootKey{ID: n.Protection.Kit, Name: "recovery", Kind: "kit", Where: "not on the nodes"})
		}
		for _, id := range n.BackupKeys {
			named = append(named, adminapi.RootKey{ID: id, Name: "backups", Kind: "file", Where: "backup.encryption.key_files"})
		}
		for _, r := range named {
			if on[r.ID] == nil {
				roots = append(roots, r)
			}
			on[r.ID] = slices.Compact(append(on[r.ID], n.Node))
		}
	}
	for _, r := range roots {
		var opens []string
		if slices.Contains(keys.SealedFor, r.ID) {
			opens = append(opens, "key ring")
		}
		for _, n := range keys.Nodes {
			if slices.Contains(n.SealedFor, r.ID) {
				opens = append(opens, n.Node)
			}
		}
		if slices.ContainsFunc(keys.Nodes, func(n adminapi.NodeKeys) bool { return slices.Contains(n.BackupKeys, r.ID) }) {
			opens = append(opens, "backups")
		}
		rows = append(rows, []string{r.Name, r.ID, r.Kind, r.Where, strings.Join(on[r.ID], ", "), cli.FirstNonEmpty(strings.Join(opens, ", "), "nothing yet")})
	}
	return rows
}

// keyNotes returns the remarks about a node that do not fit in the tables.
func keyNotes(n *adminapi.NodeKeys) (notes []string) {
	if n.Problem != "" {
		return []string{n.Node + " did not respond: " + n.Problem}
	}
	if len(n.DataKeys) == 0 {
		notes = append(notes, "the disk of "+n.Node+" is not encrypted")
	}
	if n.PlainBytes > 0 {
		notes = append(notes, cli.FormatSize(n.PlainBytes)+" on the disk of "+n.Node+" are not encrypted")
	}
	for i, r := range n.Roots {
		if slices.ContainsFunc(n.Roots[:i], func(earlier adminapi.RootKey) bool { return earlier.Name == r.Name }) {
			notes = append(notes, n.Node+" has not restarted since key "+r.ID+" was added to "+r.Name)
		}
		if r.Problem != "" {
			notes = append(notes, r.Name+" failed its test on "+n.Node+": "+r.Problem)
		}
	}
	if n.Waiting != "" {
		notes = append(notes, "the leader, "+n.Node+", is not updating the key ring: "+n.Waiting)
	}
	return notes
}

// exposedDisks returns a remark for each disk that is sealed for a key that some node's key file has replaced.
func exposedDisks(keys *adminapi.Keys) (notes []string) {
	for _, n := range keys.Nodes {
		for _, id := range n.SealedFor {
			if slices.ContainsFunc(keys.Nodes, func(other adminapi.NodeKeys) bool { return slices.Contains(other.Replaced, id) }) {
				notes = append(notes, "the replaced root key "+id+" still decrypts the disk of "+n.Node+
					"; when that node's key file has the new key and mcpraft keys test passes, restart the node")
			}
		}
	}
	return notes
}

func newKeysTestCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "test",
		Short: "Test every root key on every node",
		Long: `Test each root key on every node now. Nodes also test their keys every hour. A hardware
token or KMS must unwrap what it wrapped, and must decrypt the key ring and the node's
data keys if they are sealed for it. A key file must still exist. Each node needs at
least one of the keys that the key ring is sealed for.

The exit code is 8 if a check fails, a node does not respond, or the reseal for a
recreated key has not finished.`,
		Example: `  mcpraft keys test`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				keys, err := c.TestKeys(ctx)
				if err != nil {
					return err
				}
				if err := a.Show(keys, func(p *cli.Page) { drawKeyTest(p, &keys) }); err != nil || len(keyFailures(&keys)) == 0 {
					return err
				}
				return cli.ExitDegraded
			})
		},
	}
}

func keyFailures(keys *adminapi.Keys) (failures []string) {
	for _, n := range keys.Nodes {
		if n.Problem != "" {
			failures = append(failures, n.Node+": "+n.Problem)
		}
		for _, r := range n.Roots {
			if r.Problem != "" {
				failures = append(failures, n.Node+", "+r.Name+": "+r.Problem)
			}
		}
	}
	return failures
}

func drawKeyTest(p *cli.Page, keys *adminapi.Keys) {
	var rows [][]string
	for _, n := range keys.Nodes {
		for _, r := range n.Roots {
			result := "ok"
			if r.Problem != "" {
				result = "failed"
			}
			rows = append(rows, []string{n.Node, r.Name, r.Kind, r.ID, result})
		}
	}
	p.Table([]string{"NODE", "ROOT KEY", "KIND", "ID", "RESULT"}, rows)
	for _, failure := range keyFailures(keys) {
		p.Line("%s", failure)
	}
}
