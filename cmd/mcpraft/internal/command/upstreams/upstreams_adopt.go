package upstreams

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/workspace"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// Resolve returns the servers in a client's valid file as import would store them on this machine. It
// needs no cluster. Odd is set to the reason why import would skip a server.
func Resolve(a *cli.App, path string, text []byte) (resolved []workspace.Expansion, err error) {
	if text, err = savedfile.Text(text); err != nil {
		return nil, err
	}
	servers, _ := clientfile.Servers(text) // a valid file need not have a list of servers
	home, _ := a.Home()                    // on error, ${userHome} is reported as unset
	r := &importRun{app: a, from: workspace.Open(path, text, home, a.Getenv)}
	if r.disabledBy, err = r.from.Disable(servers); err != nil {
		return nil, err
	}
	for _, s := range servers {
		var i imported
		from := r.from
		from.Folder = cmp.Or(s.Project, from.Folder)
		x, _ := r.resolve(from, s, true, &i) // the reason includes the error
		x.Odd = i.Reason
		resolved = append(resolved, x)
	}
	return resolved, nil
}

// adoptTimeout limits the start of a server, which can include its installation.
const adoptTimeout = 3 * time.Minute

// Adopt adds a server from Resolve as an upstream, unless an identical upstream exists, and tests it once it
// has started. If that fails, Adopt removes what it added. The error is of kind Unauthenticated if the server
// asks for credentials that the entry lacks.
func Adopt(ctx context.Context, g *mcpconn.Gateway, a mcpconn.Adoption) (err error) {
	s, test := a.Server, a.Test
	r := &importRun{app: g.App, c: g.Admin, clusterURLs: g.Bases, exact: true, inClient: s.URL == "" && !a.Shared, sandbox: string(confine.Off)}
	if a.Sandbox {
		r.sandbox = string(confine.Shield)
	}
	if r.file, err = g.App.CommandFile(); err != nil {
		return err
	}
	if r.pointsToCluster(s.Entry) {
		return fault.New(fault.Invalid, "it points to mcpraft itself")
	}
	if a.Replaces != "" {
		return r.replace(ctx, a)
	}
	var i imported
	if _, err := r.name(ctx, r.from, s, &i); err != nil {
		return err
	}
	if alias, first := cmp.Or(i.Existing, i.Alias), aliasOf(s.Name); alias != first && first != "" {
		g.App.Note("the name %s is taken, so the upstream is %s; rules for %[1]s do not apply to it", first, alias)
	}
	if i.Existing != "" {
		return r.testOnceListed(ctx, i.Existing, test)
	}
	if err := r.add(ctx, r.from, s, &i); err != nil {
		return err
	}
	if i.Alias == "" {
		return fault.New(fault.Invalid, "%s", i.Reason)
	}
	if err = r.testOnceListed(ctx, i.Alias, test); err != nil {
		if err := r.remove(context.WithoutCancel(ctx), i.Alias); err != nil && ctx.Err() == nil {
			g.App.Note("cannot remove upstream %s: %s", i.Alias, err)
		}
	}
	return err
}

// needsCredentials reports whether u, whose test failed with err, requires credentials and has none.
func needsCredentials(u *adminapi.Upstream, err error) bool {
	causes := []string{callcause.Of(err)}
	if u.Catalogue != nil {
		causes = append(causes, callcause.Join(u.Catalogue.Cause, u.Catalogue.Subcause))
	}
	return slices.Contains(causes, callcause.LoginMissing) || slices.Contains(causes, callcause.CredentialMissing)
}

// testOnceListed calls test even if the listing failed, because that failure can be an old one.
func (r *importRun) testOnceListed(ctx context.Context, alias string, test func(string) error) error {
	if r.inClient { // the cluster does not list it
		return test(alias)
	}
	u, _, err := awaitListing(ctx, r.app, r.c, alias, 0, adoptTimeout)
	if err != nil {
		return err
	}
	if err = test(alias); err == nil {
		return nil
	}
	reason, _ := u.Down()
	if needsCredentials(&u, err) {
		return fault.New(fault.Unauthenticated, "%v", err)
	}
	return fault.New(fault.Unreachable, "%s", cli.FirstNonEmpty(reason, err.Error()))
}

// remove removes an upstream with its command and credential.
func (r *importRun) remove(ctx context.Context, alias string) error {
	u, _, err := r.c.Upstream(ctx, &adminapi.UpstreamRequest{Alias: alias})
	if err != nil {
		return err
	}
	request := &adminapi.RemoveUpstreamRequest{WriteOptions: cli.IdempotentWrite(), Alias: alias, Credentials: true}
	if _, _, err := r.c.RemoveUpstream(ctx, request); err != nil {
		return err
	}
	dropUnusedProgram(ctx, r.app, r.c, u, adminapi.UpstreamSpec{})
	return nil
}

// urlDigestKey is the metadata key with which Adopt distinguishes URLs whose secrets the API masks.
const urlDigestKey = "url_sha256"

func urlDigest(url string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(url))) }

// identical reports whether u, which is the same server as s, also has the same headers, variables and
// directory. Entries that differ in them can belong to different accounts.
func (r *importRun) identical(ctx context.Context, u adminapi.Upstream, from workspace.Workspace, s clientfile.Named) bool {
	if r.inClient {
		return true // each client runs its own definition
	}
	if l := r.launchOf(s); l != nil && u.Package != "" {
		if !maps.Equal(l.Env, u.Env) {
			return false
		}
		if len(l.Secrets) == 0 {
			return u.Credential == ""
		}
		return r.yes && ownsecret.Variables.Is(u.Alias, u.Credential) && isSealedAs(ctx, r.c, u.Credential, ownsecret.VariablesCredential(l.Secrets))
	}
	if s.URL == "" {
		commands, _ := config.ReadCommands(r.file) // on error, no command is found
		have, found := commands[u.Command]
		want, err := r.commandOf(from, s)
		return found && err == nil && slices.Equal(have.Env, want.Env) && (r.sandbox == "" || cmp.Or(have.Sandbox.Level, string(confine.Shield)) == r.sandbox) && (s.Dir == "" || have.Dir == want.Dir)
	}
	spec, headers := upstreamOf(u.Alias, s)
	switch {
	case spec.Transport != u.Transport, spec.HostHeader != u.HostHeader, u.URL != s.URL && u.Metadata[urlDigestKey] != urlDigest(s.URL):
		return false
	case u.HeaderCredential != "": // a move creates none
		return false
	case len(headers) == 0:
		return u.Credential+u.SecretRef == ""
	}
	// The comparison sends the values to the cluster, which needs the user's consent unless it is local.
	canCompare := r.yes || r.file != ""
	return canCompare && ownsecret.Headers.Is(u.Alias, u.Credential) && isSealedAs(ctx, r.c, u.Credential, headerCredential(headers))
}

// isSealedAs reports whether a credential equals want. Secrets cannot be read back, but a dry run compares them
// for a caller who is allowed to write them.
func isSealedAs(ctx context.Context, c *adminapi.Client, credential string, want adminapi.NewCredential) bool {
	plan, _, err := c.Apply(ctx, &adminapi.ApplyRequest{
		DryRun: true, Adopt: true, Owner: "upstreams-set", // an owner without objects, which causes no other warning
		Documents: []adminapi.Document{newDocument(record.KindCredential, credential, want.CredentialSpec, want.Secret)},
	})
	// A warning means that the secret was not compared.
	return err == nil && len(plan.Warnings) == 0 && len(plan.Changes) == 1 && plan.Changes[0].Action == adminapi.PlanAdopt
}

// serverNameKey is the metadata key with the name of a server that runs in its clients, if the alias differs.
const serverNameKey = "server_name"

// clientSpec returns the upstream for a server that runs in its clients.
func clientSpec(alias, name string) adminapi.UpstreamSpec {
	spec := adminapi.UpstreamSpec{Transport: record.TransportClient}
	if name != alias {
		spec.Metadata = map[string]string{serverNameKey: name}
	}
	return spec
}

// commandOf is like the function commandOf, with the sandbox level that setup has chosen.
func (r *importRun) commandOf(from workspace.Workspace, s clientfile.Named) (config.Command, error) {
	c, err := commandOf(from, s)
	c.Sandbox.Level = r.sandbox
	return c, err
}
