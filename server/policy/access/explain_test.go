package access

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

func TestARefusalNamesWhatComesNearest(t *testing.T) {
	p := policyWith(t, []record.Role{
		{Name: "crm-user", Permissions: []string{"tools.call"}, Resources: []string{"tool/crm/*", "!tool/crm/delete_*"}},
		{Name: "crm-all", Permissions: []string{"tools.call"}, Resources: []string{"tool/crm/*"}},
	}, []record.Grant{
		{Subject: group("sales"), Role: "crm-user"},
		{Subject: group("sales"), Role: "user", On: []string{"server/wiki"}},
		{Subject: user("eve"), Role: "crm-all", Scopes: []string{"crm.write"}},
	}, record.Block{Subject: user("bob")})
	for _, k := range []struct {
		c                *exchange.Caller
		item             string
		role, pattern    string
		why              Reason
		nearest, subject string
	}{
		{person("alice", "sales"), "tool/crm/search", "crm-user", "tool/crm/*", Allowed, "", group("sales")},
		{person("alice", "sales"), "tool/crm/delete_account", "crm-user", "!tool/crm/delete_*", TakenAway, "crm-all", group("sales")},
		{person("alice", "sales"), "prompt/crm/greet", "user", "*", Elsewhere, "user", group("sales")},
		{person("carol"), "tool/crm/search", "", "", NoRole, "crm-all", ""},
		{person("eve"), "tool/crm/search", "crm-all", "tool/crm/*", NoScope, "crm-all", user("eve")},
		{person("bob", "sales"), "tool/crm/search", "", "", Blocked, "", ""},
	} {
		e := p.Explain(k.c, use(t, k.item))
		subject := ""
		if e.By != nil {
			subject = e.By.Subject
		}
		if e.OK != (k.why == Allowed) || e.Role != k.role || e.Pattern != k.pattern || e.Why != k.why || e.Nearest != k.nearest || subject != k.subject {
			t.Errorf("%s, %s: %+v", k.c.Principal.Subject, k.item, e)
		}
		if got := p.Of(k.c).May(use(t, k.item)); k.why != Blocked && got.OK != e.OK {
			t.Errorf("%s, %s: explained is %v, decided %v", k.c.Principal.Subject, k.item, e.OK, got.OK)
		}
	}
	who := p.Who(use(t, "tool/crm/search"))
	if len(who) != 2 || who[0].Subject != group("sales") || who[0].Role != "crm-user" || who[1].Subject != user("eve") {
		t.Errorf("%+v may", who)
	}
}

func TestNobodyGivesWhatTheyDoNotHave(t *testing.T) {
	p := policyWith(t, []record.Role{
		{Name: "crm-user", Permissions: []string{"tools.call"}, Resources: []string{"tool/crm/*"}},
		{Name: "lead", Permissions: []string{"roles.grant"}, Resources: []string{"role/crm-*"}},
	}, []record.Grant{
		{Subject: user("alice"), Role: "crm-user", On: []string{"tool/crm/search_*"}},
		{Subject: user("bob"), Role: "lead"},
		{Subject: user("carol"), Role: "crm-user"},
		{Subject: user("dave"), Role: "crm-user", Expires: record.LogTime(1) << 60},
		{Subject: user("eve"), Role: "crm-user", Scopes: []string{"crm"}},
		{Subject: user("root"), Role: "admin"},
	})
	all := record.HeldRole{Role: "crm-user"}
	part := record.HeldRole{Role: "crm-user", On: []string{"tool/crm/search_a*", "tool/crm/search_b"}}
	beyond := record.HeldRole{Role: "crm-user", On: []string{"tool/crm/search_a*", "tool/crm/delete"}}
	for _, k := range []struct {
		who  string
		h    record.HeldRole
		want bool
	}{
		{"alice", all, false},
		{"alice", part, true},
		{"alice", beyond, false},
		{"bob", all, true},
		{"bob", record.HeldRole{Role: "user"}, false},
		{"carol", all, true},
		{"carol", beyond, true},
		{"carol", record.HeldRole{Role: "admin"}, false},
		{"dave", part, false}, // would outlast what he has
		{"eve", all, false},
		{"root", record.HeldRole{Role: "admin"}, true},
		{"nobody", all, false},
	} {
		if got := p.MayGive(p.Of(person(k.who)), k.h); got != k.want {
			t.Errorf("%s may give %v: %v", k.who, k.h, got)
		}
	}
	eve := *person("eve")
	eve.Scopes = []string{"crm"}
	if eve = eve.Identified(); !p.Of(&eve).May(&Act{On: record.Pattern{What: record.PatternTool, Server: "crm", Name: "search"}}).OK || p.MayGive(p.Of(&eve), all) {
		t.Error("who has a role only with a scope gives it to others without")
	}
}

func TestOnlyWhatTheModeAsksForIsRefused(t *testing.T) {
	a := newAccess(nil, Config{})
	for mode, want := range map[record.AccessMode]struct{ refused, noted bool }{
		record.AccessOpen:    {false, false},
		record.AccessObserve: {false, true},
		record.AccessEnforce: {true, true},
	} {
		p := policyWith(t, nil, nil)
		p.Settings.Mode = mode
		a.now.Store(p)
		a.denials = denialLog{}
		for range 3 {
			if v := a.Judge(person("alice"), use(t, "tool/crm/search")); (v != nil) != want.refused {
				t.Errorf("%s: %+v", mode, v)
			}
		}
		if n := a.Noted(); (len(n) == 1 && n[0].Times == 3 && n[0].Refused == want.refused && n[0].On.String() == "tool/crm/search") != want.noted {
			t.Errorf("%s: noted is %+v", mode, n)
		}
		if a.Judge(person("alice"), operate(t, "tokens.list", "token/ci")) == nil {
			t.Errorf("%s: the admin API is open", mode)
		}
	}
}

func TestWhoTriesEverythingPushesNobodyOut(t *testing.T) {
	a := newAccess(nil, Config{})
	a.now.Store(policyWith(t, nil, nil))
	a.Judge(person("alice"), use(t, "tool/crm/search"))
	for i := range 10_000 {
		act := use(t, "tool/crm/x")
		act.On.Name += string(rune('0' + i))
		a.Judge(person("mallory"), act)
	}
	n := a.Noted()
	if len(n) != 1+maxDenialsPerPrincipal+1 || n[0].Who.Subject != "alice" || n[1].On.What != record.PatternAll || n[1].Times != 10_000-maxDenialsPerPrincipal {
		t.Errorf("%d are noted, first %+v", len(n), n[:2])
	}
}

func TestALongNameIsNotedInPart(t *testing.T) {
	a := newAccess(nil, Config{})
	a.now.Store(policyWith(t, nil, nil))
	act := use(t, "resource/files/x:y")
	act.On.Name = strings.Repeat("é", 1<<20)
	a.Judge(person("alice"), act)
	if on := a.Noted()[0].On; len(on.Name) > maxDenialNameBytes || !on.Prefix {
		t.Errorf("%d bytes are noted", len(on.Name))
	}
}

func TestAnExplanationHasTheErrorOfACondition(t *testing.T) {
	e := conditional(t, "args.amount <= 500").Explain(person("alice"), use(t, "tool/crm/pay"))
	if e.Why != NotSo || e.Role != "r" || e.Err == nil {
		t.Errorf("%+v", e)
	}
}

func TestANodeThatIsCutOffStopsServing(t *testing.T) {
	const never = time.Duration(math.MaxInt64)
	for name, c := range map[string]struct {
		node       *testNode
		limit, age time.Duration
		stale      bool
	}{
		"within the default":       {node: &testNode{}, age: 5 * time.Minute},
		"beyond the default":       {node: &testNode{}, age: 5*time.Minute + time.Second, stale: true},
		"restarted without a peer": {node: &testNode{}, age: never, stale: true},
		"within a longer limit":    {node: &testNode{}, limit: 24 * time.Hour, age: time.Hour},
		"beyond a shorter limit":   {node: &testNode{}, limit: 30 * time.Second, age: 31 * time.Second, stale: true},
		"a laptop that has slept":  {node: &testNode{onlyVoter: true}, age: 8 * time.Hour},
		"a single node at start":   {node: &testNode{onlyVoter: true}, limit: time.Minute, age: never},
	} {
		a, p := newAccess(nil, Config{}), policyWith(t, nil, nil)
		c.node.staleness = func() time.Duration { return c.age }
		a.node, p.Settings.MaxStaleness = c.node, uint64(c.limit.Milliseconds())
		a.now.Store(p)
		if err := a.Fresh(); (err != nil) != c.stale || c.stale && fault.Of(err) != fault.Stale {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestNearestReadsOnlyTheRolesThatCanAllowATool(t *testing.T) {
	var roles []record.Role
	for name, on := range map[string]string{"whole": "server/crm", "tool": "tool/crm/search", "any": "tool/*/search", "prefix": "server/cr*", "virtual": "server/desk"} {
		roles = append(roles, record.Role{Name: name, Permissions: []string{record.MayCallTools}, Resources: []string{"server/files", on}})
	}
	for i := range 100 {
		roles = append(roles, record.Role{Name: fmt.Sprint("other", i), Permissions: []string{record.MayCallTools}, Resources: []string{fmt.Sprint("server/other", i)}})
	}
	p, act := policyWith(t, roles, nil), use(t, "tool/crm/search")
	act.Via = "desk"
	for _, r := range roles[:5] {
		if got := p.Nearest(act, func(name string) bool { return name == r.Name }); got != r.Name {
			t.Errorf("got %q, want %s", got, r.Name)
		}
	}
	if read := len(slices.Collect(p.candidates(act))); read > 30 {
		t.Errorf("%d roles are read", read)
	}
}
