package apply

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/manifest"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/server/admin"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// planFlags are the flags that determine a plan. diff and apply must get the same values for the
// same digest.
type planFlags struct {
	adminapi.ApplySpec
	files []string
}

func (p *planFlags) add(cmd *cobra.Command) {
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args) > 0 {
			return fmt.Errorf("unexpected argument %q: to name a file, use -f", args[0])
		}
		return nil
	}
	f := cmd.Flags()
	f.StringArrayVarP(&p.files, "file", "f", nil, "YAML or JSON `FILE`, a directory of them, or - for standard input; repeatable")
	_ = cmd.MarkFlagFilename("file", "yaml", "yml", "json")
	f.StringVar(&p.Owner, "owner", "", "`NAME` of the owner of the objects (default \""+adminapi.DefaultOwner+"\")")
	f.BoolVar(&p.Prune, "prune", false, "remove the owner's objects that the files do not declare; requires --owner")
	f.BoolVar(&p.Adopt, "adopt", false, "take over objects that have no owner or another owner")
	f.BoolVar(&p.AllowEmpty, "allow-empty", false, "allow --prune to remove all of the owner's objects")
	f.BoolVar(&p.Force, "force", false, "allow locking yourself out, disconnecting accounts, sending stored keys to a new origin, references to missing objects, and names with stray spaces")
	f.BoolVar(&p.Patch, "patch", false, "change only the fields that the documents have, and no owner; null resets a field")
	f.BoolVar(&p.Resume, "resume", false, "use the nodes' state directory in place of --file, to revert drift or to continue after a restore")
}

// parse reads the files, without their secrets.
func (p *planFlags) parse(a *cli.App, cmd *cobra.Command) (*manifest.Set, error) {
	switch {
	case p.Resume && (len(p.files) > 0 || p.Owner != ""):
		return nil, cli.UsageError(cmd, errors.New("--resume cannot be used with --file or --owner"))
	case !p.Resume && len(p.files) == 0:
		return nil, cli.UsageError(cmd, errors.New("--file is required"))
	}
	var files []manifest.File
	for _, path := range p.files {
		found, err := manifest.ReadInput(a, path)
		if err != nil {
			return nil, err
		}
		files = append(files, found...)
	}
	if p.Patch {
		return manifest.ParsePatches(files)
	}
	return manifest.Parse(files)
}

// send reads the files and their secrets, sends the request, and passes the response to done.
func (p *planFlags) send(a *cli.App, cmd *cobra.Command, done func(context.Context, *adminapi.Client, result) error) error {
	set, err := p.parse(a, cmd)
	if err != nil {
		return err
	}
	if p.Documents, err = set.WithSecrets(manifest.Secrets{Getenv: a.Getenv}); err != nil {
		return err
	}
	return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
		plan, info, err := c.Apply(ctx, &adminapi.ApplyRequest{ApplySpec: p.ApplySpec})
		if fault.Of(err) == fault.OutcomeUnknown {
			fault.As(err).Hint = "either all changes were applied or none; run the command again"
		}
		if err != nil {
			return err
		}
		return done(ctx, c, result{plan, info.Index, info.Timeline})
	})
}

func newApplyCommand(a *cli.App) *cobra.Command {
	var p planFlags
	var check, schema, wait bool
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Make the configuration match files",
		Long: `Make the cluster's configuration match YAML or JSON documents, each with a kind, a name and a
spec. All changes take effect together, or none does. Unchanged objects are not written.

The objects then belong to --owner, and other commands need --force to change them. An object
is removed only with --prune. Each change needs the same permissions as the equivalent command.

Kinds: ` + strings.Join(adminapi.DocumentKindNames(), ", ") + `.`,
		Example: `  mcpraft apply -f cluster.yaml --check
  mcpraft apply -f cluster.yaml --owner platform --prune --wait
  mcpraft apply --schema`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case schema:
				text, err := admin.DocumentSchema()
				if err == nil {
					_, err = a.Stdout.Write(append(text, '\n'))
				}
				return err
			case check && p.Resume:
				return cli.UsageError(cmd, errors.New("--check cannot be used with --resume"))
			case check && p.Patch:
				return cli.UsageError(cmd, errors.New("--check cannot be used with --patch; use --dry-run"))
			case check:
				return checkFiles(a, cmd, &p)
			case p.DryRun:
				return p.send(a, cmd, func(_ context.Context, _ *adminapi.Client, r result) error { return r.show(a, true) })
			}
			return p.send(a, cmd, func(ctx context.Context, c *adminapi.Client, r result) error {
				if err := r.show(a, false); err != nil || !wait {
					return err
				}
				return awaitUpstreams(ctx, a, c, &p, &r.Plan)
			})
		},
	}
	p.add(cmd)
	f := cmd.Flags()
	f.StringVar(&p.Plan, "plan", "", "apply only if the plan has this `DIGEST`, as printed by mcpraft diff")
	f.BoolVar(&check, "check", false, "only validate the files, without a cluster or secrets")
	f.BoolVar(&schema, "schema", false, "print a JSON Schema of the documents, for editors")
	f.BoolVar(&wait, "wait", false, fmt.Sprintf("wait up to %s until the tools of the declared upstreams are listed", notation.Duration(listTimeout)))
	cli.AddDryRun(cmd, &p.DryRun)
	return cmd
}

func checkFiles(a *cli.App, cmd *cobra.Command, p *planFlags) error {
	set, err := p.parse(a, cmd)
	if err != nil {
		return err
	}
	if !p.Force {
		if err := set.CheckNames(nil); err != nil {
			return err
		}
	}
	if err := admin.CheckDocuments(set.Documents); err != nil {
		return err
	}
	checked := struct {
		Documents int `json:"documents"`
	}{len(set.Documents)}
	return a.Show(checked, func(p *cli.Page) { p.Line("valid: %s", cli.Plural(checked.Documents, "document")) })
}

func newDiffCommand(a *cli.App) *cobra.Command {
	p := planFlags{DryRun: true}
	var window time.Duration
	cmd := &cobra.Command{
		Use:   "diff -f FILE",
		Short: "Show what apply would change",
		Long: `Show what mcpraft apply would change with the same files and flags, and print the plan's digest.
To apply exactly this plan, pass the digest to mcpraft apply --plan. Secrets are never shown.

The exit code is 0 if there are no changes and 1 if there are. A failure has a higher code, such as 5
if objects belong to another owner. The viewer role is sufficient, except for audit settings.

With --impact, also show who would lose access that they have used recently. This requires the
permissions usage.read and users.read, and changes neither the digest nor the exit code.`,
		Example: `  mcpraft export --owner platform | mcpraft diff -f - --owner platform
  mcpraft diff -f cluster.yaml --owner platform --prune
  mcpraft diff -f cluster.yaml --owner platform --impact 30d`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if p.Impact = adminapi.DurationOf(window); p.Impact <= 0 && cmd.Flags().Changed("impact") {
				return cli.UsageError(cmd, errors.New("--impact must be a positive duration, such as 30d"))
			}
			return a.ComparisonError(p.send(a, cmd, func(ctx context.Context, c *adminapi.Client, r result) error {
				if r.Impact != nil {
					a.LearnIssuerNames(ctx, c)
				}
				if err := r.show(a, true); err != nil || len(r.Changes) == 0 {
					return err
				}
				return cli.ExitDifferent
			}))
		},
	}
	p.add(cmd)
	cli.DurationVar(cmd.Flags(), &window, "impact", 0, "show who would lose access that they used in this `DURATION`")
	return cmd
}
