package upstreams

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
)

// review shows exactly what the upstream will reach or run, and asks for confirmation.
func (in *installation) review() error {
	if err := in.save.check(in.cmd, &in.spec); err != nil {
		return err
	}
	a, after := in.app, in.summary(&in.spec, &in.command, in.save.headers)
	for _, line := range in.before {
		if !slices.Contains(after, line) {
			a.Note("- %-10s %s", line[0], line[1])
		}
	}
	for _, line := range after {
		a.Note("%1s %-10s %s", cli.TextIf(in.before != nil && !slices.Contains(in.before, line), "+"), line[0], line[1])
	}
	in.noteInputs()
	for _, s := range in.plan.Settings {
		if in.options.DeferSecrets && s.Secret && s.Template != "" {
			a.Note("in its file, the value of %s must have the form: %s", s.Name, serverentry.Line(s.Template))
		}
	}
	for _, warning := range in.plan.Warnings {
		a.Note("warning: %s", warning)
	}
	if in.before != nil && (in.spec.Pin == record.PinChanges || in.spec.Pin == record.PinEverything) {
		a.Note("tools that change are unavailable until you approve them; afterward, run: mcpraft tools review %s", in.save.alias)
	}
	if in.more.print && in.commandFile == "" {
		return nil
	}
	action := "send the calls of " + in.save.alias + " to this URL"
	if in.plan.IsPackage() {
		action = "let the nodes download and run this package"
	}
	err := a.Confirm(action, in.save.alias, in.more.yes)
	if fault.Of(err) == fault.Invalid {
		return fault.As(err).WithHint("add --yes to confirm")
	}
	return err
}

func (in *installation) noteInputs() {
	var optional []string
	for _, input := range in.plan.Inputs {
		if _, given := in.options.Inputs[input.Name]; !given && !input.Withheld && !in.usesSecret(input.Name) && !slices.Contains(in.options.Supplied, input.Name) {
			optional = append(optional, input.Name)
		}
	}
	if len(optional) > 0 {
		in.app.Note("optional inputs, for --input: %s", strings.Join(optional, ", "))
	}
}

func (in *installation) usesSecret(input string) bool {
	return slices.ContainsFunc(in.plan.Settings, func(s serverentry.Setting) bool { return s.Secret && slices.Contains(s.Inputs, input) })
}

// summary describes a version of the upstream as labels and values.
func (in *installation) summary(spec *adminapi.UpstreamSpec, c *config.Command, headers []header) (lines [][2]string) {
	add := func(label, value string) {
		if value != "" {
			lines = append(lines, [2]string{label, value})
		}
	}
	shown := func(name, value string) string {
		return cmp.Or(cli.TextIf(in.isPublic(name, value), shell.Quote(value)), "(hidden)")
	}
	add("entry", describeOrigin(spec.Origin))
	add("url", spec.URL+cli.TextIf(spec.Transport == record.TransportSSE, " (sse)"))
	add("credential", spec.Credential+spec.SecretRef)
	add("headers", spec.HeaderCredential)
	for _, h := range headers {
		add("header", h.name+": "+shown(h.name, h.value))
	}
	add("command", shell.Join(serverentry.ProgramOf(spec)...))
	for _, name := range slices.Sorted(maps.Keys(spec.Env)) {
		add("env", name+"="+shell.Quote(spec.Env[name]))
	}
	if l := in.save.launch; l != nil {
		add("sealed", strings.Join(slices.Sorted(maps.Keys(l.Secrets)), ", "))
	}
	if len(c.Packages) > 0 {
		add("sandbox", describeSandbox(&c.Sandbox))
	}
	if c.Command == "" {
		return lines
	}
	add("command", shell.Join(programOf(c)...))
	for _, variable := range c.Env {
		name, value, _ := strings.Cut(variable, "=")
		add("env", name+"="+shown(name, value))
	}
	add("env", strings.Join(slices.Concat(c.EnvFiles, c.PassEnv), " "))
	add("sandbox", describeSandbox(&c.Sandbox))
	return lines
}

// isPublic reports whether a value comes from the plan and has no secret. Any other value can be a secret.
func (in *installation) isPublic(name, value string) bool {
	return slices.ContainsFunc(in.plan.Settings, func(s serverentry.Setting) bool { return s.Name == name && s.Value == value && !s.Secret })
}

func describeOrigin(o *record.UpstreamOrigin) string {
	return o.Name + "@" + o.Version + " from " + cmp.Or(o.Source, "a file")
}

func describeSandbox(s *config.Sandbox) string {
	if s.Level != record.SandboxStrict {
		return cmp.Or(s.Level, "the node's default")
	}
	network := cmp.Or(strings.TrimSpace(s.NetworkMode+" "+strings.Join(s.Network, " ")), "none")
	files := cli.Prefixed("; --read ", shell.Join(s.Read...)) + cli.Prefixed("; --write ", shell.Join(s.Write...))
	return s.Level + "; network " + network + cmp.Or(files, "; none of your files without --read or --write")
}
