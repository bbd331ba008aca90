package upstreams

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
)

// choose selects the variant, and makes a first plan with the inputs of previous and of the flags.
func (in *installation) choose(previous *record.UpstreamOrigin) (err error) {
	if in.options.Variant = in.variant; !in.cmd.Flags().Changed("variant") {
		if in.options.Variant, err = in.entry.Choose(previous.Variant); err != nil {
			return err
		}
	}
	in.options.Inputs, in.entered = make(map[string]string), make(map[string]string)
	if err := in.replan(); err != nil { // lists the inputs
		return err
	}
	for i, pair := range slices.Concat(in.inputs, in.inputFiles) {
		if err := in.readInput(pair, i >= len(in.inputs)); err != nil {
			return err
		}
	}
	in.options.Reuse(previous)
	return in.replan()
}

func (in *installation) readInput(pair string, fromFile bool) (err error) {
	name, value, ok := strings.Cut(pair, "=")
	if !ok { // pair can be a secret
		return cli.UsageError(in.cmd, fmt.Errorf("invalid input: must have the form --input NAME=VALUE or --input-file NAME=FILE"))
	}
	names := inputNames(in.plan.Inputs)
	at := slices.Index(names, name)
	if at < 0 {
		return fault.New(fault.Invalid, "variant %d of %s has no input %.80q", in.options.Variant, in.entry.Name, name).
			WithHint("its inputs: %s", cmp.Or(strings.Join(names, ", "), "none"))
	}
	if fromFile {
		in.options.Sensitive = append(in.options.Sensitive, name)
		if value, err = in.app.ReadValue(value, maxVariables); err != nil {
			return fault.New(fault.Invalid, "cannot read --input-file %s: %v", name, err)
		}
	}
	if earlier, twice := in.entered[name]; twice && !in.plan.Inputs[at].Repeated {
		return cli.UsageError(in.cmd, fmt.Errorf("input %s is specified twice", name))
	} else if twice {
		value = earlier + "\n" + value
	}
	in.entered[name] = value
	return nil
}

func inputNames(inputs []serverentry.Input) []string {
	return cli.Map(inputs, func(i serverentry.Input) string { return i.Name })
}

func (in *installation) replan() (err error) {
	maps.Copy(in.options.Inputs, in.entered)
	if in.plan, err = in.entry.Plan(in.options); err == nil {
		in.plan.Origin.Source = in.source
	}
	return err
}

// complete makes the final plan.
func (in *installation) complete(ctx context.Context) error {
	if err := in.askMissing(ctx); err != nil {
		return err
	}
	in.spec.Origin = &in.plan.Origin
	return in.plan.Account(in.entered)
}

// hiddenInputs returns the earlier inputs in use whose values responses hide. An older release stored
// secrets among them, and the new entry is not trusted to identify those secrets.
func (in *installation) hiddenInputs() (names []string) {
	for name, shown := range redact.Inputs(in.old.Origin.Inputs, in.old.URL) {
		if _, entered := in.entered[name]; !entered && shown == redact.HiddenValue && in.options.Inputs[name] != "" {
			names = append(names, name)
		}
	}
	return names
}

// withhold stops using the earlier values of inputs.
func (in *installation) withhold(names ...string) {
	for _, name := range names {
		delete(in.options.Inputs, name)
		in.options.Withheld = append(in.options.Withheld, name)
	}
	in.options.Unverified = slices.DeleteFunc(in.options.Unverified, func(name string) bool { return slices.Contains(names, name) })
}

// askMissing prompts for the required inputs that have no value. Without a terminal, it lists them.
func (in *installation) askMissing(ctx context.Context) error {
	if err := in.replan(); err != nil {
		return err
	}
	if len(in.plan.Missing()) > 0 && cli.IsTerminal(in.app.Stdin) {
		if err := in.prompt(ctx); err != nil {
			return err
		}
	}
	if missing := in.plan.Missing(); len(missing) > 0 {
		return fault.New(fault.Invalid, "%s@%s requires inputs: %s", in.entry.Name, in.entry.Version, strings.Join(cli.Map(missing, describeInput), "; ")).
			WithHint("pass --input NAME=VALUE, or for a secret --input-file NAME=FILE")
	}
	return nil
}

func (in *installation) prompt(ctx context.Context) (err error) {
	in.app.Note("%s@%s requires inputs for %s", in.entry.Name, in.entry.Version, in.plan.Variant.Target)
	for _, input := range in.plan.Missing() {
		if input.Secret {
			in.entered[input.Name], err = in.app.PromptSecret(ctx, describeInput(input))
		} else {
			fmt.Fprintf(in.app.Stderr, "%s: ", cli.Escape(describeInput(input)))
			in.entered[input.Name], err = in.app.ReadLine(ctx)
		}
		if err != nil {
			return cmp.Or[error](ctx.Err(), fault.New(fault.Invalid, "cannot read input %s: %v", serverentry.Line(input.Name), err))
		}
	}
	return in.replan()
}

func describeInput(i serverentry.Input) string {
	details := []string{i.Description, serverentry.Line(strings.Join(i.Choices, " or ")), cli.TextIf(i.Secret, "secret"), cli.TextIf(i.Withheld, "its earlier value is not available")}
	if details = slices.DeleteFunc(details, func(s string) bool { return s == "" }); len(details) == 0 {
		return serverentry.Line(i.Name)
	}
	return serverentry.Line(i.Name) + " (" + strings.Join(details, ", ") + ")"
}

// overrides reports whether a setting of the plan replaces the value that the upstream has. A default or
// an earlier input does not, because an administrator may have changed the value since.
func (in *installation) overrides(s serverentry.Setting) bool {
	return s.Fixed || slices.ContainsFunc(s.Inputs, func(name string) bool { return in.entered[name] != "" })
}
