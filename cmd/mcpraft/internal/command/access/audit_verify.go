package access

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/rootkey"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// exitAltered is the exit code for an audit log that fails verification.
const exitAltered cli.ExitCode = 1

func newAuditVerifyCommand(a *cli.App) *cobra.Command {
	var anchors string
	var from nodeconf.ConfigFlags
	cmd := &cobra.Command{
		Use:   "verify [DIR...]",
		Short: "Verify the integrity of the audit log",
		Long: `Check the audit log for altered or missing events, and count the events that were erased on
request. The exit code is 0 if the log is intact and 1 otherwise.

Without DIR, the cluster verifies the log: each node compares its events, and its copies of other
nodes' events, with the chain heads that the cluster records every second. Blocks whose loss was
acknowledged (mcpraft audit acknowledge) are listed, but do not change the exit code.

With DIR, the command only reads files. It contacts no node and writes nothing. DIR is a node's data
directory, or any directory above or below it. Pass the directories of all nodes to compare the
copies, which shows which event was altered and which blocks are missing at the end. Encrypted
events require the whole data directory, and --config for the root keys.

An attacker who controls all nodes could rewrite the whole log. To detect this, each sink receives
an anchor line with the chain heads every hour. Store these lines in tamper-proof storage, and pass
the sink's file to --anchors. The latest anchors also record which old events were removed.`,
		Example: `  mcpraft audit verify
  mcpraft audit verify /var/lib/mcpraft
  mcpraft audit verify backup/n1 backup/n2 backup/n3 --anchors audit.jsonl`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, dirs []string) error {
			var v adminapi.AuditVerification
			var err error
			switch {
			case len(dirs) > 0:
				v, err = verifyFiles(a, dirs, anchors, &from)
			case anchors != "":
				return cli.UsageError(cmd, errors.New("--anchors requires at least one DIR to verify"))
			default:
				err = a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) (err error) {
					v, err = c.VerifyAudit(ctx, &adminapi.VerifyAuditSpec{})
					return err
				})
			}
			if err != nil {
				return err
			}
			if err := a.Show(v, func(p *cli.Page) { drawAuditVerification(p, &v) }); err != nil {
				return err
			}
			if !v.Sound() {
				return exitAltered
			}
			return nil
		},
	}
	from.Add(cmd)
	cmd.Flags().StringVar(&anchors, "anchors", "", "sink `FILE` with the chain heads to verify against, or - for standard input")
	return cmd
}

func drawAuditVerification(p *cli.Page, v *adminapi.AuditVerification) {
	rows := make([][]string, len(v.Chains))
	for i := range v.Chains {
		c := &v.Chains[i]
		what, found := "original", "no problems"
		if c.Copy {
			what = "copy"
		}
		if n := uint64(len(c.Findings)) + c.More; n > 0 {
			found = fmt.Sprintf("%d failed", n)
		}
		rows[i] = []string{c.Chain, c.Place, what, fmt.Sprintf("%d to %d", c.First, c.Last), fmt.Sprint(c.Erased), found}
		if c.Rows == 0 {
			rows[i][3] = "none"
		}
	}
	p.Table([]string{"CHAIN", "LOCATION", "TYPE", "EVENTS", "ERASED", "RESULT"}, rows)
	for i := range v.Chains {
		c := &v.Chains[i]
		for _, f := range c.Findings {
			p.Line("%s %s", p.Paint(cli.Red, strings.TrimSuffix(filepath.Join(c.Place, f.File), "/")+":"), f.What)
		}
		if c.More > 0 {
			p.Line("%s and %d more", p.Paint(cli.Red, c.Place+":"), c.More)
		}
	}
	for _, missing := range v.Missing {
		p.Line("%s %s", p.Paint(cli.Red, "missing:"), missing)
	}
	for _, l := range v.Acknowledged {
		p.Line("lost: blocks %d to %d of chain %s, acknowledged at %v: %s", l.First, l.Last, l.Chain, l.At, l.Reason)
	}
}

// verifyFiles compares all chains and copies in dirs with each other and with the heads in the
// anchors file.
func verifyFiles(a *cli.App, dirs []string, anchors string, from *nodeconf.ConfigFlags) (v adminapi.AuditVerification, err error) {
	found, err := auditstore.Find(dirs...)
	if err != nil {
		return v, fault.New(fault.NotFound, "cannot read the audit log: %v", err)
	}
	if len(found) == 0 {
		return v, fault.New(fault.NotFound, "no audit log found in %s", strings.Join(dirs, ", ")).
			WithHint("specify a node's data directory (node.data_dir), or a copy of its audit subdirectory")
	}
	heads, err := readHeads(a, anchors, found[0].Chain.Cluster)
	if err != nil {
		return v, err
	}
	var roots rootkey.Set
	if from.Given() {
		loaded, err := from.Load(a)
		if err == nil {
			roots, err = loaded.Config.RootKeys()
		}
		if err != nil {
			return v, err
		}
	}
	places := make(map[auditstore.Chain][]auditstore.Place)
	for _, f := range found {
		disk, err := auditDisk(f.Dir, roots)
		if err != nil {
			return v, err
		}
		places[f.Chain] = append(places[f.Chain], auditstore.Place{Disk: disk, Dir: f.Dir, Copy: !isOwnChain(f)})
	}
	for name := range heads {
		if chain := (auditstore.Chain{Cluster: found[0].Chain.Cluster, Name: name}); places[chain] == nil {
			places[chain] = nil // so that Compare reports it as missing
		}
	}
	for _, chain := range slices.SortedFunc(maps.Keys(places), func(a, b auditstore.Chain) int { return strings.Compare(a.Name, b.Name) }) {
		reports, missing, err := auditstore.Compare(chain, heads[chain.Name], places[chain]...)
		if err != nil {
			return v, err
		}
		for i, r := range reports {
			v.Chains = append(v.Chains, chainOf(chain.Name, places[chain][i], r))
		}
		v.Missing = append(v.Missing, missing...)
	}
	return v, nil
}

// auditDisk returns a Disk for reading the chain in folder, using the data keys of the enclosing
// data directory if it has any.
func auditDisk(folder string, roots rootkey.Set) (auditstore.Disk, error) {
	dir := filepath.Join(folder, "..", "..")
	if _, err := os.Stat(filepath.Join(dir, atrest.KeysFile)); err != nil {
		return auditstore.Plain, nil //nolint:nilerr // a sealed block says what it lacks
	}
	keys, err := raftnode.ReadDataKeys(dir, roots.Ring())
	if keys == nil || err != nil {
		return auditstore.Plain, err
	}
	return auditstore.Disk{Keys: keys}, nil
}

// chainOf converts a local report to the form that the admin API returns.
func chainOf(chain string, p auditstore.Place, r *auditstore.Report) adminapi.AuditChain {
	c := adminapi.AuditChain{
		Place: p.Dir, Chain: chain, Copy: p.Copy, First: r.First.First, Last: r.Last.First + r.Last.Rows,
		Blocks: r.Blocks, Rows: r.Rows, Erased: r.Erased, More: r.More, Findings: []adminapi.AuditFinding{},
	}
	if c.Last > 0 {
		c.Last--
	}
	for _, f := range r.Findings {
		c.Findings = append(c.Findings, adminapi.AuditFinding(f))
	}
	return c
}

// isOwnChain reports whether f is a node's own chain rather than a copy, which may be incomplete.
// It takes the node name from the data directory, or else looks for a parent directory named after
// the node.
func isOwnChain(f auditstore.Found) bool {
	node, _, _ := strings.Cut(f.Chain.Name, ".")
	path, err := filepath.Abs(f.Dir)
	if err != nil {
		path = f.Dir
	}
	above := filepath.Dir(path)
	var identity struct {
		Node string `json:"node"`
	}
	if data, err := os.ReadFile(filepath.Join(filepath.Dir(above), "node.json")); err == nil && json.Unmarshal(data, &identity) == nil {
		return identity.Node == node
	}
	return slices.Contains(strings.Split(above, string(os.PathSeparator)), node)
}

// maxHeads limits the length of a sink line, which can hold a head for every chain in the cluster.
const maxHeads = 4 << 20

// readHeads reads a sink file and returns the cluster's heads by chain name. It skips lines that
// hold audit events.
func readHeads(a *cli.App, path string, cluster record.ID) (map[string][]record.AuditHead, error) {
	heads := make(map[string][]record.AuditHead)
	if path == "" {
		return heads, nil
	}
	in := a.Stdin
	if path != "-" {
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fault.New(fault.NotFound, "%v", err)
		}
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }() // opened read-only
		in = f
	}
	others := 0
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, maxHeads)
	for n := 1; lines.Scan(); n++ {
		var line adminapi.AuditHeads
		if err := json.Unmarshal(lines.Bytes(), &line); err != nil && len(lines.Bytes()) > 0 {
			return nil, fault.New(fault.Invalid, "line %d of %s is not a valid audit sink JSON object: %v", n, path, err)
		}
		for _, head := range line.Heads {
			if !head.Cluster.IsZero() && head.Cluster != cluster {
				others++
				continue
			}
			heads[head.Chain] = append(heads[head.Chain], head.Record())
		}
	}
	if err := lines.Err(); err != nil && !errors.Is(err, io.EOF) {
		return nil, fault.New(fault.Invalid, "cannot read %s: %v", path, err)
	}
	if len(heads) == 0 && others > 0 {
		return nil, fault.New(fault.Invalid, "%s contains chain heads of a different cluster: the directories belong to cluster %v", path, cluster)
	}
	if len(heads) == 0 {
		return nil, fault.New(fault.Invalid, "%s contains no chain heads", path).WithHint("pass the sink's complete file; each sink receives a line with chain heads once an hour")
	}
	return heads, nil
}
