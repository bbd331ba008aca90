package upstreams

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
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
	if !a.Discard {
		change := laterChange(old, program, a, r.inClient)
		if change == "" && r.inClient && old.Transport != record.TransportClient {
			if change, err = r.needForListing(ctx, alias); err != nil {
				return err
			}
		}
		if change != "" {
			return fault.New(fault.Precondition, "%s", change)
		}
	}
	if err := r.saveProgram(old, program, a.Server); err != nil {
		return err
	}

	spec := old.UpstreamSpec
	if r.inClient || old.Transport != record.TransportStdio || a.Discard {
		spec = adminapi.UpstreamSpec{Transport: record.TransportStdio, Command: alias, SessionMode: record.ModeShared, RequireSandbox: string(confine.Off)}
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
		dropUnusedProgram(ctx, r.app, r.c, old, spec)
		r.dropHeaders(ctx, &old, &spec)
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
		dropUnusedProgram(ctx, r.app, r.c, adminapi.Upstream{Alias: alias, UpstreamSpec: spec}, old.UpstreamSpec)
	}
	return err
}

// dropHeaders removes the headers that an import has sealed for old, unless now uses them. They must outlast
// the replacement until its test has passed.
func (r *importRun) dropHeaders(ctx context.Context, old *adminapi.Upstream, now *adminapi.UpstreamSpec) {
	name := old.Credential
	if name == now.Credential || !ownsecret.Headers.Is(old.Alias, name) || isDeclared(ctx, r.c, record.KindCredential, name) {
		return
	}
	_, _, err := r.c.RemoveCredential(ctx, &adminapi.RemoveCredentialRequest{WriteOptions: cli.IdempotentWrite(), Name: name})
	if err != nil {
		r.app.Note("cannot remove credential %s: %s", name, fault.As(err).Message)
	}
}

func (r *importRun) put(ctx context.Context, alias string, spec adminapi.UpstreamSpec, ifRevision uint64) (revision uint64, err error) {
	request := &adminapi.PutUpstreamRequest{WriteOptions: cli.IdempotentWrite(), Alias: alias, UpstreamSpec: spec}
	request.IfMatch, request.NewRevision = ifRevision, true
	receipt, _, err := putUpstream(ctx, r.c, request, true)
	return receipt.Revision, err
}

// saveProgram copies the program of u to a file of its own, unless s has the same values. A secret that the
// user has rotated can exist nowhere else.
func (r *importRun) saveProgram(u adminapi.Upstream, program config.Command, s clientfile.Named) error {
	now, _ := commandOf(r.from, s) // on error, the programs differ
	if program.Command == "" || program.Command == now.Command && slices.Equal(program.Args, now.Args) && slices.Equal(program.Env, now.Env) {
		return nil
	}
	path := filepath.Join(filepath.Dir(r.file), fmt.Sprintf("replaced-%s-%d.yaml", u.Alias, u.Revision))
	_, err := config.AddCommand(path, u.Command, program, cli.WritePrivate)
	if err == nil {
		r.app.Note("saved the previous command and variables of %s in %s", u.Alias, path)
	}
	return err
}

// needForListing describes why an upstream must stay in the catalog, or returns "".
func (r *importRun) needForListing(ctx context.Context, alias string) (string, error) {
	for request := (&adminapi.DefinitionsRequest{Alias: alias, Limit: adminapi.MaxListLimit}); ; {
		page, _, err := r.c.Definitions(ctx, request)
		if err != nil && fault.Of(err) != fault.NotFound { // NotFound: it has never been listed
			return "", err
		}
		if slices.ContainsFunc(page.Items, func(d adminapi.Definition) bool { return d.State == "rejected" }) {
			return "it has rejected definitions, which need a process of the node", nil
		}
		if request.After = page.Next; page.Next == "" {
			break
		}
	}
	selects := func(item adminapi.VirtualItem) bool {
		of, err := record.ParsePattern(item.Of)
		return err != nil || of.MatchServer(alias)
	}
	for request := (&adminapi.VirtualsRequest{Limit: adminapi.MaxListLimit}); ; {
		page, _, err := r.c.Virtuals(ctx, request)
		for _, v := range page.Items {
			if slices.ContainsFunc(v.Items, selects) {
				return "the virtual server " + v.Name + " uses it, which needs a process of the node", nil
			}
		}
		if request.After = page.Next; err != nil || page.Next == "" {
			return "", err
		}
	}
}

// laterChange describes a change to u that the client's original entry lacks, or returns "". program is the
// command of u. Settings that only made a shared process behave like the client's own do not count.
func laterChange(u adminapi.Upstream, program config.Command, a mcpconn.Adoption, toClient bool) string {
	switch {
	case u.Transport == record.TransportClient:
		return ""
	case u.Transport != record.TransportStdio:
		return "its upstream now has a URL"
	case !sameProgram(program, a.Written, a.Server.Entry) || u.Origin != nil:
		return "its command or variables were changed after the move"
	case program.Sandbox.Level == string(confine.Strict) || program.MemoryLimit != 0 || u.RequireSandbox != "":
		return "it has a strict or required sandbox, or a memory limit"
	case !toClient:
		return ""
	case u.Pin == record.PinChanges || u.Pin == record.PinEverything || u.WithholdIncompatible:
		return "it pins or withholds tools, which needs a process of the node"
	case len(u.Overrides) > 0:
		return "it has tool overrides, which need a process of the node"
	case len(u.Cache) > 0 || u.Credential != "":
		return "it has cache rules or a credential, which need a process of the node"
	}
	return ""
}

// sameProgram reports whether c is the program of an entry. It does not compare a value with a variable, which
// may have changed since the move.
func sameProgram(c config.Command, written, expanded clientfile.Entry) bool {
	stored, was, is := programValues(c.Command, c.Args, nil), programValues(written.Command, written.Args, written.Env), programValues(expanded.Command, expanded.Args, expanded.Env)
	for _, variable := range c.Env {
		name, value, _ := strings.Cut(variable, "=")
		stored["$"+name] = value
	}
	for key, value := range stored {
		original, listed := was[key]
		variable := listed && (original != is[key] || strings.Contains(original, "${")) || !listed && key[0] == '$' && written.EnvFile != ""
		if !variable && (!listed || value != original) {
			return false
		}
	}
	return len(c.Args) == len(written.Args) && len(c.EnvFiles)+len(c.PassEnv) == 0
}

// programValues returns the words of a command line by position, and its variables by $NAME.
func programValues(command string, args []string, env map[string]string) map[string]string {
	values := map[string]string{"command": command}
	for i, arg := range args {
		values[strconv.Itoa(i)] = arg
	}
	for name, value := range env {
		values["$"+name] = value
	}
	return values
}
