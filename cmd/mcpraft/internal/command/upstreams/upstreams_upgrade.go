package upstreams

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
)

func newUpstreamsUpgradeCommand(a *cli.App) *cobra.Command {
	var entry entryFlags
	var more upstreamFlags
	var to string
	cmd := &cobra.Command{
		Use:   "upgrade NAME",
		Short: "Change the version of a package, or of a server from a registry",
		Long: `Change a package to its latest version, or to any other version with --to. A node installs and
starts the new version first. If that trial fails, the old version keeps serving.

For a server that was added with --from, the version is that of its entry. The command shows the
difference, prompts for new inputs, and asks for confirmation.
The entry determines the URL or the program. Other settings are retained.

An existing secret never goes to another origin or another package, even with --yes. Enter it
again if you trust the new version. If files manage the server, use --print.`,
		Example: `  mcpraft upstreams upgrade tracker
  mcpraft upstreams upgrade tracker --to 1.5.0 --print`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) error {
			if entry.from != "" && to != "" {
				return cli.UsageError(cmd, errors.New("--to cannot be used with --from"))
			}
			in, err := newInstallation(a, cmd, &entry, &more, args[0])
			if err != nil {
				return err
			}
			return withSources(a, cmd, func(ctx context.Context, c *adminapi.Client) error { return in.runUpgrade(ctx, c, to) })
		},
	}
	f := cmd.Flags()
	f.StringVar(&to, "to", "", "`VERSION` of the package or the entry (default: the latest)")
	f.StringVar(&entry.from, "from", "", "server.json `FILE` with the new version, instead of the source")
	entry.addShared(cmd)
	f.StringArrayVarP(&more.headers, "header", "H", nil, "`'NAME: VALUE'` header that the entry does not have; repeatable")
	addSandboxFlags(cmd, &more.sandbox)
	f.BoolVar(&more.print, "print", false, "print the upstream as documents for mcpraft apply, instead of saving it")
	f.BoolVar(&more.yes, "yes", false, "do not ask for confirmation, even of a change that disconnects users' accounts")
	addWaitFlag(a, cmd, &more.wait)
	return cmd
}

func (in *installation) runUpgrade(ctx context.Context, c *adminapi.Client, to string) (err error) {
	alias := in.save.alias
	if in.old, _, err = c.Upstream(ctx, &adminapi.UpstreamRequest{Alias: alias}); err != nil {
		return err
	}
	in.save.keep = true
	in.spec, err = cloneSpec(&in.old.UpstreamSpec)
	if err != nil {
		return err
	}
	hasEntry := in.old.Origin != nil || in.old.Package == ""
	if hasEntry {
		if err := in.loadVersion(ctx, c, to); err != nil {
			return err
		}
	}
	if hasEntry && in.isCurrent() {
		unchanged := upstreamChange{alias, cli.NewChange(adminapi.Receipt{Revision: in.old.Revision, Time: in.old.Updated}, adminapi.Info{})}
		return in.app.Show(unchanged, func(p *cli.Page) { p.Line("upstream %s already has version %s", alias, in.entry.Version) })
	}
	if force, _ := in.cmd.Flags().GetBool("force"); !force && !in.more.print && isDeclared(ctx, c, record.KindUpstream, alias) {
		return fault.New(fault.Conflict, "cannot upgrade upstream %s: files manage it", alias).WithHint("add --print, and put the result into those files")
	}
	if !hasEntry {
		return in.upgradeVersion(ctx, c, to)
	}
	if err := in.choose(in.old.Origin); err != nil {
		return err
	}
	if in.entry.Digest != in.old.Origin.Digest {
		in.options.Unverified = slices.DeleteFunc(in.hiddenInputs(), func(name string) bool {
			return strings.HasPrefix(in.options.Inputs[name], "/") // the value itself shows that it is a path
		})
	}
	switch {
	case in.plan.IsPackage() != (in.old.Transport == record.TransportStdio):
		return in.needsReplacement("it would change between a remote and a package")
	case in.plan.IsPackage():
		return in.upgradeProgram(ctx, c)
	}
	return in.upgradeRemote(ctx, c)
}

// loadVersion sets in.entry. Only --to or a file selects an older or an altered version.
func (in *installation) loadVersion(ctx context.Context, c *adminapi.Client, to string) (err error) {
	o, alias := in.old.Origin, in.save.alias
	switch {
	case o == nil:
		return fault.New(fault.Invalid, "upstream %s has no package, and was not added from a registry entry", alias).
			WithHint("to change it, run mcpraft upstreams set %s; for a stdio server, end with the new line: -- npx -y PACKAGE@VERSION", alias)
	case in.from != "":
		err = in.readEntry()
	case o.Source == "":
		return fault.New(fault.Invalid, "upstream %s was added from a file", alias).WithHint("pass the new version with --from FILE")
	default:
		err = in.fetchEntry(ctx, c, adminapi.EntryReference{Source: o.Source, Name: o.Name, Version: to})
	}
	switch e := in.entry; {
	case err != nil:
		return err
	case e.Name != o.Name:
		return in.needsReplacement("the file describes " + e.Name + " instead of " + o.Name)
	case to+in.from != "", serverentry.IsNewer(e.Version, o.Version), e.Version == o.Version && e.Digest == o.Digest:
		return nil
	case e.Version == o.Version:
		return fault.New(fault.Conflict, "version %s was altered after it was added", e.Version).WithHint("to review the change, add --to %s", shell.Quote(e.Version))
	default:
		return fault.New(fault.Conflict, "the latest version, %s, is older than %s", e.Version, o.Version).WithHint("to downgrade, add --to %s", shell.Quote(e.Version))
	}
}

// isCurrent reports whether neither the entry nor a flag asks for anything.
func (in *installation) isCurrent() bool {
	return in.entry.Version == in.old.Origin.Version && in.entry.Digest == in.old.Origin.Digest &&
		in.save.sandbox.empty() && firstChanged(in.cmd, "variant", "input", "input-file", "header", "command-file", "print") == ""
}

func (in *installation) needsReplacement(reason string) error {
	from := []string{"--from", in.from}
	if in.from == "" {
		from = []string{"--from", in.entry.Name + "@" + in.entry.Version, "--source", in.source}
	}
	return fault.New(fault.Conflict, "cannot upgrade upstream %s: %s", in.old.Alias, reason).
		WithHint("to replace it and all of its settings, run: mcpraft upstreams add %s %s --if-revision %d", in.old.Alias, shell.Join(from...), in.old.Revision)
}

func (in *installation) upgradeRemote(ctx context.Context, c *adminapi.Client) error {
	old := &in.old
	in.before = in.summary(&old.UpstreamSpec, new(config.Command), nil)
	if err := in.completeURL(ctx); err != nil {
		return err
	}
	in.describeCredential(ctx, c)
	var sealedIn []*string // the fields of in.spec that name the upstream's own headers
	if ownsecret.Headers.Is(old.Alias, old.Credential) {
		sealedIn = append(sealedIn, &in.spec.Credential)
	}
	bare := record.Upstream{Transport: old.Transport, URL: old.URL, Balance: old.Balance, Credential: old.Credential}
	if ownsecret.FixedHeaders.Is(old.Alias, old.HeaderCredential) {
		sealedIn, bare.HeaderCredential = append(sealedIn, &in.spec.HeaderCredential), old.HeaderCredential
	}
	settings := bare.Compare(new(old.Record(old.Alias)))
	isBound := in.options.HasCredential || old.EventWebhooks || settings.Has(record.ClassAddress|record.ClassRoute|record.ClassIdentity) || old.IdentityHeader != "" || len(old.ForwardHeaders) > 0
	from, to := originOf(old.URL), originOf(in.plan.URL)
	if from != to {
		in.withhold(in.hiddenInputs()...)
	}
	switch {
	case from != to && isBound:
		return in.needsReplacement("its credentials or connection settings are for " + from + ", and the new version is at " + to)
	case from != to && len(sealedIn) > 0:
		in.app.Note("the server moves from %s to %s, which does not receive the stored headers", from, to)
		in.dropHeaders(sealedIn)
	case len(sealedIn) > 0:
		if err := in.retainHeaders(ctx, c, sealedIn); err != nil {
			return err
		}
	}
	return in.installRemote(ctx, c)
}

// dropHeaders clears the fields that name the upstream's sealed headers.
func (in *installation) dropHeaders(sealedIn []*string) {
	for _, credential := range sealedIn {
		*credential = ""
	}
	in.save.unsetAllHeaders = true
}

// completeURL asks only for the inputs of the URL, which decides whether the stored headers still apply.
func (in *installation) completeURL(ctx context.Context) error {
	used, sameVariant := in.plan.URLInputs(), in.plan.Variant.ID() == in.old.Origin.Variant
	isEntered := func(name string) bool { _, ok := in.entered[name]; return ok }
	if sameVariant && in.plan.CanRetainURL() && !slices.ContainsFunc(used, isEntered) {
		in.options.RetainedURL = in.old.URL // the API restores its redacted parts
	}
	for _, name := range in.hiddenInputs() {
		if slices.Contains(used, name) && (!sameVariant || in.entry.Digest != in.old.Origin.Digest) {
			in.withhold(name)
		}
	}
	in.options.OmitHeaders = true
	defer func() { in.options.OmitHeaders = false }()
	return in.askMissing(ctx)
}

// retainHeaders leaves the sealed headers in use, unless any header changes. They cannot be read back,
// so a change needs all values again.
func (in *installation) retainHeaders(ctx context.Context, c *adminapi.Client, sealedIn []*string) error {
	var sealed []string
	for _, credential := range sealedIn {
		names, err := sealedHeaders(ctx, c, *credential)
		if err != nil {
			return err
		}
		sealed = append(sealed, names...)
	}
	in.options.Supplied = sealed
	if err := in.replan(); err != nil {
		return err
	}
	changes := func(s serverentry.Setting) bool { return !containsFold(sealed, s.Name) || in.overrides(s) }
	cleared := slices.DeleteFunc(in.plan.Cleared(in.entered), func(name string) bool { return !containsFold(sealed, name) })
	if len(in.save.headers)+len(cleared)+len(in.plan.Missing()) == 0 && !slices.ContainsFunc(in.plan.Settings, changes) {
		in.sealed = sealed
		return nil
	}
	in.app.Note("the headers are sealed again, so their secrets are needed")
	in.dropHeaders(sealedIn)
	in.options.Supplied = nil
	if err := in.replan(); err != nil {
		return err
	}
	next := append(namesOf(in.save.headers), cli.Map(in.plan.Settings, func(s serverentry.Setting) string { return s.Name })...)
	if lost := slices.DeleteFunc(sealed, func(name string) bool { return containsFold(next, name) || containsFold(cleared, name) }); len(lost) > 0 {
		return fault.New(fault.Invalid, "these sealed headers cannot be read back, and would be lost: %s", strings.Join(lost, ", ")).
			WithHint("pass them with --input or --header, or first run: mcpraft upstreams set %s --unset header", in.old.Alias)
	}
	return nil
}

// upgradeProgram retains a command that the command file has. It compares the new package with that command,
// and not with the origin, which anyone who administers the upstream can write.
func (in *installation) upgradeProgram(ctx context.Context, c *adminapi.Client) error {
	commands, err := config.ReadCommands(cmp.Or(in.commandFile, in.save.file))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	old, found := commands[in.old.Command]
	if in.old.Package != "" || in.targetFile() == "" || !found && !in.needsCommand() {
		return in.upgradePackage(ctx, c)
	}
	in.before = in.summary(&in.old.UpstreamSpec, &old, nil)
	in.command.Sandbox, in.options.AsCommand = defaultSandbox("any"), true
	in.options.Unverified = slices.DeleteFunc(in.options.Unverified, func(name string) bool { // already an argument
		return strings.Contains(strings.Join(old.Args, "\n"), in.options.Inputs[name])
	})
	if err := in.replan(); err != nil {
		return err
	}
	maps.Copy(in.options.Inputs, in.plan.Recover(programOf(&old)))
	if err := in.replan(); err != nil {
		return err
	}
	switch {
	case in.plan.SamePackage(programOf(&old)):
		in.command, in.inherited = old, programOf(&old)
	case in.old.Credential != "":
		return in.needsReplacement("it has personal keys, and the command file does not show that the package stays the same")
	case !found:
		in.app.Note("warning: the definition of the command %s is not available here; copy your changes to the new definition", in.old.Command)
		if in.plan.Variant.ID() != in.old.Origin.Variant {
			in.withhold(in.hiddenInputs()...)
		}
	default:
		in.app.Note("the package or its runtime arguments change, so it receives none of the stored variables and paths")
		in.withhold(in.hiddenInputs()...)
		if old.Sandbox.Level == record.SandboxStrict {
			in.command.Sandbox = old.Sandbox
			in.command.Sandbox.Read, in.command.Sandbox.Write = nil, nil
		}
		in.command.MemoryLimit = old.MemoryLimit
	}
	if in.old.Credential != "" && in.old.Command != in.old.Alias {
		in.app.Note("warning: personal keys are bound to the command %s, so users must enter them again", in.old.Command)
		if !in.more.print {
			in.save.accounts = &accountFlags{key: old.PersonalEnv}
		}
	}
	return in.installCommand(ctx, c)
}
