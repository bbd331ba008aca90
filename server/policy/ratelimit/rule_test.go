package ratelimit

import (
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

func call(c *exchange.Caller, on string) *Call {
	p, err := record.ParsePattern(on)
	if err != nil {
		panic(err)
	}
	return &Call{Caller: c, On: p}
}

func toolOf(on string) record.ToolName {
	p := call(nil, on).On
	return record.NameLookup(nil).Tool(p.Server, p.Name)
}

func TestLimitsAreAboutWhomAndWhatTheyName(t *testing.T) {
	alice := &exchange.Caller{Principal: record.Principal{Issuer: "corp", Subject: "alice"}, Method: methodJWT, ClientID: "app", Groups: []string{"sales"}}
	token := &exchange.Caller{Principal: record.Principal{Issuer: "mcpraft", Subject: "ci"}, Method: "token", ClientID: "app", Groups: []string{"sales"}}
	for _, c := range []struct {
		subject, resource string
		caller            *exchange.Caller
		on                string
		want              bool
	}{
		{"", "", alice, "tool/crm/search", true},
		{"anyone", "", token, "tool/crm/search", true},
		{"user:corp#alice", "", alice, "tool/crm/search", true},
		{"user:corp#bob", "", alice, "tool/crm/search", false},
		{"user:other#alice", "", alice, "tool/crm/search", false},
		{"group:corp#sales", "", alice, "tool/crm/search", true},
		{"client:corp#app", "", alice, "tool/crm/search", true},
		{"client:mcpraft#app", "", token, "tool/crm/search", false}, // it only says so
		{"issuer:corp", "", alice, "tool/crm/search", true},
		{"issuer:corp", "", token, "tool/crm/search", false},
		{"", "server/crm", alice, "tool/crm/search", true},
		{"", "server/crm", alice, "tool/wiki/search", false},
		{"", "server/helpdesk", alice, "tool/wiki/search", true},
		{"", "tool/*/search*", alice, "tool/wiki/search_all", true},
		{"", "tool/crm/admin_*", alice, "tool/crm/admin.delete", true},
		{"", "tool/c*__*_delete", alice, "tool/crm/admin/delete", true},
		{"", "tool/c*__*_delete", alice, "tool/crm/admin.deleted", false},
		{"", "tool/crm/search", alice, "prompt/crm/search", false},
		{"", "resource/files/file:///srv/*", alice, "resource/files/file:///srv/a", true},
		{"", "resource/files/file:///srv/*", alice, "resource/files/FILE:///s%72v/a", true},
		{"", "resource/files/file:///srv/*", alice, "resource/files/file:///etc/../srv/a", true},
		{"", "resource/files/file:///srv/*", alice, "resource/files/file:///etc/a", false},
		{"", "resource/files/file:///srv/a", alice, "resource/files/file:///srv//a", true},
	} {
		l := record.Limit{Name: "x", Window: 1000, Algorithm: record.FixedWindow}
		if c.subject != "" {
			l.Subjects = []string{"user:corp#nobody", c.subject}
		}
		if c.resource != "" {
			l.Resources = []string{"tool/none/x", c.resource}
		}
		if err := l.Validate(); err != nil {
			t.Fatal(err)
		}
		if got := newRule(l).appliesTo(&Call{Caller: c.caller, On: call(c.caller, c.on).On, Via: "helpdesk"}, toolOf(c.on)); got != c.want {
			t.Errorf("%q %q is about %s of %s: %t, want %t", c.subject, c.resource, c.on, c.caller.Principal.Subject, got, c.want)
		}
	}
}

// Callers choose their names, and URIs.
func TestNobodyCountsAsSomebodyElse(t *testing.T) {
	r := newRule(record.Limit{Name: "x", Per: []string{record.PerTool, record.PerUser}})
	seen := make(map[string]string)
	for _, user := range []string{"a", "a tool/s/x", "a%20tool/s/x", "b\u0085\n", "b\xff", "b\xfe"} {
		for _, tool := range []string{"x", "y x", "y%20x"} {
			c := &exchange.Caller{Principal: record.Principal{Issuer: "corp", Subject: user}}
			count := r.countOf(&Call{Caller: c, On: record.Pattern{What: record.PatternTool, Server: "s", Name: tool}})
			if err := (&record.Usage{Limit: "x", Key: count}).Validate(); err != nil {
				t.Errorf("%q cannot be noted: %v", count, err)
			}
			who := user + "\x00" + tool
			if other, ok := seen[count]; ok {
				t.Errorf("%q counts as %q", who, other)
			}
			seen[count] = who
			if got, want := partsOf(count), []string{"user:corp#" + user, "tool/s/" + tool}; !slices.Equal(got, want) {
				t.Errorf("%q is shown as %q, want %q", count, got, want)
			}
		}
	}
}
