package setup

import (
	"cmp"
	"context"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/workspace"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// rulesOf returns the tool rules of a client. It reads them once, before any entry changes.
func (r *run) rulesOf(client string) workspace.Rules {
	if _, read := r.rules[client]; !read {
		r.rules[client] = workspace.ReadRules(client, workspace.System(r.app), "")
	}
	return r.rules[client]
}

// warnOfRules names the rules that miss a tool in an entry for all servers. Such an entry also serves the
// upstreams that other entries and other clients use, so leaving a server is not enough.
func (r *run) warnOfRules(files []workspace.File, moves []*move) {
	for _, f := range files {
		var entries []string
		for _, e := range f.Entries {
			if cli.IsOwnEntry(e.Entry) && e.URL == "" && workspace.FlagValue(e.Args, "--server") == "" {
				entries = append(entries, e.Name)
			}
		}
		if len(entries) == 0 && slices.ContainsFunc(moves, func(m *move) bool { return m.merge && m.file == f.Path }) {
			entries = []string{mergedEntry}
		}
		for _, entry := range entries {
			for _, s := range r.served(f, moves) {
				for _, rule := range r.rulesOf(f.Client.Name).Missed(s.name, s.upstream, entry) {
					r.report.warn(f.Client.Name + ": " + rule.Advice(s.name, s.upstream))
				}
				inProject := func(e clientfile.Named) bool { return e.Name == s.name && e.Project != "" }
				if !r.journal.uses(s.upstream) && slices.Contains(r.upstreams, s.upstream) && slices.ContainsFunc(f.Entries, inProject) {
					r.report.warn(f.Client.Name + ": the entry " + entry + " offers the upstream " + s.upstream + " in every project; " +
						"if that is the server of a single project, run: mcpraft upstreams rm " + s.upstream)
				}
			}
		}
	}
}

// A servedName is a name under which a client can know the server of an upstream at /mcp.
type servedName struct{ name, upstream string }

func (r *run) served(f workspace.File, moves []*move) (names []servedName) {
	add := func(name, upstream string, original clientfile.Entry) {
		names = append(names, servedName{name, upstream})
		for _, e := range f.Entries { // the same server under another name
			if e.URL == original.URL && e.Command == original.Command && slices.Equal(e.Args, original.Args) {
				names = append(names, servedName{e.Name, upstream})
			}
		}
	}
	for _, c := range slices.Concat(r.journal.Changes, r.leaving) { // a restored server's upstream remains
		if original, _, _ := c.client().Get([]byte(c.Original), c.Name); c.Upstream != "" && c.Runs != runsInClient {
			add(c.Name, c.Upstream, original)
		}
	}
	for _, m := range moves {
		if r.dryRun && !m.inClient() {
			add(m.server.Name, cmp.Or(m.outcome.Upstream, workspace.AliasOf(m.server.Name)), m.written)
		}
	}
	for _, alias := range r.upstreams {
		for _, e := range f.Entries {
			if workspace.AliasOf(e.Name) == alias && !slices.ContainsFunc(names, func(s servedName) bool { return s.name == e.Name }) {
				names = append(names, servedName{e.Name, alias})
			} else if mayBelongTo(alias, e.Name) && !r.journal.uses(alias) { // an undo has left the upstream behind
				names = append(names, servedName{e.Name, alias})
			}
		}
	}
	return names
}

var numberedAlias = regexp.MustCompile(`^(.+?)-+\d+$`)

// mayBelongTo reports whether setup could have chosen alias for an entry with the name. If an alias is taken,
// setup appends a number, and shortens the alias as far as necessary.
func mayBelongTo(alias, name string) bool {
	plain, numbered := workspace.AliasOf(name), numberedAlias.FindStringSubmatch(alias)
	return alias == plain || numbered != nil && (numbered[1] == plain || len(alias) >= record.MaxAlias-1 && strings.HasPrefix(plain, numbered[1]))
}

// warnOfUnmergedRules names the rules for an entry for all servers, whose tools get their earlier names back.
func (r *run) warnOfUnmergedRules(c *change) {
	for _, rule := range r.rulesOf(c.Client).For(c.Name, c.Project) {
		r.report.warn(c.Client + ": " + rule.String() + " does not apply to the restored entries; add a rule for their tool names to the client")
	}
}

// restrictionsOf names the hidden tools and the guardrails of an upstream that would not apply to the same
// server under the alias to.
func restrictionsOf(ctx context.Context, admin *adminapi.Client, upstream, to string) (lost []string, err error) {
	escapes := func(pattern string) bool {
		p, _ := record.ParsePattern(pattern) // the others select all servers
		return p.MatchServer(upstream) && !p.MatchServer(to)
	}
	hidden, err := mcpconn.ListTools(ctx, admin, []string{upstream}, new(true))
	if fault.Of(err) == fault.NotFound {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	for _, t := range hidden {
		if t.Hidden != nil && escapes(t.Hidden.Of) {
			lost = append(lost, "the rule that hides "+t.Hidden.Of)
		}
	}
	guardrails, _, err := admin.Objects(ctx, record.GuardrailKind, "", adminapi.MaxListLimit, adminapi.ReadOptions{}) // one page has all
	for _, o := range guardrails.Items {
		var g record.Guardrail
		if json.Unmarshal(o.Spec, &g) != nil || slices.ContainsFunc(g.On, escapes) {
			lost = append(lost, "guardrail "+o.Name)
		}
	}
	slices.Sort(lost)
	return slices.Compact(lost), err
}
