package upstreams

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// defaultSandbox allows every host, because an entry lists none.
func defaultSandbox(network string) config.Sandbox {
	return config.Sandbox{Level: record.SandboxStrict, Network: []string{network}, AllowPartial: true}
}

// versionedCommand matches the names that earlier releases gave to the commands of entries.
var versionedCommand = regexp.MustCompile(`^\w+_v\w*_[\da-f]{8}$`)

// ownsCommand reports whether the CLI has created a command for an upstream.
func ownsCommand(alias, command string) bool {
	return command == alias || versionedCommand.MatchString(command) && strings.HasPrefix(command, commandName(alias)+"_v")
}

// fingerprint is long enough that a publisher cannot find other values with the same result.
func fingerprint(values ...any) string {
	text, _ := json.Marshal(values) // they are plain data
	return fmt.Sprintf("%.10x", sha256.Sum256(text))
}

func programOf(c *config.Command) []string { return append([]string{c.Command}, c.Args...) }

func variableNames(variables []string) (names []string) {
	for _, variable := range variables {
		if name, _, _ := strings.Cut(variable, "="); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// targetFile returns the command file to write, or "" if there is none.
func (in *installation) targetFile() string {
	return cmp.Or(in.commandFile, cli.TextIf(!in.more.print, in.save.file))
}

// installCommand completes in.command, which holds the defaults or the settings to retain, and saves it.
func (in *installation) installCommand(ctx context.Context, c *adminapi.Client) error {
	in.options.AsCommand = true
	if err := in.replan(); err != nil {
		return err
	}
	if err := in.checkProgram(); err != nil {
		return err
	}
	if err := in.applySandbox(); err != nil {
		return err
	}
	if err := in.defineCommand(ctx); err != nil {
		return err
	}
	return in.reviewAndSave(ctx, c)
}

// reviewAndSave saves the upstream of a package or a command, after any definition for the nodes.
func (in *installation) reviewAndSave(ctx context.Context, c *adminapi.Client) error {
	if err := in.review(); err != nil {
		return err
	}
	undo, err := in.writeCommand()
	if err != nil {
		return err
	}
	if in.more.print {
		return in.save.print(in.cmd, in.spec)
	}
	done, err := in.save.put(ctx, c, in.old, in.spec, in.old.Revision)
	if err != nil {
		if in.commandFile == "" && fault.Of(err) != fault.OutcomeUnknown {
			return errors.Join(in.explain(err), undo())
		}
		return in.explain(err)
	}
	if in.commandFile != "" {
		in.app.Advise("the definition takes effect after you install %s as upstreams.command_file on the nodes, and reload them", in.commandFile)
	}
	return in.save.show(ctx, c, done, in.spec, in.more)
}

// checkProgram runs before and after the prompts, because an input can add runtime arguments.
func (in *installation) checkProgram() error {
	if in.inherited != nil && !in.plan.SamePackage(in.inherited) {
		return in.needsReplacement("an input changes its runtime arguments")
	}
	if len(in.plan.RuntimeArguments) == 0 || in.allowRuntime {
		return nil
	}
	return fault.New(fault.Invalid, "the entry passes its own arguments to %s: %s", in.plan.Program[0], shell.Join(in.plan.RuntimeArguments...)).
		WithHint("they can run other code or expose the machine; if you trust them, add --allow-runtime-arguments")
}

func (in *installation) applySandbox() error {
	change := in.save.sandbox
	in.save.sandbox = sandboxChange{} // so that put leaves the command file alone
	change.elsewhere = in.save.file == "" || in.commandFile != ""
	if change.values.NetworkMode != "" && slices.Equal(in.command.Sandbox.Network, []string{"any"}) {
		in.command.Sandbox.Network = nil // "any" bypasses the proxy
	}
	if err := change.apply(&in.command); err != nil {
		return err
	}
	if in.command.Sandbox.Level == record.SandboxOff {
		in.command.Sandbox = config.Sandbox{Level: record.SandboxOff}
	} else if in.plan.IsContainer() {
		return fault.New(fault.Invalid, "cannot sandbox %s: Docker runs it outside the node", in.plan.Variant.Target).
			WithHint("to rely on the container instead, add --sandbox off")
	}
	return nil
}

// defineCommand asks for the inputs, and moves the flags that describe the program from in.save to in.command.
func (in *installation) defineCommand(ctx context.Context) error {
	c, s := &in.command, in.save
	if s.accounts != nil && s.accounts.key != "" {
		if s.accounts.key == keyInEnv {
			return cli.UsageError(in.cmd, errors.New("--personal-key requires the name of the package's variable"))
		}
		c.PersonalEnv, s.accounts.key = s.accounts.key, keyInEnv
	}
	in.removeCleared(c)
	external := variableNames(slices.Concat(c.EnvFiles, c.PassEnv, []string{c.PersonalEnv}))
	in.options.Supplied = slices.Concat(external, variableNames(c.Env), variableNames(s.env))
	in.options.Replaced = slices.Concat(external, variableNames(s.env))
	if err := in.complete(ctx); err != nil {
		return err
	}
	in.removeCleared(c) // an answer to a prompt can be empty too
	for _, v := range in.plan.Settings {
		if !slices.Contains(in.options.Supplied, v.Name) || in.overrides(v) && !slices.Contains(external, v.Name) {
			c.Env = setVariable(c.Env, v.Name+"="+v.Value)
		}
	}
	for _, variable := range s.env {
		c.Env = setVariable(c.Env, variable)
	}
	s.env = nil
	c.Command, c.Args = in.plan.Program[0], in.plan.Program[1:]
	in.spec.Transport, in.spec.Command = record.TransportStdio, s.alias
	return cmp.Or(in.validateCommand(), in.checkProgram())
}

func (in *installation) validateCommand() error {
	if err := in.command.Validate(); err != nil {
		return fault.New(fault.Invalid, "invalid command: %v", err)
	}
	return nil
}

// writeCommand merges the command into the target file, unless the nodes already define the runner.
func (in *installation) writeCommand() (undo func() error, err error) {
	file, name := in.targetFile(), in.spec.Command
	if in.command.Command == "" && len(in.command.Packages) == 0 {
		return func() error { return nil }, nil
	}
	former, err := config.AddCommand(file, name, in.command, cli.WritePrivate)
	if err == nil && in.commandFile != "" {
		in.app.Note("wrote the command %s to %s", name, file)
	}
	in.save.newCommand = true
	in.save.newRevision = !reflect.DeepEqual(former, &in.command)
	return func() error { return restoreCommand(file, name, former) }, err
}

// explain adds the next step if the nodes cannot run the command.
func (in *installation) explain(err error) error {
	switch e := fault.As(err); {
	case e.Details[record.DetailSandbox] != "" && in.spec.Package == "":
		return e.WithHint("to see what a node enforces, run mcpraft doctor there; to run the package unconfined, add --sandbox off")
	case in.commandFile != "" && e.Kind == fault.Unsupported && (e.Details[adminapi.DetailPackage] != "" || fault.ReasonOf(e) == fault.ReasonNoCommand):
		return fault.New(fault.Unsupported, "cannot save upstream %s yet: %s", in.save.alias, e.Message).
			WithStep(fault.StepConfigure).
			WithHint("install %s as upstreams.command_file on the nodes, then run this command again for version %s", in.commandFile, in.entry.Version)
	}
	return err
}

// removeCleared removes the variables for which an empty input was entered.
func (in *installation) removeCleared(c *config.Command) {
	cleared := in.plan.Cleared(in.entered)
	for _, variables := range []*[]string{&c.Env, &c.EnvFiles, &c.PassEnv} {
		*variables = slices.DeleteFunc(*variables, func(v string) bool { name, _, _ := strings.Cut(v, "="); return slices.Contains(cleared, name) })
	}
}
