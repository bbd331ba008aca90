package upstreams

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
)

// selectRunner completes a request for a package with its transport and its runner. It prefers the upstream's
// current runner, and then the first by name.
func selectRunner(ctx context.Context, c *operation.Call, r *adminapi.PutUpstreamRequest) error {
	if r.Package == "" {
		return nil
	}
	r.Transport = cmp.Or(r.Transport, record.TransportStdio)
	name, err := record.ParsePackage(r.Package)
	if err != nil {
		return err
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	old, err := operation.Optional(view.Upstream(0, r.Alias))
	if err != nil {
		return err
	}
	if name.Version == "" && old.Package != nil { // only a version, a tag or a range asks for an upgrade
		r.Package = serverentry.RetainedVersion(r.Package, old.Package.Source.Name)
	}
	var allowing []string
	for m, err := range view.Members() {
		if err != nil {
			return err
		}
		for _, runner := range m.Runners {
			if runner.Allows(name) && (r.Command == "" || r.Command == runner.Command) {
				allowing = append(allowing, runner.Command)
			}
		}
	}
	retained := old.Package != nil && cmp.Or(r.Command, old.Command) == old.Command
	switch {
	case retained && (slices.Contains(allowing, old.Command) || len(allowing) == 0 && old.Package.Source.Name == r.Package):
		r.Command = old.Command // a change of the nodes' configuration must not block other changes, such as disabling it
	case len(allowing) > 0:
		r.Command = slices.Min(allowing)
	case r.Command == "" || !r.Disabled:
		return fault.New(fault.Unsupported, "no runner allows %s%s", name.Unversioned(), strings.TrimSuffix(" under the name "+r.Command, " under the name ")).
			WithReason(fault.ReasonNoRunner).
			WithStep(fault.StepAddCommand).
			WithHint("an operator must add it to upstreams.commands.%s.packages in the nodes' configuration", cmp.Or(r.Command, "packages")).
			WithDetail(adminapi.DetailPackage, name.String())
	}
	return nil
}

// literalSecret finds a secret in a URL, a connection string or JSON, also in a text that refers to variables.
var literalSecret = regexp.MustCompile(`(?i)://[^/@\s:]*:(?:[^/@\s$]|\$[^{])+@|(?:^|[?&;\s{,])"?(?:password|pwd|api_?key|token|secret)(?:=|":\s*")[^$&;\s"]`)

// checkPackage rejects a package whose version is open although nothing resolves it, and one with secrets in
// fields that are stored and exported unsealed.
func checkPackage(u *record.Upstream, resolves bool) error {
	p := u.Package
	if p == nil {
		return nil
	}
	if name := p.Source.Parsed(); !resolves && name.Name != "" && !name.IsExact() {
		return fault.InvalidValue("package", "%s: must have an exact version in a document, and while the upstream is disabled", name).
			WithHint("write %s:%s@VERSION", name.Registry, name.Name)
	}
	const sealed = "store it in a credential of kind variables, as upstreams add --env NAME does, and write ${NAME}"
	literal := func(text string) bool { return !strings.Contains(text, "${") }
	for i, arg := range p.Args {
		pair := []any{"", arg}
		if i > 0 && literal(p.Args[i-1]) {
			pair[0] = p.Args[i-1]
		}
		if redact.Value(pair); literal(arg) && pair[1] != arg || literalSecret.MatchString(arg) {
			return fault.InvalidField(fmt.Sprintf("args[%d]", i), "must not contain a secret").WithHint(sealed)
		}
	}
	shown := redact.Metadata(p.Env)
	for _, name := range slices.Sorted(maps.Keys(p.Env)) {
		value := p.Env[name]
		field := fmt.Sprintf("env.%.128s", name)
		if !literal(value) && literalSecret.MatchString(value) {
			return fault.InvalidField(field, "must not contain a secret, because a value with a reference is not sealed").
				WithHint("write the whole value without references, or move the secret to a variable of its own and write ${NAME}")
		}
		if value != "" && literal(value) && shown[name] != value || literalSecret.MatchString(value) {
			return fault.InvalidField(field, "must not contain a secret").WithHint(sealed)
		}
	}
	return nil
}

// variableCredentials returns the credentials of kind variables that the package of u receives. It rejects a
// credential of the wrong kind, and a reference to a variable that the package would not receive.
func variableCredentials(view *fsm.View, u *record.Upstream) (list []record.Credential, err error) {
	if u.Package == nil {
		return nil, nil
	}
	known := []string{"HOME", u.Package.PersonalEnv}
	for _, id := range u.References() {
		c, err := view.Credential(0, id.Name)
		personal := u.Package.PersonalEnv != "" && id.Name == u.Credential
		switch {
		case err != nil:
			return nil, err
		case personal && c.Kind == record.CredentialKey:
		case !personal && c.Kind == record.CredentialVariables:
			list, known = append(list, c), append(known, c.Variables...)
		default:
			return nil, fault.InvalidField("credential", "%s has kind %s", c.Name, c.Kind).
				WithHint("a package takes variables in credential; with personal_env, it takes personal keys there, and variables in header_credential")
		}
	}
	for _, text := range slices.Concat(u.Package.Args, slices.Sorted(maps.Values(u.Package.Env))) {
		process.Expand(text, func(name string) string {
			if !slices.Contains(known, name) {
				err = fault.New(fault.Invalid, "invalid reference ${%.128s}: the upstream's credential has no such variable", name).
					AtField("args").
					WithHint("add it with --env %.128s, or write $${ for a literal ${", name)
			}
			return ""
		})
	}
	return list, err
}

// checkRunner denies a delegated administrator's change of a package, which runs arbitrary code, unless the caller
// administers its runner and the code cannot signal any node.
func checkRunner(d *objects.Delegate, runner string) error {
	if !d.Owns(runner) {
		return fault.New(fault.Forbidden, "permission denied: a package runs code, so you need %s on upstream/%s, its runner", adminapi.OpPutUpstream, runner).
			WithHint("to see how to get access, run: mcpraft auth can-i %s upstream/%s", adminapi.OpPutUpstream, runner)
	}
	for m, err := range d.View.Members() {
		if err != nil {
			return err
		}
		if r := m.Runner(runner); r != nil && !r.ScopesSignals {
			return fault.New(fault.Forbidden, "permission denied: only a full administrator can use the runner %s, because its packages could signal node %s", runner, m.Node).
				WithStep(fault.StepConfigure).
				WithHint("an operator must set upstreams.commands.%s.sandbox.require_signal_scoping on every node", runner)
		}
	}
	return nil
}

// installationOf returns the state of the package of u, or nil if it has no lock.
func installationOf(view *fsm.View, u *record.Upstream) (*adminapi.Installation, error) {
	lock := u.Lock()
	if lock == nil {
		return nil, nil //nolint:nilnil // the field is omitted
	}
	shown, need := &adminapi.Installation{Lock: lock.Digest, Python: lock.Python, Nodes: []adminapi.NodeInstallation{}}, u.Requirement()
	for _, other := range u.Locks {
		if other.Digest != lock.Digest {
			shown.Previous = other.Source.Name
		}
	}
	for m, err := range view.Members() {
		if err != nil {
			return nil, err
		}
		if s, ok := m.Sandbox(u.Command); ok {
			problem := m.InstallProblem(need.Installation)
			if s.Level == "" {
				problem = s.Detail
			}
			shown.Nodes = append(shown.Nodes, adminapi.NodeInstallation{Node: m.Node, Installed: problem == "", Problem: problem})
		}
	}
	return shown, nil
}
