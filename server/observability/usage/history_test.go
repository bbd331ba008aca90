package usage

import (
	"cmp"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

func TestUsersCountOnceAcrossMonthsAndInEachGroup(t *testing.T) {
	f := newFixture(t)
	for range 3 {
		f.now = f.now.Add(31 * day)
		f.Count(f.call("a", "crm", "read", "all", "sales"))
		f.Count(f.call("a", "crm", "write", "all", "sales"))
		f.Count(f.call("b", "crm", "read", "all"))
	}
	f.Count(f.call("c", "wiki", "read"))
	f.expect("tool", "crm read 6 2, crm write 3 1, wiki read 1 1")
	f.expect("group,server", "crm group:corp#all 9 2, crm group:corp#sales 6 1, wiki (none) 1 1")
	f.expect("client", "editor 10 3")
	f.expect("day", "3 0, 3 0, 4 0")
	if r := f.report(adminapi.UsageRequest{By: "group", Server: "crm", Limit: 1}); r.Total.Calls != 9 || len(r.Items) != 1 || r.Omitted != 1 {
		t.Errorf("the first group of crm: %+v", r)
	}
}

func TestReportOnOneUserMentionsCallsWithoutUsers(t *testing.T) {
	f := newFixture(t)
	f.mode = record.UsageTotals
	f.Count(f.call("a", "crm", "read"))
	for server, want := range map[string]bool{"": true, "crm": true, "wiki": false} {
		summary := f.report(adminapi.UsageRequest{User: "corp#a", Server: server}).Coverage.Summary
		if strings.Contains(summary, "without their user") != want {
			t.Errorf("server %q: %s", server, summary)
		}
	}
}

func TestInvalidQueriesAreRejected(t *testing.T) {
	for _, r := range []adminapi.UsageRequest{
		{By: "team"},
		{By: "user,user"},
		{By: "day,tool"},
		{By: "day", User: "a"},
		{Limit: 1 << 63},
		{Month: "11"},
		{Month: "9999-01"},
		{Month: "2026-01", Since: "1d"},
		{Until: "1d"},
		{Since: "1d", Until: "5d"},
		{Since: "9999-01-01"},
		{Since: "soon"},
	} {
		if _, err := ParseQuery(&r, time.Now()); fault.Of(err) != fault.Invalid {
			t.Errorf("%+v: %v", r, err)
		}
	}
}

// newAgedFixture returns a configuration that is 100 days old, and in which a has just used crm__read.
func newAgedFixture(t *testing.T) *fixture {
	f := newFixture(t)
	f.apply(&fsm.ChangeAccess{PutGrants: []record.Grant{
		{Subject: "group:corp#sales", Role: "user", On: []string{"server/crm"}},
		{Subject: "client:corp#editor", Role: "user"},
		{Subject: "user:corp#a", Role: "user", On: []string{"server/wiki"}},
		{Subject: "user:corp#b", Role: "user"},
		{Subject: "user:corp#c", Role: "admin"},
	}})
	for _, name := range []string{"busy", "idle"} {
		f.apply(&fsm.PutToken{Token: record.Token{Name: name, Hash: make([]byte, record.TokenHashBytes), KeyID: 1, Principal: record.Principal{Issuer: record.TokenIssuer, Subject: name}}})
	}
	f.Count(f.call("a", "wiki", "read"))
	f.must(f.commit(t.Context(), false))
	f.must(f.maintain(t.Context(), 0))
	f.now = f.now.Add(100 * day)
	f.list("read", "write", "added")
	f.Count(f.call("a", "crm", "read", "sales"))
	denied := f.call("b", "crm", "write")
	denied.Outcome, denied.Request.Caller.Token = exchange.Outcome{Result: exchange.Refused, Denial: exchange.DeniedRole}, "busy"
	f.Count(denied)
	return f
}

func TestIncompleteDataNeverYieldsUnused(t *testing.T) {
	const idle = "wiki crm__write wiki__read wiki__write user:corp#a user:corp#b idle"
	gap := func(length time.Duration) func(*fixture) {
		return func(f *fixture) {
			for _, node := range []string{"n1", "n2"} { // overlapping gaps count once
				f.gaps = append(f.gaps, record.UsageGap{From: record.LogTimeAt(f.now.Add(-length)), To: record.LogTimeAt(f.now), Reason: record.GapStopped, Node: node})
			}
		}
	}
	apply := func(c fsm.Command) func(*fixture) { return func(f *fixture) { f.apply(c) } }
	for name, test := range map[string]struct {
		change          func(*fixture)
		missing         []string
		unused, unknown string
	}{
		"complete":      {unused: idle},
		"short gap":     {change: gap(14 * time.Hour), unused: idle},
		"long gap":      {change: gap(15 * time.Hour), unknown: idle},
		"missing node":  {missing: []string{"n2"}, unknown: idle},
		"off":           {change: apply(&fsm.PutAuditSettings{Settings: record.AuditSettings{Usage: record.UsageOff}}), unknown: idle},
		"short history": {change: apply(&fsm.MaintainUsage{Before: record.DayOf(time.Now()) + 50}), unknown: idle},
		"erasure": {
			change: apply(&fsm.EraseAudit{Erasure: record.Erasure{Of: record.ErasureOf("user:corp#a")}}),
			unused: "wiki crm__write wiki__read wiki__write user:corp#a idle", unknown: "client:corp#editor group:corp#sales user:corp#b",
		},
		"unlisted tool": {
			change: func(f *fixture) { f.Count(f.call("a", "crm", "unlisted")) },
			unused: "wiki wiki__read wiki__write user:corp#a user:corp#b idle", unknown: "crm__write",
		},
	} {
		f := newAgedFixture(t)
		if test.change != nil {
			test.change(f)
		}
		h := f.history()
		h.Missing = test.missing
		report, err := h.Unused(t.Context(), 60*day)
		f.must(err)
		names := make(map[string][]string)
		for _, item := range report.Items {
			names[item.Status] = append(names[item.Status], cmp.Or(item.Subject, item.Name))
		}
		for status, want := range map[string]string{
			adminapi.UseNone: test.unused, adminapi.UseUnknown: test.unknown, adminapi.UseNew: "crm__added wiki__added", adminapi.UseNotEvaluated: "user:corp#c",
		} {
			if got := strings.Join(names[status], " "); got != want || report.Conclusive != (test.unknown == "") {
				t.Errorf("%s: %s are %q, want %q; conclusive is %t", name, status, got, want, report.Conclusive)
			}
		}
	}
}

func TestImpactIsPartialAfterItsDeadline(t *testing.T) {
	h := newAgedFixture(t).history()
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if impact, err := h.Impact(ctx, day, h.View, nil); err != nil || !impact.Partial {
		t.Errorf("impact %+v, error %v", impact, err)
	}
}

func TestImpactCoversChangesWithinAnOperation(t *testing.T) {
	for members, want := range map[string]string{
		`"request":"GET /a","description":"new"`:                              "",
		`"request":"POST /a"`:                                                 "lost: no role allows it",
		`"request":"GET /a","read_only":false`:                                "lost: no role allows it",
		`"request":"GET /b"`:                                                  "undetermined: the operation changes",
		`"request":"GET /a","arguments":{"q":{"in":"query","required":true}}`: "undetermined: the operation changes",
	} {
		f := newFixture(t)
		put := func(members string) {
			u, err := f.history().View.Upstream(0, "crm")
			f.must(err)
			encoded := record.EncodeOperations([]record.Operation{{Name: "read", Spec: []byte(`{"name":"read",` + members + `}`)}})
			f.apply(&fsm.PutUpstream{IfRevision: u.Revision, Operations: encoded, Upstream: record.Upstream{
				Alias: u.Alias, URL: u.URL, Transport: record.TransportREST, Operations: record.OperationSetOf(encoded),
			}})
		}
		put(`"request":"GET /a"`)
		f.apply(&fsm.ChangeAccess{
			Settings:  &record.AccessSettings{Mode: record.AccessEnforce},
			PutRoles:  []record.Role{{Name: "reader", Permissions: []string{"tools.call"}, Resources: []string{"server/crm"}, When: "tool.read_only"}},
			PutGrants: []record.Grant{{Subject: "user:corp#a", Role: "reader"}},
		})
		f.Count(f.call("a", "crm", "read"))
		before := f.history()
		put(members)
		impact, err := before.Impact(t.Context(), day, f.history().View, nil)
		f.must(err)
		var got []string
		for kind, items := range map[string][]adminapi.ImpactItem{"lost": impact.Lost, "undetermined": impact.Undetermined} {
			for _, item := range items {
				got = append(got, kind+": "+item.Reason)
			}
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%s: %q, want %q", members, got, want)
		}
	}
}

func TestImpactAssumesNoAnnotationsOfAClientsTool(t *testing.T) {
	for _, c := range []struct{ before, after, want string }{
		{"tool.read_only", "tool.read_only", ""},
		{"tool.read_only", "", ""},
		{"tool.read_only", "tool.destructive", "lost: local__read"},
		{"", "tool.read_only", "undetermined: local__read"},
		{"", "tool.destructive", "undetermined: local__read"},
	} {
		f := newFixture(t)
		f.apply(&fsm.PutUpstream{Upstream: record.Upstream{Alias: "local", Transport: record.TransportClient}})
		var revision uint64
		allow := func(when string) {
			revision = f.replica.Must(t, f.c.Actor, &fsm.ChangeAccess{
				IfRevision: revision,
				Settings:   &record.AccessSettings{Mode: record.AccessEnforce},
				PutRoles:   []record.Role{{Name: "reader", Permissions: []string{"tools.call"}, Resources: []string{"server/local"}, When: when}},
				PutGrants:  []record.Grant{{Subject: "user:corp#a", Role: "reader"}},
			}).Revision
		}
		allow(c.before)
		m := f.call("a", "local", "read")
		m.Private = true
		f.Count(m)
		before := f.history()
		allow(c.after)
		impact, err := before.Impact(t.Context(), day, f.history().View, []adminapi.PlannedChange{{Kind: record.KindRole, Action: adminapi.PlanUpdate}})
		f.must(err)
		var got strings.Builder
		for kind, items := range map[string][]adminapi.ImpactItem{"lost": impact.Lost, "undetermined": impact.Undetermined} {
			for _, item := range items {
				got.WriteString(kind + ": " + item.Name)
			}
		}
		if got.String() != c.want {
			t.Errorf("from %q to %q: got %q, want %q", c.before, c.after, got.String(), c.want)
		}
	}
}
