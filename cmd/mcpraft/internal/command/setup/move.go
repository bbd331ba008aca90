package setup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/workspace"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// moveAll moves the servers, updates the entries of earlier runs and prints the report.
func (r *run) moveAll(ctx context.Context, moves []*move) error {
	g, err := r.node.gateway()
	if err != nil {
		return err
	}
	defer g.Admin.Close()
	if err := r.node.awaitReady(ctx, g.Admin); err != nil {
		return err
	}
	if err := r.chooseAuditSettings(ctx, g.Admin); err != nil {
		return err
	}
	for _, c := range r.leaving {
		r.restore(ctx, c, r.report.find(c.place()))
	}
	for _, group := range groupByUpstream(moves) {
		err := r.move(ctx, g, group)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		for _, m := range group {
			m.explain(err)
		}
	}
	for _, c := range r.journal.Changes {
		if !r.selects(c.Client) {
			continue
		}
		if err := r.refresh(ctx, g.Admin, c); err != nil {
			r.report.find(c.place()).fail(err)
		} else if err := r.refreshValues(ctx, c); err != nil {
			r.report.find(c.place()).fail(err)
		}
	}
	page, _, _ := g.Admin.Upstreams(ctx, &adminapi.UpstreamsRequest{Limit: adminapi.MaxListLimit}) // on error, the journal has those of setup
	for _, u := range page.Items {
		if u.Transport != record.TransportClient {
			r.upstreams = append(r.upstreams, u.Alias)
		}
	}
	r.warnOfRules(r.files, moves)
	if err := cmp.Or(ctx.Err(), r.journal.save()); err != nil {
		return err
	}
	r.report.URL = g.Bases[0]
	lines := []string{"The node is running at " + r.report.URL + "."}
	if len(r.journal.Changes) == 0 {
		lines = append(lines, "Add a server with mcpraft upstreams add, and a client with mcpraft connect.")
	}
	return r.show(slices.Concat(lines, advice(moves), []string{"To reverse the setup, run: mcpraft setup --undo"})...)
}

// explain reports the error of a move, if there is one.
func (m *move) explain(err error) {
	switch {
	case err == nil:
	case m.former != nil && fault.Of(err) == fault.Precondition:
		m.keep(err.Error() + m.discardHint())
	case fault.Of(err) == fault.Unauthenticated && m.former == nil && !m.isStdio() && !hasCredential(m.server.Entry):
		m.outcome.leave(reasonSignIn)
	default:
		if m.outcome.fail(err); m.former != nil {
			m.former.unconverted = true
		}
	}
}

// testTimeout limits the test of a server, which can include its installation.
const testTimeout = 3 * time.Minute

// move tests the servers of one upstream through the node, and then replaces their entries.
func (r *run) move(ctx context.Context, g *mcpconn.Gateway, group []*move) error {
	first := group[0]
	if first.adopts() && !slices.Contains(r.choices.move, first.server.Name) {
		if lost, err := restrictionsOf(ctx, g.Admin, first.former.Upstream, workspace.AliasOf(first.server.Name)); err != nil {
			return err
		} else if len(lost) > 0 {
			first.keep("an upstream of its own would escape " + strings.Join(lost, ", ") + moveHint(first.server.Name, first.client))
			return nil
		}
	}
	r.joinUnconverted(first)
	a := mcpconn.Adoption{Server: first.server, Written: first.written, Shared: first.shared, Sandbox: first.sandbox, Discard: first.reset}
	converts := first.former != nil && !first.adopts()
	if converts || first.adopts() && first.chosen && first.former.Upstream == first.server.Name {
		a.Replaces = first.former.Upstream
	} else if undone := r.journal.Undone[first.server.Name]; first.isStdio() && !r.journal.uses(undone) {
		a.Replaces = undone
	}
	for _, m := range group {
		r.app.Note("testing %s from %s", m.server.Name, m.client.Title)
		if err := r.saveToken(ctx, g.Admin, m.client); err != nil {
			return err
		}
	}
	upstream, tools, patient := a.Replaces, make([]string, len(group)), *g
	patient.Limit = testTimeout
	a.Test = func(alias string) error {
		upstream = alias
		for i, m := range group {
			if m.untested != "" {
				continue
			}
			n, err := r.steps.Probe(ctx, &patient, m.client, alias, r.testEntry(m, alias))
			if tools[i] = cli.Plural(n, "tool"); err != nil {
				return err
			}
		}
		return nil
	}
	err := r.steps.Adopt(ctx, g, a)
	switch kind := fault.Of(err); {
	case converts || a.Replaces == "":
	case kind == fault.NotFound:
		a.Replaces = ""
		err = r.steps.Adopt(ctx, g, a)
	case kind == fault.Precondition: // another upstream would escape the rules of this one
		share := cli.TextIf(!first.shared, "; to run it in the node again, add --share "+shell.Quote(first.server.Name))
		err = fmt.Errorf("cannot use its earlier upstream %s: %w%s%s", a.Replaces, err, share, first.discardHint())
	}
	if err != nil {
		return err
	}
	for i, m := range group {
		m.explain(r.write(m, upstream, tools[i]))
	}
	return nil
}

// testEntry returns the entry of m as its client would run it from this shell.
func (r *run) testEntry(m *move, alias string) clientfile.Entry {
	e := r.node.entry(m.client, alias, m.inClient() && m.sandbox)
	if !m.inClient() {
		return e
	}
	e.Args, e.Dir, e.Env = slices.Concat(e.Args, []string{"--"}, commandLine(m.server.Entry)), m.server.Dir, make(map[string]string)
	for _, variable := range r.app.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		e.Env[name] = value
	}
	maps.Copy(e.Env, m.server.Env)
	return e
}

// write replaces the entry of m, whose upstream has passed the test.
func (r *run) write(m *move, upstream, tools string) (err error) {
	c := &change{Client: m.client.Name, File: m.file, Project: m.server.Project, Name: m.server.Name, Upstream: upstream, Original: string(m.original)}
	c.Runs, c.Sandbox, c.Values = runsInNode, m.sandbox, m.values()
	if m.inClient() {
		c.Runs = runsInClient
	}
	former := cmp.Or(r.journal.find(c.File, c.Project, c.Name), c).Upstream
	if former == c.Upstream && m.former == nil && !strings.HasSuffix(c.Name, "2") {
		former = strings.TrimSuffix(former, "-2") // the name was taken, for example before an undo
	}
	if m.merge {
		err = r.mergeEntry(c, r.node.entry(m.client, "", false))
	} else {
		err = r.journal.replace(c, m.former, new(r.entryOf(c)))
	}
	if err != nil {
		return err
	}
	if m.adopts() && !r.journal.uses(former) {
		r.app.Note("no moved entry uses upstream %s now; to remove it, run: mcpraft upstreams rm %[1]s", former)
	} else if former != "" && !r.journal.uses(former) {
		r.app.Note("upstream %s has another definition of %s, and no moved entry uses it; to remove it, run: mcpraft upstreams rm %[1]s", former, c.Name)
	}
	m.outcome.Result, m.outcome.Upstream, m.outcome.Detail = "moved", c.Upstream, m.describe(tools)
	switch {
	case m.adopts() && former != upstream:
		m.outcome.Result = "adopted"
		r.report.warn(fmt.Sprintf("%s: %s now uses upstream %s, so the roles and guardrails for %s do not apply to it, and its hidden tools are visible", c.Client, c.Name, upstream, former))
	case m.adopts():
		m.outcome.Result = "adopted"
	case m.former != nil:
		m.outcome.Result = "converted"
	}
	r.edited(c)
	return nil
}

func (r *run) entryOf(c *change) clientfile.Entry {
	return r.node.entry(c.client(), c.Upstream, c.Runs == runsInClient && c.Sandbox)
}

// mergeEntry adds the entry for all servers if it is missing, and only then removes the entry of c.
func (r *run) mergeEntry(c *change, all clientfile.Entry) error {
	file, err := openFile(c.client(), c.File)
	if err != nil {
		return err
	}
	added := &change{Client: c.Client, File: c.File, Name: mergedEntry, Runs: runsInNode}
	if have := r.journal.mergedEntry(c.File); (have == nil || !have.isInUse()) && added.matches(file.Text, "") {
		if err := r.journal.replace(added, nil, &all); err != nil {
			return err
		}
	}
	return r.journal.replace(c, nil, nil)
}

// refresh gives a moved entry the current token, port and binary. It reports an entry whose upstream is gone.
func (r *run) refresh(ctx context.Context, admin *adminapi.Client, c *change) error {
	if c.Runs == "" && !c.unconverted {
		c.Runs = runsInNode
	}
	if err := r.saveToken(ctx, admin, c.client()); err != nil || c.isMerged() {
		return err
	}
	found, changed, err := r.journal.update(c, r.entryOf(c))
	if changed {
		r.edited(c)
	}
	if err != nil || !found || c.Upstream == "" {
		return err
	}
	if _, _, err = admin.Upstream(ctx, &adminapi.UpstreamRequest{Alias: c.Upstream}); fault.Of(err) == fault.NotFound {
		return fmt.Errorf("upstream %s was removed; delete the entry, or run: mcpraft setup --undo %s", c.Upstream, c.Client)
	}
	return err
}

// refreshValues gives the upstream of an entry with a URL the current values of the entry's variables. It does so
// only if they have changed or --move names the entry, because the user can also change the upstream directly.
func (r *run) refreshValues(ctx context.Context, c *change) error {
	m, resolved := r.withCurrentValues(c)
	if !resolved || c.Adopted {
		return nil // if this shell lacks a variable, the stored value remains
	}
	switch values := m.values(); {
	case values == "" || values == c.Values:
		return nil
	case c.Values == "" && !slices.Contains(r.choices.move, c.Name): // an earlier release has moved it
		r.report.find(c.place()).Detail = "it has the values that its variables had at the move; to store the current values from now on, run: mcpraft setup --move " + shell.Quote(c.Name)
		return nil
	case r.usesDefault(m.written) && !slices.Contains(r.choices.move, c.Name):
		r.report.find(c.place()).Detail = "it retains its stored values, because a variable is not set; to store the default, run: mcpraft setup --move " + shell.Quote(c.Name)
		return nil
	}
	for _, other := range r.journal.Changes { // the new values can belong to another account
		if other.Upstream != c.Upstream || other.Original == "" {
			continue
		}
		if o, _ := r.withCurrentValues(other); !sameConnection(o.server.Entry, m.server.Entry) {
			return fmt.Errorf("cannot use the new values of its variables: %s of %s has the same upstream, and other values; to separate them, run: mcpraft setup %s --leave %s, and then the same with --move",
				other.Name, other.Client, c.Client, shell.Quote(c.Name))
		}
	}
	args := []string{"upstreams", "set", c.Upstream}
	if m.server.URL != m.written.URL {
		args = append(args, "--url="+m.server.URL)
	}
	for _, name := range slices.Sorted(maps.Keys(m.server.Headers)) {
		args = append(args, "--header="+name+": "+m.server.Headers[name])
	}
	app := isolated(r.app)
	app.Stdin, app.Stdout = strings.NewReader(""), io.Discard
	if err := r.steps.Serve(ctx, app, slices.Concat(args, []string{"--context", cli.LaptopContext})); err != nil {
		return fmt.Errorf("cannot use the new values of its variables: %w", err)
	}
	c.Values, r.report.find(c.place()).Detail = m.values(), "stored the new values of its variables"
	return nil
}

// withCurrentValues returns the original entry of c with the values of this shell. resolved is false unless the
// entry has a URL, and each of its variables has a value.
func (r *run) withCurrentValues(c *change) (m *move, resolved bool) {
	m = new(move)
	if m.written, _, _ = c.client().Get([]byte(c.Original), c.Name); m.written.URL == "" {
		return m, false
	}
	servers, err := r.steps.Resolve(r.node.app, c.File, []byte(c.Original))
	if err != nil || len(servers) != 1 {
		return m, false
	}
	m.server = servers[0].Named
	return m, len(servers[0].Unresolved)+len(servers[0].Omitted) == 0
}

var withDefault = regexp.MustCompile(`(\w+)\s*:-`)

// usesDefault reports whether the URL or a header of e has a ${NAME:-DEFAULT} that this shell does not set.
func (r *run) usesDefault(e clientfile.Entry) bool {
	references := withDefault.FindAllStringSubmatch(fmt.Sprint(e.URL, e.Headers), -1)
	return slices.ContainsFunc(references, func(match []string) bool { return r.node.app.Getenv(match[1]) == "" })
}

// edited records that a client needs a restart.
func (r *run) edited(c *change) {
	if !slices.Contains(r.report.Restart, c.Client) {
		r.report.Restart = append(r.report.Restart, c.Client)
	}
}

// chooseAuditSettings changes the audit settings once. A laptop's user is also its administrator, who needs the
// text of errors, and has no other node to use when the disk is full.
func (r *run) chooseAuditSettings(ctx context.Context, admin *adminapi.Client) error {
	if r.journal.Audit {
		return nil
	}
	now, info, err := admin.AuditSettings(ctx, new(adminapi.AuditSettingsRequest))
	if err != nil {
		return err
	}
	rules := now.Rules
	at := slices.IndexFunc(rules, func(rule adminapi.AuditRule) bool { return len(rule.Subjects)+len(rule.On) == 0 })
	if at < 0 {
		at = len(rules)
		rules = append(rules, adminapi.AuditRule{})
	}
	rules[at].Errors = record.ErrorsText
	put := &adminapi.PutAuditSettingsRequest{WriteOptions: cli.IdempotentWrite()}
	put.IfMatch = info.Revision
	put.Patch, err = cli.FieldPatch{"when_full": adminapi.AuditDrop, "rules": rules}.Encode()
	if err != nil {
		return err
	}
	if _, _, err := admin.PutAuditSettings(ctx, put); err != nil {
		r.app.Note("cannot change the audit settings, so the next run tries again: %s", err)
		return nil
	}
	if r.journal.Audit = true; r.journal.text != nil {
		r.app.Note("the audit log now records error messages, and drops events if the disk is full; to change that, use mcpraft audit settings")
	}
	return nil
}
