package upstreams

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/clientfile"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/cmd/cli"
	"github.com/mcpraft/mcpraft/internal/cmd/mcpconn"
	"github.com/mcpraft/mcpraft/internal/confine"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// replace changes where the stdio server of an existing upstream runs. If the test fails, it changes the
// upstream back.
func (r *importRun) replace(ctx context.Context, a mcpconn.Adoption) error {
	alias := a.Replaces
	old, _, err := r.c.Upstream(ctx, &adminapi.UpstreamRequest{Alias: alias})
	if err != nil {
		return err
	}
	commands, err := config.ReadCommands(r.file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // the node may never have run a server
		return err
	}
	program, hadProgram := commands[old.Command]
	if change := laterChange(old, program, a.Written, r.inClient); change != "" && !a.Discard {
		return fault.New(fault.Precondition, "%s", change)
	}

	spec := old.UpstreamSpec
	if r.inClient || old.Transport != record.TransportStdio || a.Discard {
		spec = adminapi.UpstreamSpec{Transport: record.TransportStdio, Command: alias, RequireSandbox: string(confine.Off)}
		if r.inClient {
			spec = clientSpec(alias, a.Server.Name)
		}
		if spec.Metadata == nil {
			spec.Metadata = old.Metadata
		} else {
			maps.Copy(spec.Metadata, old.Metadata)
		}
		spec.RequestTimeout, spec.Disabled, spec.Pin, spec.Cache = old.RequestTimeout, old.Disabled, "report", []adminapi.CacheRule{}
	}
	if !r.inClient {
		command, err := r.commandOf(r.from, a.Server)
		if err == nil {
			_, err = config.AddCommand(r.file, spec.Command, command, cli.WritePrivate)
		}
		if err != nil {
			return err
		}
	}
	revision, err := r.put(ctx, alias, spec, old.Revision)
	if err == nil && !old.Disabled {
		if !r.inClient {
			_, _, _ = awaitListing(ctx, r.app, r.c, alias, revision, adoptTimeout) // the test reports a failure
		}
		err = a.Test(alias)
	}
	ctx = context.WithoutCancel(ctx)
	if err == nil {
		removeUnusedResources(ctx, r.app, r.c, old, spec)
		return nil
	}
	var undone error
	if hadProgram {
		_, undone = config.AddCommand(r.file, old.Command, program, cli.WritePrivate)
	}
	if revision != 0 {
		_, err := r.put(ctx, alias, old.UpstreamSpec, revision)
		undone = errors.Join(undone, err)
	}
	if undone != nil {
		r.app.Note("cannot change upstream %s back: %s", alias, undone)
	} else if !hadProgram {
		removeUnusedResources(ctx, r.app, r.c, adminapi.Upstream{Alias: alias, UpstreamSpec: spec}, old.UpstreamSpec)
	}
	return err
}

func (r *importRun) put(ctx context.Context, alias string, spec adminapi.UpstreamSpec, ifRevision uint64) (revision uint64, err error) {
	request := &adminapi.PutUpstreamRequest{WriteOptions: cli.IdempotentWrite(), Alias: alias, UpstreamSpec: spec}
	request.IfMatch, request.NewRevision = ifRevision, true
	receipt, _, err := putUpstream(ctx, r.c, request, true)
	return receipt.Revision, err
}

// laterChange describes a change to u that the client's original entry lacks, or returns "". program is the
// command of u. Settings that only made a shared process behave like the client's own do not count.
func laterChange(u adminapi.Upstream, program config.Command, original clientfile.Entry, toClient bool) string {
	switch {
	case u.Transport == record.TransportClient:
		return ""
	case u.Transport != record.TransportStdio:
		return "its upstream now has a URL"
	case !sameProgram(program, original) || u.Origin != nil:
		return "its command or variables were changed after the move"
	case program.Sandbox.Level == string(confine.Strict) || program.MemoryLimit != 0 || u.RequireSandbox != "":
		return "it has a strict or required sandbox, or a memory limit"
	case !toClient:
		return ""
	case u.Pin == record.PinChanges || u.Pin == record.PinEverything || u.WithholdIncompatible:
		return "it pins or withholds tools, which needs a process of the node"
	case len(u.Cache) > 0 || u.Credential != "":
		return "it has cache rules or a credential, which need a process of the node"
	}
	return ""
}

// sameProgram reports whether c is the program of the entry e. It cannot compare values with variables.
func sameProgram(c config.Command, e clientfile.Entry) bool {
	same := func(stored, written string) bool { return stored == written || strings.ContainsAny(written, "${~%") }
	for _, variable := range c.Env {
		name, value, _ := strings.Cut(variable, "=")
		if written, ok := e.Env[name]; ok && !same(value, written) || !ok && e.EnvFile == "" {
			return false
		}
	}
	return same(c.Command, e.Command) && slices.EqualFunc(c.Args, e.Args, same) && len(c.EnvFiles)+len(c.PassEnv) == 0
}
