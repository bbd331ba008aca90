package upstreams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
)

// entryFlags are the flags with which add and upgrade select and complete a registry entry.
type entryFlags struct {
	from, source       string
	variant            int
	inputs, inputFiles []string
	commandFile        string
	allowRuntime       bool
}

func (e *entryFlags) addShared(cmd *cobra.Command) {
	f := cmd.Flags()
	f.IntVar(&e.variant, "variant", 0, "entry: `NUMBER` of the remote or package to use, instead of the preferred one")
	f.StringArrayVar(&e.inputs, "input", nil, "entry: value of an input, as `NAME=VALUE`; repeatable")
	f.StringArrayVar(&e.inputFiles, "input-file", nil, "entry: file with the value of an input, such as a secret, as `NAME=FILE`; repeatable")
	f.StringVar(&e.commandFile, "command-file", "", "entry: command `FILE` into which to merge a runner for this package, or the command of an image, for distribution to the nodes")
	f.BoolVar(&e.allowRuntime, "allow-runtime-arguments", false, "entry: let it pass arguments to npx, uvx or docker, which can run other code or expose this machine")
}

func (e *entryFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&e.from, "from", "", "registry `ENTRY` to add, as FULL_NAME[@VERSION] or the path of a server.json file")
	cmd.Flags().StringVar(&e.source, "source", "", "entry: `NAME` of its source; required if several sources are enabled")
	e.addShared(cmd)
}

// given returns the name of a flag of e that is on the command line, or "".
func (*entryFlags) given(cmd *cobra.Command) string {
	return firstChanged(cmd, "from", "source", "variant", "input", "input-file", "command-file", "allow-runtime-arguments")
}

func firstChanged(cmd *cobra.Command, flags ...string) string {
	if i := slices.IndexFunc(flags, cmd.Flags().Changed); i >= 0 {
		return flags[i]
	}
	return ""
}

// isFile does not look at the file system, so that a local file cannot replace a registry's entry.
func (e *entryFlags) isFile() bool {
	return e.from == "-" || strings.IndexAny(e.from, "./") == 0 || strings.HasSuffix(e.from, ".json")
}

// An installation adds or upgrades an upstream from a registry entry.
type installation struct {
	*entryFlags
	app  *cli.App
	cmd  *cobra.Command
	more *upstreamFlags
	save *upstreamSave

	old  adminapi.Upstream // the zero value for a new upstream
	spec adminapi.UpstreamSpec

	entry   *serverentry.Entry
	options serverentry.Options
	entered map[string]string // the inputs from flags and prompts, unlike those of an earlier version
	plan    *serverentry.Plan

	command config.Command // for the command file

	// These fields are set for an upgrade.
	before    [][2]string // the summary of the running version
	sealed    []string    // the headers that stay in the upstream's credentials
	inherited []string    // the program whose variables command has
}

func newInstallation(a *cli.App, cmd *cobra.Command, e *entryFlags, more *upstreamFlags, alias string) (in *installation, err error) {
	in = &installation{entryFlags: e, app: a, cmd: cmd, more: more}
	in.save, err = newUpstreamSave(a, cmd, more, alias, nil)
	return in, err
}

// addFromEntry implements add --from.
func addFromEntry(a *cli.App, cmd *cobra.Command, args []string, e *entryFlags, more *upstreamFlags, spec adminapi.UpstreamSpec) error {
	switch other := firstChanged(cmd, "command", "transport", "openapi"); {
	case e.from == "":
		return cli.UsageError(cmd, fmt.Errorf("--%s requires --from", e.given(cmd)))
	case len(args) > 1:
		return cli.UsageError(cmd, errors.New("--from cannot be used with a URL or a program"))
	case other != "":
		return cli.UsageError(cmd, fmt.Errorf("--from cannot be used with --%s; to select a remote or a package, use --variant", other))
	case e.isFile() && e.source != "":
		return cli.UsageError(cmd, errors.New("--source cannot be used with a file"))
	}
	in, err := newInstallation(a, cmd, e, more, args[0])
	if err != nil {
		return err
	}
	in.spec, in.spec.ForwardHeaders = spec, more.forward
	if in.spec.Metadata, err = cli.ParsePairs(cmd, "meta", more.metadata); err != nil {
		return err
	}
	return withSources(a, cmd, in.runAdd)
}

func (in *installation) runAdd(ctx context.Context, c *adminapi.Client) (err error) {
	if !in.more.print {
		if in.old, err = checkPut(ctx, c, in.save.alias, in.more.ifRevision); err != nil {
			return withAddHint(err, in.save.alias, false)
		}
	}
	if in.isFile() {
		err = in.readEntry()
	} else {
		name, version, _ := strings.Cut(in.from, "@")
		err = in.fetchEntry(ctx, c, adminapi.EntryReference{Source: in.source, Name: name, Version: version})
	}
	if err != nil {
		return err
	}
	if err := in.choose(new(record.UpstreamOrigin)); err != nil {
		return err
	}
	for _, v := range in.entry.Variants() {
		if v.Number != in.options.Variant {
			in.app.Note("not using %s", v.String())
		}
	}
	if in.plan.IsPackage() {
		if in.spec.Pin = cmp.Or(in.spec.Pin, record.PinChanges); !in.needsCommand() {
			return in.installPackage(ctx, c)
		}
		in.command.Sandbox = defaultSandbox("any") // the launcher downloads the package
		return in.installCommand(ctx, c)
	}
	in.describeCredential(ctx, c)
	return in.installRemote(ctx, c)
}

// describeCredential tells the plan of a remote about a credential besides the entry's headers.
func (in *installation) describeCredential(ctx context.Context, c *adminapi.Client) {
	s, o := in.save, &in.options
	if s.withCredential = true; !s.hasOtherCredential(&in.spec) {
		return
	}
	if s.accounts != nil {
		o.KeyHeader = s.accounts.key
	}
	o.HasCredential, o.CredentialHeaders = true, s.credentialHeaderNames(ctx, c, &in.spec)
	o.OmitHeaders = s.hasForeignHeaders(&in.spec)
}

func (in *installation) readEntry() error {
	text, err := in.app.ReadText(in.from, serverentry.MaxBytes)
	if err != nil {
		return fault.New(fault.Invalid, "cannot read the entry: %v", err).WithHint("pass the path of a server.json file")
	}
	in.entry, err = serverentry.Parse(text)
	return err
}

func (in *installation) fetchEntry(ctx context.Context, c *adminapi.Client, r adminapi.EntryReference) error {
	found, _, err := c.SourceEntry(ctx, &adminapi.SourceEntryRequest{EntryReference: r})
	if err != nil {
		return err
	}
	in.source = found.Source
	in.entry, err = serverentry.Parse(found.Entry)
	return err
}

func (in *installation) installRemote(ctx context.Context, c *adminapi.Client) error {
	s := in.save
	if flag := firstChanged(in.cmd, append([]string{"env", "env-file", "command-file"}, s.sandbox.given...)...); flag != "" {
		return cli.UsageError(in.cmd, fmt.Errorf("--%s applies only to a package, and variant %d is a remote; select a package with --variant", flag, in.options.Variant))
	}
	in.options.DeferSecrets = in.more.print
	in.options.Supplied, in.options.Replaced = append(namesOf(s.headers), in.sealed...), namesOf(s.headers)
	checked := originOf(in.plan.URL) // see upgradeRemote
	if err := in.complete(ctx); err != nil {
		return err
	}
	if in.before != nil && originOf(in.plan.URL) != checked {
		return in.needsReplacement("an input of a header moves it to " + originOf(in.plan.URL))
	}
	for _, h := range in.plan.Settings {
		if !containsFold(in.options.Supplied, h.Name) {
			s.headers = append(s.headers, header{h.Name, h.Value})
		}
	}
	in.spec.Transport, in.spec.URL = in.plan.Variant.Type, in.plan.URL
	// The name keeps a printed upgrade from reusing the file of another origin.
	s.secretFile = s.alias + "." + fingerprint(originOf(in.spec.URL)) + ".secret"
	if err := in.review(); err != nil {
		return err
	}
	if in.more.print {
		return s.print(in.cmd, in.spec)
	}
	done, err := s.put(ctx, c, in.old, in.spec, in.old.Revision)
	if err != nil {
		return err
	}
	return s.show(ctx, c, done, in.spec, in.more)
}

func namesOf(headers []header) []string {
	return cli.Map(headers, func(h header) string { return h.name })
}

func containsFold(names []string, name string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(other, name) })
}
