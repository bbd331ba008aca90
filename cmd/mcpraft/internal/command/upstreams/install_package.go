package upstreams

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
)

// needsCommand reports whether a new upstream runs its entry as a command, instead of as a package that the
// nodes install. A local cluster runs every program so.
func (in *installation) needsCommand() bool {
	if in.commandFile != "" {
		return in.plan.Launch == nil || in.more.sandbox.Level == record.SandboxOff
	}
	return in.targetFile() != ""
}

// checkLaunch runs before and after the prompts, like checkProgram.
func (in *installation) checkLaunch() error {
	if in.plan.Launch == nil {
		return fault.New(fault.Unsupported, "%s", in.plan.CannotLaunch).
			WithHint("to write a command for the nodes instead, add --command-file FILE")
	}
	return in.checkProgram()
}

// installPackage asks for the inputs, and saves the package of the plan. in.spec has the variables to retain.
func (in *installation) installPackage(ctx context.Context, c *adminapi.Client) (err error) {
	s, spec, o := in.save, &in.spec, &in.options
	s.client = c
	if err := in.checkLaunch(); err != nil {
		return err
	}
	if s.accounts != nil && s.accounts.key != keyInEnv {
		spec.PersonalEnv = s.accounts.key
	}
	if s.keptVariables, err = sealedVariables(ctx, c, *variablesField(spec)); err != nil {
		return err
	}
	o.Replaced, o.DeferSecrets = variableNames(append(slices.Clone(s.env), spec.PersonalEnv)), in.more.print
	o.Supplied = slices.Concat(o.Replaced, s.keptVariables, slices.Sorted(maps.Keys(spec.Env)))
	first := in.plan.Launch
	if err := in.complete(ctx); err != nil {
		return err
	}
	if err := in.checkLaunch(); err != nil {
		return err
	}
	if s.launch = in.plan.Launch; s.keep && (s.launch.Package != first.Package || !slices.Equal(s.launch.With, first.With)) {
		return in.needsReplacement("an input changes its runtime arguments")
	}
	for _, v := range in.plan.Settings {
		stays := slices.Contains(o.Supplied, v.Name) && !in.overrides(v) && !strings.HasPrefix(v.Name, serverentry.ArgumentPrefix)
		if stays || slices.Contains(o.Replaced, v.Name) {
			delete(s.launch.Env, v.Name)
			delete(s.launch.Secrets, v.Name)
		}
	}
	if l := s.launch; l.IsVersionOf(spec) && len(in.plan.RuntimeArguments) == 0 { // an administrator has set them
		l.Extras, l.With, l.Python, l.Prerelease, l.Bin = spec.Extras, spec.With, spec.Python, spec.Prerelease, spec.Bin
	}
	s.launch.Describe(spec)
	s.unsetEnv = in.plan.Cleared(in.entered)
	if in.commandFile != "" {
		if err := in.defineRunner(); err != nil {
			return err
		}
	}
	return in.reviewAndSave(ctx, c)
}

// defineRunner sets in.command to a runner for only this package, with the other settings that the file has.
func (in *installation) defineRunner() error {
	commands, err := config.ReadCommands(in.commandFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if in.command = commands[in.save.alias]; len(in.command.Packages) == 0 {
		in.command = config.Command{Sandbox: defaultSandbox("*")}
	}
	p, _ := record.ParsePackage(in.spec.Package) // it is from a Launch
	in.command.Packages, in.spec.Command = []string{p.Unversioned()}, in.save.alias
	if err := in.applySandbox(); err != nil {
		return err
	}
	return in.validateCommand()
}

// upgradePackage also converts an upstream whose command the CLI cannot read. It compares the new package
// with the package that runs, and not with the origin, which anyone who administers the upstream can write.
func (in *installation) upgradePackage(ctx context.Context, c *adminapi.Client) error {
	old, spec, l := &in.old.UpstreamSpec, &in.spec, in.plan.Launch
	if err := in.checkLaunch(); err != nil {
		return err
	}
	in.before = in.summary(old, new(config.Command), nil)
	switch {
	case l.IsVersionOf(old) && (len(in.plan.RuntimeArguments) == 0 || slices.Equal(l.With, old.With)):
		return in.installPackage(ctx, c)
	case in.old.Login != nil:
		return in.needsReplacement("its personal keys are bound to the program that runs now")
	case old.Package == "":
		in.app.Note("warning: a runner replaces the command %s, whose variables and sandbox no longer apply; enter each variable with --input", old.Command)
	default:
		in.app.Note("the package or its runtime arguments change, so it receives none of the stored variables")
	}
	if old.Package != "" || in.plan.Variant.ID() != old.Origin.Variant {
		in.withhold(in.hiddenInputs()...)
	}
	spec.Command, spec.Package, spec.Credential, spec.HeaderCredential, spec.PersonalEnv, spec.Env = "", "", "", "", "", nil
	return in.installPackage(ctx, c)
}
