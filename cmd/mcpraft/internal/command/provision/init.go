// Package provision implements mcpraft init, which generates the files of a production cluster. Call
// Commands to add it to the root command.
package provision

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command { return []*cobra.Command{newInitCommand(a)} }

type initFlags struct {
	settings settings
	add      []string
	renew    bool
	validity config.Duration

	packages     []string
	program      program
	replaceCA    string
	replaceToken bool
	yes          bool

	scim, replaceSCIM string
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
install the new bundles. Do not edit the files on a node.

--packages lets administrators run the npm or PyPI packages that match a pattern, in a strict
sandbox. The nodes need Node.js with npm, or Python with uv. No package is allowed by default.

--command adds the program after "--" to shared.yaml, as a stdio server that the nodes can
run. The values of --env become files in DIRECTORY/secrets.

--scim lets an identity provider provision users and groups. It generates a token in
DIRECTORY/secrets, and prints the values to enter at the provider. To replace that token, add
--replace-scim-token start, install the bundles, and update the provider. Then use finish,
which removes the old token, and install the bundles again.

Existing secrets change only on request. --replace-ca has three stages. Install the bundles
on every node after each stage, and give ca.crt to the load balancer and to other clients:
  start   trust a new CA in addition to the old CA
  switch  issue the nodes' certificates with the new CA
  finish  stop trusting the old CA
Going back from finish to switch trusts the old CA again, and asks for confirmation.
With --replace-token, each node accepts the old token until its new bundle is installed.`,
		Example: `  mcpraft init prod --nodes node-1,node-2,node-3 --backup /mnt/backups
  mcpraft init prod --add node-4
  mcpraft init prod --renew --validity 90d
  mcpraft init prod --packages 'npm:@modelcontextprotocol/*,pypi:mcp-server-time'
  mcpraft init prod --command github --env GITHUB_TOKEN -- github-mcp-server stdio
  mcpraft init prod --scim corp
  mcpraft init prod --replace-ca start`,
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("command") && (len(args) < 2 || cmd.ArgsLenAtDash() != 1) {
				return errors.New("--command requires DIRECTORY, then --, and then the program")
			} else if cmd.Flags().Changed("command") {
				return nil
			}
			return cobra.ExactArgs(1)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			f.program.args = args[1:]
			initial.VisitAll(func(flag *pflag.Flag) {
				f.settings.given = f.settings.given || flag.Changed
				if flag.Changed && flag.Value.String() == "" {
					err = fault.New(fault.Invalid, "invalid --%s: must not be empty", flag.Name).WithHint(cli.UnsetVariableHint)
				}
			})
			switch {
			case err != nil:
				return err
			case (f.settings.Issuer == "") != (f.settings.clientSecretFile+f.settings.KeyFile+f.settings.AssertionFile == ""):
				return errors.New("sign-in requires --issuer, --client-id, and one of --client-secret-file, --private-key-file and --client-assertion-file") // exits like a flag group
			case args[0] == "":
				return fault.New(fault.Invalid, "invalid DIRECTORY: must not be empty").WithHint(cli.UnsetVariableHint)
			case cmd.Flags().Changed("validity") && f.validity.Std() < time.Hour:
				return cli.UsageError(cmd, errors.New("invalid --validity: must be at least 1h"))
			case f.validity != 0 && !f.settings.given && !f.renew && len(f.add) == 0 && f.replaceCA != stageSwitch:
				return cli.UsageError(cmd, errors.New("--validity applies only to new certificates: add --renew"))
			case cmd.Flags().Changed("replace-ca") && !slices.Contains(stages, f.replaceCA):
				return cli.UsageError(cmd, errors.New("invalid --replace-ca: must be start, switch or finish"))
			case cmd.Flags().Changed("scim") && f.scim == "":
				return fault.New(fault.Invalid, "invalid --scim: must not be empty").WithHint(cli.UnsetVariableHint)
			case cmd.Flags().Changed("replace-scim-token") && (f.scim == "" || !slices.Contains(scimStages, f.replaceSCIM)):
				return cli.UsageError(cmd, errors.New("invalid --replace-scim-token: must be start or finish, and requires --scim ISSUER"))
			case len(f.program.env) > 0 && len(f.program.args) == 0:
				return cli.UsageError(cmd, errors.New("--env requires --command"))
			}
			if cmd.Flags().Changed("packages") {
				if err := checkPatterns(f.packages); err != nil {
					return err
				}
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
	cmd.Flags().StringSliceVar(&f.packages, "packages", nil, "`PATTERNS` of packages to allow, as npm:NAME or pypi:NAME, which can end in * (repeatable)")
	cmd.Flags().StringVar(&f.program.name, "command", "", "`NAME` under which to add the program after -- to upstreams.commands")
	cmd.Flags().StringArrayVar(&f.program.env, "env", nil, "variable for that program, as `NAME` to copy it from your environment, or NAME=VALUE (repeatable)")
	cmd.Flags().StringVar(&f.replaceCA, "replace-ca", "", "run a `STAGE` of the CA's replacement: start, switch or finish")
	_ = cmd.RegisterFlagCompletionFunc("replace-ca", cobra.FixedCompletions(stages, cobra.ShellCompDirectiveNoFileComp))
	cmd.Flags().BoolVar(&f.replaceToken, "replace-token", false, "generate a new bootstrap token")
	cmd.Flags().StringVar(&f.scim, "scim", "", "enable SCIM for this `ISSUER`, such as corp")
	cmd.Flags().StringVar(&f.replaceSCIM, "replace-scim-token", "", "run a `STAGE` of the replacement of that issuer's SCIM token: start or finish")
	_ = cmd.RegisterFlagCompletionFunc("replace-scim-token", cobra.FixedCompletions(scimStages, cobra.ShellCompDirectiveNoFileComp))
	cmd.Flags().BoolVar(&f.yes, "yes", false, "do not ask for confirmation before a retired CA is trusted again")
	for _, later := range []string{"command", "replace-ca", "replace-token", "replace-scim-token"} {
		cmd.MarkFlagsMutuallyExclusive("nodes", later)
	}
	cmd.MarkFlagsRequiredTogether("issuer", "client-id")
	cmd.MarkFlagsMutuallyExclusive("client-secret-file", "private-key-file", "client-assertion-file")
	cmd.MarkFlagsRequiredTogether("s3-access-key-file", "s3-secret-key-file")
	cmd.MarkFlagsMutuallyExclusive("nodes", "add")
	return cmd
}

func runInit(ctx context.Context, a *cli.App, d directory, f *initFlags) error {
	created := !d.has(sharedFile)
	if created {
		if err := d.create(ctx, a, &f.settings, f.scim); err != nil {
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
	if next, err = next.withPackages(f.packages); err != nil {
		return err
	}
	secrets := make(map[string][]byte)
	if len(f.program.args) > 0 {
		var envFiles []string
		if secrets, envFiles, err = f.program.secrets(a); err != nil {
			return err
		}
		if next, err = next.withProgram(&f.program, envFiles); err != nil {
			return err
		}
		f.program.warnOfSecrets(a)
	}
	if f.scim != "" {
		var token map[string][]byte
		if next, token, err = d.planSCIM(a, next, f.scim, f.replaceSCIM); err != nil {
			return err
		}
		maps.Copy(secrets, token)
	}
	if next != c || f.replaceSCIM != "" {
		if err := d.checkBundles(next, secrets, f.replaceToken); err != nil {
			return err
		}
	}
	trustsAgain := f.replaceCA == stageSwitch && d.stage() == stageFinish
	if trustsAgain {
		if err := a.Confirm("trust the retired CA again, including any stolen certificate that it issued", c.config.Cluster.Name, f.yes); err != nil {
			return fault.As(err).WithHint("add --yes only to go back to a stage that a node has skipped; to replace the current CA, use --replace-ca start")
		}
	}
	if err := d.updateCertificates(c, next, f); err != nil {
		return err
	}
	for name, value := range secrets {
		if err := d.write(secretsDir+name, value, private); err != nil {
			return err
		}
	}
	if next != c {
		if err := d.write(sharedFile, next.text, public); err != nil {
			return err
		}
	}
	if f.replaceToken {
		if err := d.replaceToken(a, next); err != nil {
			return err
		}
	}
	r := newReport(d, next, created)
	r.CAStage, r.TokenReplaced, r.Command = f.replaceCA, f.replaceToken, f.program.name
	if len(f.packages) > 0 {
		r.Packages = next.config.Upstreams.Commands[runnerName].Packages
	}
	r.CATrustedAgain, r.SCIM = trustsAgain, d.scimEndpoints(next, f.scim)
	if stage := d.stage(); stage != stageFinish {
		r.CAStage = stage // every run reports an unfinished replacement
	}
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

// updateCertificates runs the requested stage of a CA replacement, and issues the certificates of next.
func (d directory) updateCertificates(c, next *cluster, f *initFlags) (err error) {
	var issuer *peer.CA
	if name := c.config.Cluster.Name; f.replaceCA != "" {
		if err := d.replaceCA(name, f.replaceCA); err != nil {
			return err
		}
		if issuer, err = d.loadCA(name); err != nil {
			return err
		}
	}
	return d.issueCertificates(next, func(n node) bool {
		// An added node can have the name, and the revoked certificate, of a removed node.
		return f.renew || !c.hasNode(n.Name) || issuer != nil && !d.isIssuedBy(n, issuer)
	}, f.validity.Std())
}
