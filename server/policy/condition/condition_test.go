package condition

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

func person(name string, groups ...string) *exchange.Caller {
	return &exchange.Caller{Principal: record.Principal{Issuer: "https://id.example", Subject: name}, Method: "jwt", Groups: groups}
}

func BenchmarkCostliestCondition(b *testing.B) {
	h := New("args.rows.all(x, args.rows.all(y, x == y))").For(person("alice"))
	act := Request{Args: []byte(`{"rows":[` + strings.Repeat("0,", 5000) + `0]}`)}
	for b.Loop() {
		if _, err := h.Eval(act); err == nil {
			b.Fatal("there is no limit")
		}
	}
}

// FuzzCondition holds that a condition with what depends on the caller taken out fails or decides
// as CEL decides the text itself, and that lists show whatever can be called.
func FuzzCondition(f *testing.F) {
	for _, text := range []string{
		"caller.user == 'alice' || args.x == 1", "args.list.all(x, x in caller.groups)", "caller.groups.exists(args, args == 'a') && args.x == 1",
		"args.list.exists(caller, caller == 'a')", "caller.groups.filter(g, g == args.x).size() > 0", "[caller.user, args.x] == ['alice', 1]",
		"{'a': caller.user}[args.x] == 'alice'", "(caller.groups.size() > 3 ? caller.groups[3] : args.x) == 'a'", "caller.groups[7] == 'a' || args.x == 1",
		"args.list.map(g, caller.groups.map(h, h + g)).size() == 2", "type(caller.user) == string && args.x == 1", "dyn(caller.groups) == args.list",
		"args.list.exists(g, .caller.user == g)", "!has(args.x) || tool.read_only", "caller.user", "!(caller.user == args.x)",
	} {
		f.Add(text, `{"x":1,"list":["alice","a"]}`)
		f.Add(text, `{"x":"a"}`)
	}
	for _, c := range readings {
		f.Add(c.when, c.args)
	}
	caller := person("alice", "a", "b")
	f.Fuzz(func(t *testing.T, text, args string) {
		began := time.Now()
		c := New(text)
		if c == nil {
			return
		}
		_, err := c.program()
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("%q took %v", text, took)
		}
		if err != nil {
			if fault.Of(err) != fault.Invalid {
				t.Errorf("%q: %v", text, err)
			}
			return
		}
		act := Request{On: record.Pattern{What: record.PatternTool, Server: "crm", Name: "pay"}, Args: []byte(args), Remote: "10.0.0.1"}
		h := c.For(caller)
		got, failed := h.Eval(act)
		if got && !h.MayBeTrue(act) {
			t.Errorf("%q can be called with %q and is not shown", text, args)
		}
		var read map[string]any
		if failed != nil || json.Unmarshal(act.Args, &read) != nil || strings.Contains(text, "now") { // which goes on
			return
		}
		if strings.Contains(text, "string(") { // CEL writes large numbers with an exponent
			return
		}
		whole, issues := language().Compile(text)
		if issues.Err() != nil {
			t.Fatal(issues.Err())
		}
		plain, err := language().Program(whole)
		if err != nil {
			return
		}
		v, _, err := plain.Eval(everyVariable{callerVariables{Caller: caller}, conditionInput{of: h, act: &act}, read})
		if want := err == nil && v == types.True; want != got {
			t.Errorf("%q with %q: %v, CEL says %v (%v)", text, args, got, v, err)
		}
	})
}

type everyVariable struct {
	callerVariables
	conditionInput
	decoded map[string]any
}

func (everyVariable) Parent() cel.Activation { return nil }

func (v everyVariable) ResolveName(name string) (any, bool) {
	if name == "args" {
		return v.decoded, true
	}
	if value, ok := v.callerVariables.ResolveName(name); ok {
		return value, true
	}
	return v.conditionInput.ResolveName(name)
}
