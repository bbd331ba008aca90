package access

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestAConditionThatCannotWorkIsExplained(t *testing.T) {
	for text, want := range map[string]string{
		"args.amount <= 500":                                       "",
		"has(args.amount) && args.amount <= 500":                   "",
		"'sales' in caller.groups && tool.read_only":               "",
		"cidr('10.0.0.0/8').containsIP(ip)":                        "",
		"now.getHours('Europe/Berlin') < 18":                       "",
		"args.rows.all(r, r.all(c, c != ''))":                      "",
		"args.path.matches('^/srv/[a-z]+$')":                       "",
		"'web' in caller.taints":                                   "only guardrails can read caller.taints",
		"'/sales/...' in caller.groups":                            "no group ends in",
		"caller.groups.exists(g, (g + '/').startsWith('/sales/'))": "",
		"args.confirmed":                                           "",
		"caller.usr == 'a'":                                        "line 1, column 7: undeclared reference to 'caller.usr' (did you mean 'caller.user'?)",
		"arguments.x == 1":                                         "undeclared reference to 'arguments'",
		"args.amount <=":                                           "line 1, column 15: Syntax error: mismatched input '<EOF>'",
		"caller.user == 5":                                         "found no matching overload",
		"caller.groups":                                            "must evaluate to true or false, not list(string)",
		"caller.user.matches('(')":                                 "invalid matches argument",
		"'x'.matches(args.pattern)":                                "a regular expression must be a literal",
		"args.a.all(x, x.all(y, y.all(z, z > 1)))":                 "too expensive",
		"args.a.map(x, args.a.map(y, args.a)).size() > 10":         "",
		"now > timestamp('yesterday')":                             "invalid timestamp",
		strings.Repeat("(", 1000):                                  "recursion limit",
		strings.Repeat("!", 1000) + "args.x":                       "",
		strings.Repeat("x", 3000):                                  "size exceeds limit",
		"\x00":                                                     "Syntax error",
	} {
		err := CheckCondition(text)
		if want == "" && err == nil {
			continue
		}
		if fault.Of(err) != fault.Invalid || !strings.Contains(fmt.Sprint(err), want) || len(fmt.Sprint(err)) > 600 {
			t.Errorf("%.60q: %v, want %s", text, err, want)
		}
	}
}

// conditional is a Policy by which everybody may call tools of crm while something is true.
func conditional(t testing.TB, when string) *Policy {
	return policyWith(t, []record.Role{{Name: "r", Permissions: []string{"tools.call"}, Resources: []string{"server/crm"}, When: when}}, []record.Grant{{Subject: "anyone", Role: "r"}})
}

func TestAConditionIsAskedForEachCall(t *testing.T) {
	deep := strings.Repeat("[", 100) + strings.Repeat("]", 100)
	for _, k := range []struct {
		when, args string
		ok         bool
		err        string
	}{
		{"args.amount <= 500", `{"amount":500}`, true, ""},
		{"args.amount <= 500", `{"amount":500.0}`, true, ""},
		{"args.amount <= 500", `{"amount":501}`, false, ""},
		{"args.amount <= 500", `{"amount":"1"}`, false, "args.amount must be a number"},
		{"args.amount <= 500", `{}`, false, "args.amount is missing"},
		{"args.amount <= 500", ``, false, "args.amount is missing"},
		{"args.amount <= 500", `[]`, false, "args must be an object"},
		{"!has(args.force)", `null`, true, ""},
		{"!has(args.force)", `{"Force":true}`, false, "differs only in case"},
		{"!has(args.a.force)", `{"a":{"force":1,"Force":true}}`, false, "differs only in case"},
		{"!has(args.force) && size(args) > 0", `{"force":1,"FORCE":true}`, false, "differs only in case"},
		{"args.amount <= 500", `{"amount":1,"amount":1000}`, false, "cannot parse"},
		{"args.amount <= 500", `{"amount":1,"Amount":1000}`, false, "differs only in case"},
		{"args.amount <= 500", `{"amount":1,"x":` + deep + `}`, false, "cannot parse"},
		{"args.id != 9007199254740992", `{"id":9007199254740993}`, false, "exceeds 2^53"},
		{"args.id != 9007199254740992", `{"id":-1e300}`, false, "exceeds 2^53"},
		{"args.id == 1", `{"id":1,"other":9007199254740993}`, true, ""},
		{"args == {'id': 1}", `{"id":9007199254740993}`, false, "exceeds 2^53"},
		{"size(args) == 2", `{"a":1,"b":2}`, true, ""},
		{"args['a'] == 1", `{"a":1,"b":2}`, true, ""},
		{"args[args.a] == 2", `{"a":"b","b":2}`, true, ""},
		{"!has(args.force)", `{}`, true, ""},
		{"!has(args.force)", `{"force":null}`, false, ""},
		{"args.path.startsWith('/srv/')", `{"path":"/srv/x","content":[` + strings.Repeat("0,", 256<<10) + `0]}`, true, ""},
		{"args.rows.size() > 0", `{"rows":[` + strings.Repeat("0,", 256<<10) + `0]}`, false, "more than 250000 values"},
		{"args.rows.all(x, args.rows.all(y, x == y))", `{"rows":[` + strings.Repeat("0,", 5000) + `0]}`, false, "too large for the condition"},
		{"args.ok", `{"ok":true}`, true, ""},
		{"args.ok", `{"ok":"true"}`, false, "args.ok must be a boolean"},
		{"tool.name == 'pay' && tool.server == 'crm' && !tool.read_only", ``, true, ""},
		{"cidr('10.0.0.0/8').containsIP(ip)", ``, true, ""},
		{"now < timestamp('2020-01-01T00:00:00Z')", ``, false, ""},
		{"now.getHours('Europe/Berlin') >= 0", ``, true, ""},
		{"now.getHours('Nowhere') >= 0", ``, false, "Nowhere"},
	} {
		act := use(t, "tool/crm/pay")
		act.Args, act.Remote = []byte(k.args), "::ffff:10.1.2.3"
		v := conditional(t, k.when).Of(person("alice")).May(act)
		if v.OK != k.ok || (v.Err == nil) != (k.err == "") || !strings.Contains(fmt.Sprint(v.Err), k.err) {
			t.Errorf("%s with %.60s: %v, %v", k.when, k.args, v.OK, v.Err)
		}
	}
}

func TestWhoIsAlikeToAConditionHasTheSameRights(t *testing.T) {
	for _, k := range []struct {
		when string
		same bool
	}{
		{"caller.user == 'alice' || args.x == 1", true},
		{"caller.user != 'alice' || args.x == 1", true},
		{"caller.groups.exists(g, g.startsWith('sales')) && args.x == 1", true},
		{"args.list.all(x, x in caller.groups)", false},
		{"args.user == caller.user", false},
		{"args.list.exists(caller, caller == 'bob') && args.x == 1", true},
		{"caller.groups[7] == 'x' || args.x == 1", true}, // the first half fails for both
	} {
		p := conditional(t, k.when)
		if got := p.Of(person("bob", "sales-eu")) == p.Of(person("carol", "sales-us")); got != k.same {
			t.Errorf("%s: bob and carol have the same: %v", k.when, got)
		}
	}
	p := conditional(t, "caller.groups[0] == 'a'")
	if !p.Of(person("x", "b", "a")).May(use(t, "tool/crm/pay")).OK {
		t.Error("the order in which a token has groups counts")
	}
}

func TestListsShowWhatOtherArgumentsWouldAllow(t *testing.T) {
	for when, want := range map[string]bool{
		"args.amount <= 500":                         true,
		"tool.read_only && args.amount <= 500":       false,
		"!tool.read_only && args.amount <= 500":      true,
		"tool.read_only || ip == '10.0.0.1'":         true,
		"caller.user == 'bob' && now > now":          false,
		"has(args.x) && args.x.y.z['a'] > ip.size()": true,
	} {
		if got := conditional(t, when).Of(person("alice")).Sees(use(t, "tool/crm/pay")); got != want {
			t.Errorf("%s: %v", when, got)
		}
	}
}
