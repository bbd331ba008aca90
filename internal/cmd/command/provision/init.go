// Package provision implements mcpraft init, which generates the files of a production cluster. Call
// Commands to add it to the root command.
package provision

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/internal/cmd/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command { return []*cobra.Command{newInitCommand(a)} }

type initFlags struct {
	settings settings
	add      []string
	renew    bool
	validity config.Duration
}

func newInitCommand(a *cli.App) *cobra.Command {
	var f initFlags
	initial := f.settings.flags()
	cmd := &cobra.Command{
		Use:   "init DIRECTORY",
		Short: "Generate the files of a production cluster",
		Long: `Generate the configuration, certificates and secrets of a cluster with TLS, enforced roles
and encryption. Run it on your workstation; it needs no network. The cluster and the saved
context are named after DIRECTORY. Install each DIRECTORY/NODE.tar on its node with
mcpraft setup --bundle.

To change a setting, edit DIRECTORY/shared.yaml, run "mcpraft init DIRECTORY" again, and
install the new bundles. Existing secrets are never generated again.`,
		Example: `  mcpraft init prod --nodes node-1,node-2,node-3
  mcpraft init prod --add node-4
  mcpraft init prod --renew --validity 90d`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			initial.VisitAll(func(flag *pflag.Flag) {
				f.settings.given = f.settings.given || flag.Changed
				if flag.Changed && flag.Value.String() == "" {
					err = fault.New(fault.Invalid, "invalid --%s: must not be empty", flag.Name).WithHint(cli.UnsetVariableHint)
				}
			})
			switch {
			case err != nil:
				return err
			case args[0] == "":
				return fault.New(fault.Invalid, "invalid DIRECTORY: must not be empty").WithHint(cli.UnsetVariableHint)
			case cmd.Flags().Changed("validity") && f.validity.Std() < time.Hour:
				return cli.UsageError(cmd, errors.New("invalid --validity: must be at least 1h"))
			case f.validity != 0 && !f.settings.given && !f.renew && len(f.add) == 0:
				return cli.UsageError(cmd, errors.New("--validity applies only to new certificates: add --renew"))
			}
			f.settings.askPrivate = !cmd.Flags().Changed("allow-private")
			return runInit(cmd.Context(), a, directory(filepath.Clean(args[0])), &f)
		},
	}
	cmd.Flags().AddFlagSet(initial)
	cmd.Flags().StringSliceVar(&f.add, "add", nil, "`HOST` of a node to add to shared.yaml (repeatable)")
	cmd.Flags().BoolVar(&f.renew, "renew", false, "issue new certificates for all nodes")
	cmd.Flags().Func("validity", "`DURATION` of new certificates, such as 90d (default: as before, initially the CA's ten years)", func(text string) error {
		return f.validity.UnmarshalText([]byte(text))
	})
	cmd.MarkFlagsRequiredTogether("issuer", "client-id", "client-secret-file")
	cmd.MarkFlagsRequiredTogether("s3-access-key-file", "s3-secret-key-file")
	cmd.MarkFlagsMutuallyExclusive("nodes", "add")
	return cmd
}

func runInit(ctx context.Context, a *cli.App, d directory, f *initFlags) error {
	created := !d.has(sharedFile)
	if created {
		if err := d.create(ctx, a, &f.settings); err != nil {
			return err
		}
	}
	c, err := loadCluster(d.path(sharedFile))
	if err == nil && !created && f.settings.given {
		err = d.checkRepeated(a, c, &f.settings)
	}
	if err != nil {
		return err
	}
	next, err := c.withNodes(f.add)
	if err != nil {
		return err
	}
	if len(f.add) > 0 && len(next.nodes) == len(c.nodes) && !f.renew {
		a.Note("the node is already listed, and retains its certificate; if that was revoked, add --renew at least five minutes after the revocation")
	}
	// An added node can have the name, and the revoked certificate, of a removed node.
	renew := func(n node) bool { return f.renew || !c.hasNode(n.Name) }
	if err := d.issueCertificates(next, renew, f.validity.Std()); err != nil {
		return err
	}
	if next != c {
		if err := d.write(sharedFile, next.text, public); err != nil {
			return err
		}
	}
	r := newReport(d, next, created)
	if r.Nodes, err = d.writeBundles(a, next); err != nil {
		return err
	}
	if err := d.writeProxies(next); err != nil {
		return err
	}
	if r.Context, err = d.saveContext(a, next); err != nil {
		return err
	}
	return a.Show(r, r.draw)
}
