package keys

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newKeysKitCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "kit",
		Short: "Create and verify a printable recovery kit",
		Long: `A recovery kit decrypts disks, the key ring and backups if all root keys are lost,
including data sealed after the kit was created. Nodes have only its public half
(keys.recovery_file).`,
		Example: `  mcpraft keys kit create recovery.kit
  mcpraft keys kit verify recovery.kit`,
	}
	cmd.AddCommand(newKitCreateCommand(a), newKitVerifyCommand(a))
	return cmd
}

func newKitCreateCommand(a *cli.App) *cobra.Command {
	var flags nodeconf.KitFlags
	var bare bool
	cmd := &cobra.Command{
		Use:   "create FILE",
		Short: "Create a recovery kit",
		Long: `Create a recovery kit. Run this command on a machine that is not a node. FILE is the
secret half: a few lines that you can print, store in a safe, and type in again later.
FILE.pub is the public half; set it as keys.recovery_file on every node. The command
prompts for a passphrase, which is required to use the secret half.`,
		Example: `  mcpraft keys kit create recovery.kit
  mcpraft keys kit create recovery.kit --no-passphrase`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) (err error) {
			made := createdKit{File: args[0], Public: args[0] + ".pub"}
			for _, file := range []string{made.File, made.Public} {
				if _, err := os.Lstat(file); !errors.Is(err, fs.ErrNotExist) {
					return fault.New(fault.Conflict, "%s already exists", file).WithHint("choose another name: a kit is never overwritten")
				}
			}
			passphrase := ""
			if !bare {
				if passphrase, err = flags.NewPassphrase(a); err != nil {
					return err
				}
			}
			if err := made.write(passphrase); err != nil {
				return err
			}
			return a.Show(made, made.draw)
		},
	}
	flags.AddPassphrase(cmd)
	cmd.Flags().BoolVar(&bare, "no-passphrase", false, "create a kit without a passphrase")
	cmd.MarkFlagsMutuallyExclusive("no-passphrase", "passphrase-file")
	return cmd
}

// A createdKit names the files of a new recovery kit.
type createdKit struct {
	Kit    string `json:"kit"`
	File   string `json:"file"`
	Public string `json:"public_file"`
}

func (m *createdKit) write(passphrase string) error {
	kit, err := seal.NewKit()
	if err != nil {
		return err
	}
	m.Kit = kit.Public().ID().String()
	secret, err := kit.Format(passphrase)
	if err != nil {
		return err
	}
	if err := cli.WritePrivate(m.File, secret); err != nil {
		return fault.New(fault.Invalid, "cannot write the kit to %s: %v", m.File, err).WithHint("specify a file in a writable directory")
	}
	if err := durable.WriteFile(m.Public, kit.Public().Format(), 0o644); err != nil {
		return errors.Join(err, os.Remove(m.File))
	}
	return nil
}

func (m *createdKit) draw(p *cli.Page) {
	p.Fields([2]string{"kit", m.Kit}, [2]string{"secret half", m.File}, [2]string{"public half", m.Public})
	p.Line("")
	p.Advise("1. Copy %s to every node, set it as keys.recovery_file, and restart the nodes one at a time.", m.Public)
	p.Line("2. If backups are enabled, take a backup that the kit can decrypt: mcpraft backup run")
	p.Line("3. Run: mcpraft keys kit verify %s", shell.Operands(m.File))
	p.Line("4. Print %s, store the printout in a safe, and delete the file.", m.File)
}

// Results of trying a kit on a sealed object.
const (
	kitOpens   = "opens"
	kitFails   = "does not open"
	kitOlder   = "older, not sealed for it"
	kitPlain   = "not encrypted"
	kitUnknown = "not known"
)

// A kitTrial is the result of verifying a recovery kit.
type kitTrial struct {
	Kit   string      `json:"kit"`
	Good  bool        `json:"good"`
	Tried []kitResult `json:"tried"`
}

type kitResult struct {
	Kind   string `json:"kind"`
	What   string `json:"what"`
	Result string `json:"result"`
	Detail string `json:"detail,omitempty"`
}

func newKitVerifyCommand(a *cli.App) *cobra.Command {
	var flags nodeconf.KitFlags
	cmd := &cobra.Command{
		Use:   "verify FILE",
		Short: "Verify that a recovery kit can decrypt the cluster's data",
		Long: `Verify that a recovery kit can decrypt the key ring, each node's disk, the backups and the log
archive. The cluster sends their sealed keys and this command decrypts them locally, so the kit
is never sent. On success, the cluster records the date. On failure, the exit code is 7.
Data older than the latest backup and not sealed for the kit is counted, but is not a failure.`,
		Example: `  mcpraft keys kit verify recovery.kit`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			flags.File = args[0]
			kit, err := flags.Open(a)
			if err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				sealed, err := c.SealedHeads(ctx)
				if err != nil {
					return err
				}
				trial := tryKit(kit, sealed)
				if err := a.Show(trial, trial.draw); err != nil {
					return err
				}
				if !trial.Good {
					return fault.New(fault.Integrity, "kit %s cannot decrypt all of the cluster's data", trial.Kit).
						WithStep(fault.StepConfigure).
						WithHint("%s", trial.hint())
				}
				_, err = c.NoteKit(ctx, &adminapi.KitSpec{ID: trial.Kit})
				return err
			})
		},
	}
	flags.AddPassphrase(cmd)
	return cmd
}

// tryKit checks that the kit opens the key ring, every disk, the latest backup and the log after
// it. Older objects may predate the kit, so they fail only if they are sealed for it and do not
// open.
func tryKit(kit *seal.Kit, sealed []adminapi.Sealed) kitTrial {
	trial := kitTrial{Kit: kit.Public().ID().String(), Good: true}
	var newest adminapi.Sealed
	for _, s := range sealed {
		if s.Kind == adminapi.SealedBackup {
			newest = s
		}
	}
	for _, s := range sealed {
		r := kitResult{Kind: s.Kind, What: sealedName(s)}
		r.Result, r.Detail = openWith(kit, s)
		older := s.Kind == adminapi.SealedBackup && s.Name != newest.Name || s.Kind == adminapi.SealedSegment && s.At.Time().Before(newest.At.Time().Add(time.Second)) // backup times are truncated to seconds
		damaged := slices.Contains(s.Keys, trial.Kit) && r.Detail != ringIsNotFor
		if r.Result == kitFails && older && !damaged {
			r.Result, r.Detail = kitOlder, ""
		}
		trial.Good = trial.Good && r.Result != kitFails && r.Result != kitUnknown
		trial.Tried = append(trial.Tried, r)
	}
	return trial
}

const ringIsNotFor = "its key ring is not sealed for the kit"

func openWith(kit *seal.Kit, s adminapi.Sealed) (result, detail string) {
	id := kit.Public().ID().String()
	switch {
	case s.Problem != "":
		return kitUnknown, s.Problem
	case len(s.Keys) > 0 && !slices.Contains(s.Keys, id):
		return kitFails, "sealed for " + strings.Join(s.Keys, ", ")
	case len(s.RingKeys) > 0 && !slices.Contains(s.RingKeys, id):
		return kitFails, ringIsNotFor
	case len(s.Keys) == 0:
		return kitPlain, ""
	case s.Head == nil: // a backup that was not sampled
		return kitOpens, "according to its manifest"
	}
	if err := (seal.Ring{}).OpeningKit(kit).OpensHead(s.Head); err != nil {
		return kitFails, err.Error()
	}
	return kitOpens, ""
}

func (t kitTrial) hint() string {
	switch r := t.Tried[slices.IndexFunc(t.Tried, func(r kitResult) bool { return r.Result == kitFails || r.Result == kitUnknown })]; {
	case r.Result == kitUnknown:
		return "verify again when the " + r.What + " is available"
	case r.Kind == adminapi.SealedBackup || r.Kind == adminapi.SealedSegment:
		return "if keys.recovery_file is the kit's public half on every node, take a backup with mcpraft backup run; then verify again"
	}
	return "set keys.recovery_file to the kit's public half on every node, and restart the nodes one at a time; to see each node's kit, run: mcpraft keys show"
}

// draw prints the results, collapsing consecutive backups and segments that passed into a count.
func (t kitTrial) draw(p *cli.Page) {
	var rows [][]string
	for i := 0; i < len(t.Tried); i++ {
		r, count := t.Tried[i], 1
		counted := (r.Kind == adminapi.SealedBackup || r.Kind == adminapi.SealedSegment) && r.Result != kitFails && r.Result != kitUnknown
		for ; counted && i+1 < len(t.Tried) && t.Tried[i+1].Kind == r.Kind && t.Tried[i+1].Result == r.Result; i++ {
			count++
		}
		if count > 1 {
			r.What, r.Detail = fmt.Sprintf("%d %ss", count, r.Kind), ""
		}
		rows = append(rows, []string{r.What, strings.TrimSuffix(r.Result+": "+r.Detail, ": ")})
	}
	p.Table([]string{"ITEM", "KIT " + t.Kit}, rows)
}
