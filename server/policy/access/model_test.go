package access

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// The slow model: every rule, by its definition, for every question.

type plainRules struct {
	roles  []record.Role
	grants []record.Grant
	now    record.LogTime
}

// plainAct is an Act in words.
type plainAct struct {
	operation              string // "": what a client does
	kind, server, via, key string
	args                   string
	readOnly               bool
}

func (a plainAct) act() *Act {
	p := record.Pattern{What: record.PatternKind(a.kind), Server: a.server, Name: a.key}
	return &Act{Operation: a.operation, On: p, Via: a.via, Args: []byte(a.args), ReadOnly: a.readOnly}
}

func like(pattern, text string) bool {
	if begin, ok := strings.CutSuffix(pattern, "*"); ok {
		return strings.HasPrefix(text, begin)
	}
	return pattern == text
}

func (a plainAct) named(pattern string) bool {
	part := strings.SplitN(pattern, "/", 3)
	switch {
	case pattern == "*":
		return true
	case part[0] == "server" && a.operation != "":
		return a.kind == "upstream" && like(part[1], a.key)
	case part[0] == "server":
		return like(part[1], a.server) || a.via != "" && like(part[1], a.via)
	case part[0] != a.kind:
		return false
	case a.operation != "":
		return like(part[1], a.key)
	default:
		return (part[1] == "*" || part[1] == a.server) && like(part[2], a.key)
	}
}

func (a plainAct) permission() string {
	if a.operation != "" {
		return a.operation
	}
	return map[string]string{"tool": "tools.call", "prompt": "prompts.get", "resource": "resources.read"}[a.kind]
}

// conditions are texts with what they mean.
var conditions = map[string]func(*exchange.Caller, plainAct) bool{
	"":                    func(*exchange.Caller, plainAct) bool { return true },
	"caller.user == 'u1'": func(c *exchange.Caller, _ plainAct) bool { return c.Principal.Subject == "u1" },
	"args.n <= 5":         func(_ *exchange.Caller, a plainAct) bool { return a.args == `{"n":5}` },
	"!(args.n <= 5)":      func(_ *exchange.Caller, a plainAct) bool { return a.args == `{"n":6}` },
	"'g1' in caller.groups || args.n == 6": func(c *exchange.Caller, a plainAct) bool {
		return slices.Contains(c.Groups, "g1") || a.args == `{"n":6}`
	},
	"tool.read_only && caller.scopes.size() > 0": func(c *exchange.Caller, a plainAct) bool {
		return a.operation == "" && (a.readOnly || a.kind != "tool") && len(c.Scopes) > 0
	},
}

func (m *plainRules) allows(c *exchange.Caller, a plainAct, h record.HeldRole) bool {
	for _, r := range slices.Concat(record.BuiltInRoles(), m.roles) {
		if r.Name != h.Role || !slices.ContainsFunc(r.Permissions, func(p string) bool {
			end, ends := strings.CutPrefix(p, "*")
			return like(p, a.permission()) || ends && strings.HasSuffix(a.permission(), end)
		}) {
			continue
		}
		yes, no := false, false
		for _, p := range r.Resources {
			if taken, ok := strings.CutPrefix(p, "!"); ok {
				no = no || a.named(taken)
			} else {
				yes = yes || a.named(p)
			}
		}
		if yes && !no && (len(h.On) == 0 || slices.ContainsFunc(h.On, a.named)) && conditions[r.When](c, a) {
			return true
		}
	}
	return false
}

func (m *plainRules) may(c *exchange.Caller, a plainAct) bool {
	isToken := c.Method != methodJWT
	if isToken && slices.ContainsFunc(c.Roles, func(h record.HeldRole) bool { return m.allows(c, a, h) }) {
		return true
	}
	return slices.ContainsFunc(m.grants, func(g record.Grant) bool {
		is := g.Subject == "anyone" || g.Subject == user(c.Principal.Subject) || g.Subject == "issuer:"+issuer || g.Subject == "client:"+issuer+"#"+c.ClientID ||
			slices.ContainsFunc(c.Groups, func(name string) bool {
				return g.Subject == group(name) || g.Subject == group("/a/...") && (name == "/a" || name == "/a/b")
			})
		if isToken {
			is = c.ReceivesGrants && g.Subject == namedUser(c.Principal.Subject)
		}
		hasEnded := g.Expires != 0 && g.Expires <= m.now
		lacksScope := slices.ContainsFunc(g.Scopes, func(s string) bool { return !slices.Contains(c.Scopes, s) })
		return is && !hasEnded && !lacksScope && m.allows(c, a, g.Held())
	})
}

func namedUser(name string) string { return "user:" + record.TokenIssuer + "#" + name }

// some draws up to n different ones of a list.
func some[T comparable](t *rapid.T, list []T, n int, what string) []T {
	return rapid.SliceOfNDistinct(rapid.SampledFrom(list), 0, n, rapid.ID[T]).Draw(t, what)
}

var (
	someNames    = []string{"get", "get_all", "got", "put", "x"}
	somePatterns = func() []string {
		list := []string{"*", "server/a", "server/b", "server/v", "server/*", "upstream/a*", "upstream/b", "cluster", "token/x"}
		for _, kind := range []string{"tool", "prompt", "resource"} {
			for _, server := range []string{"a", "b", "*"} {
				for _, name := range []string{"*", "get", "get*", "g*", "got", "p*", "x"} {
					list = append(list, kind+"/"+server+"/"+name)
				}
			}
		}
		return list
	}()
)

// TestTheCompiledRulesDecideAsTheirDefinition asks 50 questions of each set of rules. A million:
// go test ./server/policy/access -run Definition -rapid.checks 20000.
func TestTheCompiledRulesDecideAsTheirDefinition(t *testing.T) {
	texts := make([]string, 0, len(conditions))
	for text := range conditions {
		texts = append(texts, text)
	}
	slices.Sort(texts)
	rapid.Check(t, func(rt *rapid.T) {
		m := &plainRules{now: 20}
		names := []string{"user", "viewer", "admin"}
		for i := range rapid.IntRange(0, 4).Draw(rt, "roles") {
			r := record.Role{Name: fmt.Sprint("r", i), When: rapid.SampledFrom(texts).Draw(rt, "when")}
			r.Permissions = append(some(rt, []string{"tools.call", "prompts.get", "resources.read", "upstreams.*", "*.show"}, 3, "permissions"), "tools.*")
			r.Resources = append(some(rt, somePatterns, 3, "resources"), rapid.SampledFrom(somePatterns).Draw(rt, "resource"))
			for _, p := range some(rt, somePatterns, 2, "not") {
				r.Resources = append(r.Resources, "!"+p)
			}
			m.roles, names = append(m.roles, r), append(names, r.Name, r.Name)
		}
		subjects := []string{"anyone", user("u1"), user("u2"), group("g1"), group("g2"), group("/a"), group("/a/..."), "issuer:" + issuer, "client:" + issuer + "#desk"}
		subjects = append(subjects, namedUser("u1"), namedUser("u1"), namedUser("u2"))
		given := make(map[string]bool)
		for range rapid.IntRange(0, 6).Draw(rt, "grants") {
			g := record.Grant{Subject: rapid.SampledFrom(subjects).Draw(rt, "subject"), Role: rapid.SampledFrom(names).Draw(rt, "role")}
			if given[g.Subject+g.Role] {
				continue
			}
			given[g.Subject+g.Role] = true
			g.On, g.Scopes = some(rt, somePatterns, 2, "on"), some(rt, []string{"s1", "s2"}, 1, "scopes")
			g.Expires = rapid.SampledFrom([]record.LogTime{0, 0, 10, 20, 30}).Draw(rt, "end")
			m.grants = append(m.grants, g)
		}
		rules := policyWith(t, m.roles, m.grants).from(m.now)
		fewer := rules
		if len(m.grants) > 0 {
			fewer = policyWith(t, m.roles, m.grants[1:]).from(m.now)
		}
		for range 50 {
			c := *person(rapid.SampledFrom([]string{"u1", "u2", "u3"}).Draw(rt, "user"), some(rt, []string{"g1", "g2", "/a", "/a/b", "/ab"}, 3, "groups")...)
			c.Scopes = some(rt, []string{"s1", "s2"}, 2, "has scopes")
			if rapid.IntRange(0, 2).Draw(rt, "token") == 0 {
				c.Method = "token"
				if rapid.Bool().Draw(rt, "without a provider") {
					c.Principal.Issuer = record.TokenIssuer
					c.ReceivesGrants = rapid.Bool().Draw(rt, "receives grants")
				}
				c.Roles = []record.HeldRole{{Role: rapid.SampledFrom(names).Draw(rt, "role of the token"), On: some(rt, somePatterns, 2, "on")}}
			}
			c = c.Identified()
			a := plainAct{
				kind: rapid.SampledFrom([]string{"tool", "prompt", "resource"}).Draw(rt, "kind"), server: rapid.SampledFrom([]string{"a", "b", "c"}).Draw(rt, "server"),
				via: rapid.SampledFrom([]string{"", "", "v"}).Draw(rt, "via"), key: rapid.SampledFrom(someNames).Draw(rt, "name"),
				args: rapid.SampledFrom([]string{"", `{"n":5}`, `{"n":6}`}).Draw(rt, "args"), readOnly: rapid.Bool().Draw(rt, "read only"),
			}
			if rapid.IntRange(0, 4).Draw(rt, "admin") == 0 {
				a = plainAct{operation: rapid.SampledFrom([]string{"upstreams.show", "upstreams.put", "tokens.show"}).Draw(rt, "operation"), kind: "upstream", key: rapid.SampledFrom([]string{"a", "ab", "b"}).Draw(rt, "upstream")}
			}
			r, act, want := rules.Of(&c), a.act(), m.may(&c, a)
			if got := r.May(act); got.OK != want {
				rt.Fatalf("%+v, %+v: %+v, by definition %v", c, a, got, want)
			}
			if e := rules.Explain(&c, act); e.OK != want {
				rt.Fatalf("%+v, %+v: explained as %+v, by definition %v", c, a, e, want)
			}
			if want && a.operation == "" && !r.Sees(act) {
				rt.Fatalf("%+v may do %+v and does not see it", c, a)
			}
			if !want && a.operation == "" && r.Sees(act) && !m.couldWith(&c, a) {
				rt.Fatalf("%+v sees %+v, and may use it with no arguments and scopes", c, a)
			}
			if fewer.Of(&c).May(act).OK && !want {
				rt.Fatalf("%+v, %+v: one role more takes it away", c, a)
			}
		}
	})
}

// couldWith reports whether a caller may do something with other arguments or more scopes.
func (m *plainRules) couldWith(c *exchange.Caller, a plainAct) bool {
	all := *c
	free := plainRules{roles: m.roles, now: m.now}
	for _, g := range m.grants {
		g.Scopes = nil
		free.grants = append(free.grants, g)
	}
	return slices.ContainsFunc([]string{"", `{"n":5}`, `{"n":6}`}, func(args string) bool {
		a.args = args
		return free.may(&all, a)
	})
}
