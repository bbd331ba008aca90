package upstreams

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
)

// launchOf returns the package of a server, or nil unless the nodes will install it.
func (r *importRun) launchOf(s clientfile.Named) *serverentry.Launch {
	if s.URL != "" || r.file != "" {
		return nil
	}
	l, _ := serverentry.ParseLaunch(append([]string{s.Command}, s.Args...)) // any other program needs a command
	return l
}

// sameArguments compares the arguments of a file with those of an upstream, whose sealed arguments are unknown.
func sameArguments(given, stored []string) bool {
	return slices.EqualFunc(given, stored, func(a, b string) bool { return a == b || strings.Contains(b, "${"+serverentry.ArgumentPrefix) })
}

// importPackage adds a server as a package. written has its arguments before their expansion, which can insert secrets.
func (r *importRun) importPackage(ctx context.Context, s clientfile.Named, written, files []string, i *imported) error {
	l, err := serverentry.ParseLaunch(append([]string{s.Command}, s.Args...))
	if err == nil {
		err = l.SetVariables(environmentOf(s))
	}
	if err != nil {
		return r.skipPackage(i, err)
	}
	for n, arg := range s.Args[len(s.Args)-len(l.Args):] {
		if !slices.Contains(written, arg) {
			l.SealArgument(n)
		}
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
		spec, save := adminapi.UpstreamSpec{Env: l.Env}, &upstreamSave{app: r.app, alias: i.Alias, launch: l}
		l.Describe(&spec)
		if _, err := save.put(ctx, r.c, adminapi.Upstream{}, spec, 0); err != nil {
			return r.skipPackage(i, err)
		}
		if i.Result = "added"; names != "" {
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
