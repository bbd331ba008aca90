package setup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/clientfile"
	"github.com/mcpraft/mcpraft/internal/cmd/cli"
	"github.com/mcpraft/mcpraft/internal/cmd/mcpconn"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// moveAll updates the entries of earlier runs, moves the new servers and prints the report.
func (r *run) moveAll(ctx context.Context, moves []*move) error {
	g, err := r.node.gateway()
	if err != nil {
		return err
	}
	defer g.Admin.Close()
	if err := r.node.awaitReady(ctx, g.Admin); err != nil {
		return err
	}
	for _, c := range r.journal.Changes {
		if !r.selects(c.Client) || c.Written == "" {
			continue
		}
		if err := r.refresh(ctx, g.Admin, c); err != nil {
			r.report.find(c.Client, c.Name).fail(err)
		}
	}
	for _, m := range moves {
		r.app.Note("testing %s from %s", m.server.Name, m.client.Title)
		switch err := r.move(ctx, g, m); {
		case ctx.Err() != nil:
			return ctx.Err()
		case fault.Of(err) == fault.Unauthenticated && len(m.server.Headers) == 0:
			m.outcome.leave(reasonSignIn)
		case err != nil:
			m.outcome.fail(err)
		}
	}
	if err := cmp.Or(ctx.Err(), r.journal.save()); err != nil {
		return err
	}
	r.report.URL = g.Bases[0]
	lines := []string{"The node is running at " + r.report.URL + "."}
	if len(r.journal.Changes) == 0 {
		lines = append(lines, "Add a server with mcpraft upstreams add, and a client with mcpraft connect.")
	}
	if slices.ContainsFunc(moves, func(m *move) bool { return m.server.URL == "" && m.outcome.Upstream != "" }) {
		lines = append(lines, "Moved servers do not inherit your shell's environment. To add a variable, run: mcpraft upstreams set NAME --env KEY")
	}
	if r.report.Expires != 0 {
		lines = append(lines, "To renew the clients' tokens, run mcpraft setup again before "+r.report.Expires.Time().Format(time.DateOnly)+".")
	}
	return r.show(append(lines, "To reverse the setup, run: mcpraft setup --undo")...)
}

// move tests a server through the node, and then replaces its entry.
func (r *run) move(ctx context.Context, g *mcpconn.Gateway, m *move) error {
	c := &change{Client: m.client.Name, File: m.file, Name: m.server.Name, Original: string(m.original)}
	token, err := r.token(ctx, g.Admin, m.client)
	if err != nil {
		return err
	}
	var tools int
	err = r.steps.Adopt(ctx, g, m.server, func(alias string) (err error) {
		c.Upstream = alias
		tools, err = r.steps.Probe(ctx, g, m.client, alias, r.node.entry(m.client, alias, token))
		return err
	})
	if err != nil {
		return err
	}
	former := cmp.Or(r.journal.find(c.File, c.Name), c).Upstream
	if former == c.Upstream && !strings.HasSuffix(c.Name, "2") {
		former = strings.TrimSuffix(former, "-2") // the name was taken, for example before an undo
	}
	if m.merge {
		err = r.mergeEntry(c, r.node.entry(m.client, "", token))
	} else {
		err = r.journal.replace(c, new(r.node.entry(m.client, c.Upstream, token)))
	}
	if err != nil {
		return err
	}
	if former != "" && !slices.ContainsFunc(r.journal.Changes, func(c *change) bool { return c.Upstream == former }) {
		r.app.Note("upstream %s has another definition of %s, and no moved entry uses it; to remove it, run: mcpraft upstreams rm %[1]s", former, c.Name)
	}
	m.outcome.Result, m.outcome.Upstream, m.outcome.Detail = "moved", c.Upstream, cli.Plural(tools, "tool")
	r.edited(ctx, c)
	return nil
}

// mergeEntry adds the entry for all servers if it is missing, and only then removes the entry of c.
func (r *run) mergeEntry(c *change, all clientfile.Entry) error {
	file, err := openFile(c.client(), c.File)
	if err != nil {
		return err
	}
	if added := (&change{Client: c.Client, File: c.File, Name: mergedEntry}); added.matches(file.Text, "") {
		if err := r.journal.replace(added, &all); err != nil {
			return err
		}
	}
	return r.journal.replace(c, nil)
}

// refresh gives a moved entry the current token, port and binary. It reports an entry whose upstream is gone.
func (r *run) refresh(ctx context.Context, admin *adminapi.Client, c *change) error {
	token, err := r.token(ctx, admin, c.client())
	if err != nil {
		return err
	}
	found, changed, err := r.journal.update(c, r.node.entry(c.client(), c.Upstream, token))
	if changed {
		r.edited(ctx, c)
	}
	if err != nil || !found || c.Upstream == "" {
		return err
	}
	if _, _, err = admin.Upstream(ctx, &adminapi.UpstreamRequest{Alias: c.Upstream}); fault.Of(err) == fault.NotFound {
		return fmt.Errorf("upstream %s was removed; delete the entry, or run: mcpraft setup --undo %s", c.Upstream, c.Client)
	}
	return err
}

// edited records that a client needs a restart, and warns once if Git could commit its token.
func (r *run) edited(ctx context.Context, c *change) {
	if slices.Contains(r.report.Restart, c.Client) {
		return
	}
	r.report.Restart = append(r.report.Restart, c.Client)
	if file, err := openFile(c.client(), c.File); err == nil && !r.undo && c.client().HTTP && file.Committed(ctx) {
		r.app.Note("%s now contains a token and is in a Git work tree; add it to .gitignore", c.File)
	}
}
