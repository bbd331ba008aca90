package setup

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// uninstall restores the clients' entries, which needs no node. It removes the service last, and only
// if every client's file could be edited.
func (r *run) uninstall(ctx context.Context) error {
	n := r.node
	if r.selects(claudeDesktop) && slices.ContainsFunc(r.journal.Changes, func(c *change) bool { return c.Client == claudeDesktop }) {
		r.app.Note(quitClaudeDesktop)
	}
	installed := exists(n.dir)
	switch {
	case !installed && len(r.journal.Changes) == 0:
		return r.show("Nothing to undo: " + n.dir + " does not exist.")
	case r.dryRun:
		r.restoreAll(ctx)
		return r.show("Nothing was changed.")
	case r.purge && n.inForeground():
		return fault.New(fault.Conflict, "cannot delete the data: the node is running in a terminal").WithHint("press Ctrl-C there, and try again")
	case !installed: // the directory will hold only this run's journal
		r.purge = true
	case r.purge:
		if err := r.app.Confirm("delete the node's servers, credentials and audit log in "+n.dir, cli.LaptopContext, r.yes); err != nil {
			return err
		}
	}
	if err := r.journal.lock(); err != nil {
		return err
	}
	for _, c := range r.journal.Changes { // after an interruption, a restored entry must not count as the user's choice
		c.Pending = c.Pending || r.selects(c.Client)
	}
	if err := r.journal.save(); err != nil {
		return err
	}
	complete := r.restoreAll(ctx)
	if err := r.journal.save(); err != nil {
		return err
	}
	if !complete {
		return r.show("The node remains, because clients still use it. Correct their files, and run the command again.")
	}
	if err := r.removeAccess(ctx); err != nil {
		return err
	}
	if len(r.clients) > 0 {
		return r.show("The node remains. To remove it, run: mcpraft setup --undo")
	}
	summary, err := r.removeNode(ctx)
	return cmp.Or(err, r.show(summary...))
}

// restoreAll restores the entries of the selected clients, and reports whether it could edit every file.
func (r *run) restoreAll(ctx context.Context) (complete bool) {
	complete = true
	changes := slices.Clone(r.journal.Changes)
	slices.SortStableFunc(changes, func(a, b *change) int { // a merged entry stays until its servers are back
		return mcpconn.CompareBool(a.Upstream == "", b.Upstream == "")
	})
	for _, c := range changes {
		if !r.selects(c.Client) || c.Upstream == "" && !complete {
			continue
		}
		complete = r.restore(ctx, c, r.report.add(c.place())) && complete
	}
	return complete
}

// restore restores the entry of c, and reports whether it no longer needs the node.
func (r *run) restore(ctx context.Context, c *change, o *outcome) bool {
	o.Upstream = c.Upstream
	if err := r.restoreEntry(ctx, c, o); err != nil {
		o.fail(err)
		return false
	}
	r.journal.release(c)
	return true
}

// recoverOriginal rebuilds the original entry of c from its upstream, if that has nothing but a URL.
func (r *run) recoverOriginal(ctx context.Context, c *change) error {
	unknown := fault.New(fault.Precondition, "cannot restore it: the journal lacks its original entry").
		WithHint("replace it with the original in %s, or delete it; mcpraft upstreams ls lists the servers while the node is running", c.File)
	g, err := r.node.gateway()
	if err != nil {
		return unknown
	}
	defer g.Admin.Close()
	u, _, err := g.Admin.Upstream(ctx, &adminapi.UpstreamRequest{Alias: c.Upstream})
	if err != nil || u.Transport != record.TransportHTTP || u.Credential+u.HeaderCredential+u.SecretRef+u.HostHeader != "" || strings.Contains(u.URL, redact.Mask) || len(u.Metadata) > 0 {
		return unknown
	}
	original, err := c.client().Redirect([]byte(c.Written), c.Name, clientfile.Entry{URL: u.URL})
	c.Original, c.lost = string(original), err != nil
	return err
}

func (r *run) restoreEntry(ctx context.Context, c *change, o *outcome) error {
	if c.lost {
		if err := r.recoverOriginal(ctx, c); err != nil {
			return err
		}
	}
	if c.Upstream == "" {
		r.warnOfUnmergedRules(c)
	}
	modified, err := c.restore(r.dryRun)
	if err != nil {
		return err
	}
	if !modified {
		o.Result = cli.TextIf(r.dryRun, "would be ") + cmp.Or(cli.TextIf(c.Original == "", "removed"), "restored")
		r.edited(c)
		return nil
	}
	o.Result, o.Detail = resultSkipped, "it was edited or deleted after setup, so check that it no longer uses the node"
	if r.dryRun || c.Original == "" {
		return nil
	}
	path, err := r.journal.archive(c)
	o.Detail += "; the original is in " + path
	return err
}

// removeAccess removes the tokens and contexts of the selected clients. If the node is down, the tokens
// stay in the journal, and a later setup uses them again.
func (r *run) removeAccess(ctx context.Context) error {
	contexts, err := r.app.LoadContexts()
	if err != nil {
		return err
	}
	if admin := contexts.Saved[cli.LaptopContext]; r.node.ownsContext(cli.LaptopContext, admin) && admin.Answers() {
		if err := r.revokeTokens(ctx); err != nil {
			r.app.Note("cannot revoke the clients' tokens: %s", err)
		}
	} else if len(r.clients) > 0 {
		r.app.Note("the node is not running, so the tokens remain valid; to revoke them, repeat this command when it is running")
	}
	return r.app.EditContexts(func(contexts *cli.Contexts) bool {
		maps.DeleteFunc(contexts.Saved, func(name string, saved cli.SavedContext) bool {
			return r.node.ownsContext(name, saved) && r.selects(strings.TrimPrefix(name, clientContext("")))
		})
		return true
	})
}

// removeNode removes the service and, with --purge, the data. It returns the lines for the report.
func (r *run) removeNode(ctx context.Context) (summary []string, err error) {
	n := r.node
	if exists(n.service.File()) {
		if err := n.service.Stop(ctx); err != nil {
			return nil, fault.New(fault.Unavailable, "cannot remove the service: %w", err).WithHint("run the command again in a login session of this user")
		}
		if err := os.Remove(n.service.File()); err != nil {
			return nil, err
		}
		summary = append(summary, "Removed the user service.")
	}
	if n.inForeground() {
		summary = append(summary, "To stop the node, press Ctrl-C in its terminal.")
	}
	if !r.purge {
		return append(summary, "The node's data remains. To delete it, run: mcpraft setup --undo --purge"), nil
	}
	// A partly deleted data directory would keep a later setup from starting.
	if data := n.path("data"); exists(data) {
		if err := durable.Rename(durable.OS, data, data+"."+rand.Text()); err != nil {
			return summary, err
		}
	}
	if err := os.RemoveAll(n.dir); err != nil {
		return summary, err
	}
	return append(summary, "Deleted "+n.dir+"."), nil
}
