package upstreams

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/workspace"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
)

func wordsOf(s clientfile.Named) []string { return append([]string{s.Command}, s.Args...) }

func lineOf(s clientfile.Named) adminapi.LineSpec {
	return adminapi.LineSpec{Words: wordsOf(s), Variables: environmentOf(s)}
}

// withPrivateHome returns s with ${HOME} for each spelling of the home in its arguments and variables.
func withPrivateHome(s clientfile.Named) clientfile.Named {
	s.Args = cli.Map(s.Args, serverentry.WithPrivateHome)
	s.Env = maps.Clone(s.Env)
	for name, value := range s.Env {
		s.Env[name] = serverentry.WithPrivateHome(value)
	}
	return s
}

// purposeOf decides whether a stdio server for the nodes becomes a package, or needs lines in their configuration.
func purposeOf(from workspace.Workspace, s clientfile.Named) workspace.Purpose {
	from.Purpose = workspace.ForPackage
	line := lineOf(from.Expand(s).Named)
	if !serverentry.IsLaunch(line.Words) {
		return workspace.ForOutput
	}
	_, err := serverentry.ParseLine(line)
	if fault.StepOf(err) == fault.StepAddCommand {
		return workspace.ForOutput
	}
	return workspace.ForPackage
}

// launchOf returns the package of a server, or nil unless the nodes will install it.
func (r *importRun) launchOf(s clientfile.Named) *serverentry.Launch {
	if s.URL != "" || r.file != "" {
		return nil
	}
	l, _ := serverentry.ParseLine(lineOf(s)) // importPackage reports the error
	return l
}

// sameArguments compares the arguments of a file with those of an upstream, whose sealed arguments are unknown.
func sameArguments(given, stored []string) bool {
	return slices.EqualFunc(given, stored, func(a, b string) bool { return a == b || strings.Contains(b, "${"+serverentry.ArgumentPrefix) })
}

// importPackage adds a server as a package. Its values reach a node only after the user has agreed to seal them, so
// the steps before that run the node's parser here.
func (r *importRun) importPackage(ctx context.Context, s clientfile.Named, files []string, i *imported) error {
	l, err := serverentry.ParseLine(lineOf(s))
	if err != nil {
		return r.skipPackage(i, err)
	}
	if s.Dir != "" {
		i.note("its cwd is not used, because a package runs in its private home")
	}
	i.Target = l.Package
	names := strings.Join(slices.Sorted(maps.Keys(l.Secrets)), ", ")
	if err := r.previewPackage(ctx, i.Alias, l.Package); err != nil {
		return r.skipPackage(i, err)
	}
	switch {
	case names != "" && !r.confirmSeal(s.Name, "has the variables "+names, files):
		i.skip("it has the variables %s, and sealing them in the cluster was not confirmed", names)
		i.note("use --yes to confirm")
		return nil
	case r.dryRun:
		i.Result = "would be added"
		i.reportFilter(s.Tools)
		return nil
	}
	return r.addFiltered(ctx, s, i, func() error {
		l, err := parseLine(ctx, r.c, lineOf(s))
		if err != nil {
			return r.skipPackage(i, err)
		}
		spec := adminapi.UpstreamSpec{Env: l.Env}
		save := &upstreamSave{app: r.app, alias: i.Alias, launch: l}
		l.Describe(&spec)
		if _, err := save.put(ctx, r.c, adminapi.Upstream{}, spec, 0); err != nil {
			return r.skipPackage(i, err)
		}
		i.Result = "added"
		if names != "" {
			i.Credential = ownsecret.Variables.Name(i.Alias)
			i.Reason = "sealed the value of " + names + " as credential " + i.Credential
		}
		return nil
	})
}

// previewPackage returns the error with which the node would reject a package, before the user is asked about its secrets.
func (r *importRun) previewPackage(ctx context.Context, alias, name string) error {
	preview, _, err := r.c.PreviewChange(ctx, &adminapi.PutUpstreamRequest{Alias: alias, Package: name})
	if err == nil {
		err = preview.Err()
	}
	if fault.Of(err) == fault.Forbidden { // a dry run needs no permission to write
		return nil
	}
	return err
}

func (r *importRun) skipPackage(i *imported, err error) error {
	if hint := r.app.PackageHint(fault.As(err)); hint != "" {
		i.note(hint)
	}
	return skipIfRejected(i, err)
}
