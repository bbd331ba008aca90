package upstreams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
)

// runsPackage reports whether the nodes will install the server. A local cluster runs an npx or uvx line as it
// is, unless the command names a runner, prints a document, or needs a node to expand an argument.
func (s *upstreamSave) runsPackage(cmd *cobra.Command, spec *adminapi.UpstreamSpec) bool {
	converts := s.file == "" || firstChanged(cmd, "command", "print") != "" || s.needsExpansion()
	return spec.Package != "" || converts && spec.Transport == record.TransportStdio && serverentry.IsLaunch(s.program)
}

// convertProgram applies the line and the variables to s.launch and spec. It can be called again.
func (s *upstreamSave) convertProgram(cmd *cobra.Command, spec *adminapi.UpstreamSpec) error {
	if flags := slices.Concat(s.sandbox.given, s.sandbox.unset); len(flags) > 0 {
		return fault.New(fault.Invalid, "cannot use --%s for a package: only its runner has a sandbox", flags[0]).
			WithStep(fault.StepConfigure).
			WithHint("omit the flag; an operator can change the sandbox in upstreams.commands.%s", cmp.Or(spec.Command, "RUNNER"))
	}
	switch l := s.accounts; {
	case l == nil:
		cli.SetIf(&spec.PersonalEnv, "", spec.Credential == "")
	case l.key != keyInEnv:
		spec.PersonalEnv = l.key
	case spec.PersonalEnv == "":
		return cli.UsageError(cmd, errors.New("--personal-key requires the name of the package's variable"))
	}
	parsed, err := s.parse(cmd.Context(), spec)
	if err != nil {
		return err
	}
	switch {
	case len(s.program) > 0:
		s.launch = parsed
		cli.SetIf(&spec.Command, "", spec.Package == "" && !cmd.Flags().Changed("command")) // a fixed command is no runner
		s.launch.Describe(spec)
		spec.Origin = nil // the entry no longer describes it
	case s.launch == nil:
		s.launch = parsed
	default:
		s.launch.AddVariables(parsed)
	}
	env := make(map[string]string)
	maps.Copy(env, spec.Env)
	maps.DeleteFunc(env, func(name, _ string) bool { return s.replacesVariable(name) })
	maps.Copy(env, s.launch.Env)
	spec.Env = env
	return nil
}

// parse converts the line and the variables of the command, for the package that spec has so far.
func (s *upstreamSave) parse(ctx context.Context, spec *adminapi.UpstreamSpec) (*serverentry.Launch, error) {
	known, err := s.knownVariables(ctx, spec)
	if err != nil {
		return nil, err
	}
	line := adminapi.LineSpec{Words: s.program, Variables: s.env, Known: known, Current: spec.Package}
	parsed, err := parseLine(ctx, s.client, line)
	if err != nil && hasField(err, "variables[") {
		e := fault.As(err)
		return nil, fault.New(fault.Invalid, "cannot use --env: %s", e.Message).WithHint("%s", cmp.Or(e.Hint, "use --env NAME or --env NAME=VALUE"))
	}
	return parsed, err
}

// knownVariables returns the names of the variables that the package has besides those of the command.
func (s *upstreamSave) knownVariables(ctx context.Context, spec *adminapi.UpstreamSpec) (names []string, err error) {
	hasReference := func(text string) bool { return strings.Contains(text, "$") }
	if !slices.ContainsFunc(slices.Concat(s.program, s.env), hasReference) {
		return nil, nil
	}
	if spec.PersonalEnv != "" {
		names = append(names, spec.PersonalEnv)
	}
	if s.launch != nil && len(s.program) == 0 { // from a registry entry
		names = slices.AppendSeq(names, maps.Keys(s.launch.Secrets))
	}
	if s.client == nil {
		return names, nil
	}
	for _, credential := range []string{spec.Credential, spec.HeaderCredential} { // personal keys move them to the second
		stored, err := sealedVariables(ctx, s.client, credential)
		if err != nil && fault.Of(err) != fault.Forbidden {
			return nil, err
		}
		names = append(names, stored...)
	}
	return names, nil
}

// replacesVariable reports whether the command gives or removes a variable.
func (s *upstreamSave) replacesVariable(name string) bool {
	_, public := s.launch.Env[name]
	_, secret := s.launch.Secrets[name]
	return public || secret || slices.Contains(s.unsetEnv, name)
}

// variablesField returns the field of spec that names its variables. Personal keys take the credential.
func variablesField(spec *adminapi.UpstreamSpec) *string {
	if spec.PersonalEnv != "" {
		return &spec.HeaderCredential
	}
	return &spec.Credential
}

// sealedVariables returns the names of the variables in a credential. It is empty for an empty name.
func sealedVariables(ctx context.Context, c *adminapi.Client, credential string) ([]string, error) {
	if credential == "" {
		return nil, nil
	}
	stored, _, err := c.Credential(ctx, &adminapi.CredentialRequest{Name: credential})
	if fault.Of(err) == fault.NotFound {
		return nil, nil
	}
	return stored.Variables, err
}

// addVariables adds the variables that the command seals or removes to secrets.
func (s *upstreamSave) addVariables(old *adminapi.UpstreamSpec, secrets *adminapi.UpstreamSecrets) {
	secrets.Variables = s.launch.Secrets
	for _, name := range s.unsetEnv {
		if _, wasPublic := old.Env[name]; !wasPublic {
			secrets.RemoveVariables = append(secrets.RemoveVariables, name)
		}
	}
}

// printVariables returns the document for the secrets of a package, if it needs a new credential.
func (s *upstreamSave) printVariables(spec *adminapi.UpstreamSpec) ([]adminapi.Document, error) {
	p, _ := record.ParsePackage(spec.Package) // it has been parsed before
	if !p.IsExact() {
		return nil, fault.New(fault.Invalid, "cannot use --print without an exact version of %s", p.Unversioned()).
			WithHint("write the package as %s@VERSION, or for an upgrade add --to VERSION", p.Name)
	}
	if len(s.launch.Secrets) == 0 {
		return nil, nil
	}
	name, all := cmp.Or(*variablesField(spec), ownsecret.Variables.Name(s.alias)), maps.Clone(s.launch.Secrets)
	for _, kept := range slices.DeleteFunc(s.keptVariables, s.replacesVariable) {
		all[kept] = ""
	}
	*variablesField(spec) = name
	credential := adminapi.CredentialDocument{CredentialSpec: ownsecret.VariablesCredential(all).CredentialSpec}
	credential.ValueFile = s.alias + "." + fingerprint(p.Unversioned(), credential.Variables) + ".secret" // never the file of another package
	s.app.Note("write the values of these variables, one per line, to %s next to the document: %s", credential.ValueFile, strings.Join(credential.Variables, ", "))
	return []adminapi.Document{documentOf(record.KindCredential, name, credential)}, nil
}

// notePackage reports the version that a node has resolved, and the arguments that became variables.
func (s *upstreamSave) notePackage(ctx context.Context, c *adminapi.Client, old, spec *adminapi.UpstreamSpec) {
	if spec.Package == old.Package && s.launch.Package == "" {
		return
	}
	read := &adminapi.UpstreamRequest{Consistency: adminapi.Linearizable, Alias: s.alias}
	switch u, _, err := c.Upstream(ctx, read); {
	case err != nil: // the change has succeeded
	case old.Package == u.Package && len(s.program) > 0:
		s.app.Note("%s still runs %s; to change its version, run: mcpraft upstreams upgrade %[1]s", s.alias, u.Package)
	case old.Package == "" || old.Package == u.Package:
		s.app.Note("%s runs %s", s.alias, u.Package)
	default:
		s.app.Note("%s runs %s instead of %s", s.alias, u.Package, old.Package)
	}
	for _, name := range slices.Sorted(maps.Keys(s.launch.Secrets)) {
		if strings.HasPrefix(name, serverentry.ArgumentPrefix) && spec.Origin == nil {
			s.app.Note("sealed an argument that looks like a secret; to replace it, run: mcpraft upstreams set %s --env %s=VALUE", s.alias, name)
		}
	}
}

// upgradeVersion changes the version of a package that has no registry entry.
func (in *installation) upgradeVersion(ctx context.Context, c *adminapi.Client, to string) error {
	if flag := cmp.Or(in.given(in.cmd), firstChanged(in.cmd, "header")); flag != "" {
		return cli.UsageError(in.cmd, fmt.Errorf("--%s applies only to a server from a registry entry; use --to, or mcpraft upstreams set", flag))
	}
	s := in.save
	s.client = c
	p, _ := record.ParsePackage(in.old.Package) // it is stored
	p.Version = cmp.Or(to, "latest")
	if _, err := record.ParsePackage(p.String()); err != nil {
		return cli.UsageError(in.cmd, errors.New("invalid --to: must be a version such as 1.4.2, a range or a tag"))
	}
	if err := s.convertProgram(in.cmd, &in.spec); err != nil {
		return err
	}
	if in.spec.Package = p.String(); in.more.print {
		return s.print(in.cmd, in.spec)
	}
	done, err := s.put(ctx, c, in.old, in.spec, in.old.Revision)
	if err != nil {
		return err
	}
	return s.show(ctx, c, done, in.spec, in.more)
}

// packageFields describes the package of u, if it has one.
func packageFields(u adminapi.Upstream) (fields [][2]string) {
	if u.Package == "" {
		return nil
	}
	fields = [][2]string{{"runner", u.Command}, {"line", shell.Join(serverentry.ProgramOf(&u.UpstreamSpec)...)}, {"env", cmp.Or(cli.JoinPairs(u.Env), "-")}}
	if i := u.Installation; i != nil {
		fields = append(fields, [2]string{"lock file", fmt.Sprintf("%.12s", i.Lock) + cli.Prefixed(", for Python ", i.Python)}, [2]string{"previous package", cmp.Or(i.Previous, "-")})
		for _, n := range i.Nodes {
			fields = append(fields, [2]string{"on " + n.Node, cmp.Or(n.Problem, "installed")})
		}
	}
	return fields
}
