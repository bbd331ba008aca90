package condition

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
)

const pushTool = `{"inputSchema":{"type":"object","$defs":{"Options":{"type":"object","properties":{"depth":{"type":"integer"},"next":{"$ref":"#/$defs/Options"}}},"Loop":{"$ref":"#/$defs/Loop"}},
"properties":{"flag":{"type":"boolean"},"from":{"type":"integer"},"to":{"type":"integer"},"id":{"type":["string","integer"]},"text":{"type":"string"},
"refs":{"anyOf":[{"type":"array","items":{"type":"integer"}},{"type":"null"}]},"paths":{"anyOf":[{"type":"array"},{"type":"string"}]},
"typed":{"anyOf":[{"$ref":"#/$defs/Options"},{"type":"null"}]},"counts":{"type":"object","additionalProperties":{"type":"number"}},"loop":{"$ref":"#/$defs/Loop"}}}}`

// readings holds conditions with their results: true, false or the reason for the client. The reason
// starts with ! if the call is mistyped. Only the properties of pushTool have a declared type.
var readings = []struct{ when, args, want string }{
	{"args.force == true", `{"force":true}`, "true"},
	{"args.force == true", `{"force":null}`, "false"},
	{"args.force == true", `{"force":"true"}`, "!args.force must be a boolean"},
	{"true != args['force']", `{"force":1}`, "!args.force must be a boolean"},
	{"args.force", `{"force":"yes"}`, "!args.force must be a boolean"},
	{"args.force", `{"force":null}`, "args.force must be a boolean"},
	{"!args.force", `{"force":0}`, "!args.force must be a boolean"},
	{"has(args.force) && args.force", `{"force":1}`, "!args.force must be a boolean"},
	{"(args.force ? 1 : 2) == 1", `{"force":1}`, "!args.force must be a boolean"},
	{"(true ? args.force : false) == true", `{"force":1}`, "!args.force must be a boolean"},
	{"dyn(args.force) == true", `{"force":1}`, "!args.force must be a boolean"},
	{"tool.name == 'other' && args.force == true", `{"force":"x"}`, "false"},
	{"args.force == true", `{}`, "args.force is missing"},
	{"args.force != null", `{"force":"x"}`, "true"},
	{"args.n != 42", `{"n":42.0}`, "false"},
	{"args.n != 42", `{"n":"42"}`, "!args.n must be a number"},
	{"500 < args.n", `{"n":"501"}`, "!args.n must be a number"},
	{"args.n + 1.0 > 2.0", `{"n":"1"}`, "!args.n must be a number"},
	{"args.n + args.m == 3", `{"n":"1","m":"2"}`, "the condition cannot use the value of args.m or args.n"},
	{"args.n == args.m", `{"n":"1","m":1}`, "!args.n must be a number"},
	{"args.n in [1, 2]", `{"n":2}`, "true"},
	{"args.n in [1, 2]", `{"n":null}`, "false"},
	{"args.n in [1, null]", `{"n":"1"}`, "!args.n must be a number"},
	{"args.n in {1: 0}", `{"n":"1"}`, "!args.n must be a number"},
	{"args.n in [42, 'root']", `{"n":7}`, "false"},
	{"args.n in [42, 'root']", `{"n":"42"}`, "!args.n must be a number"},
	{"args.n in caller.groups", `{"n":7}`, "!args.n must be a string"},
	{"42 in args.l", `{"l":[1,"42"]}`, "!args.l[1] must be a number"},
	{"42 in args.l", `{"l":"[42]"}`, "!args.l must be an array or an object"},
	{"42 in args.l", `{"l":{"0":42}}`, "!args.l must be an array"},
	{"args.l == [1, 2]", `{"l":[1,2]}`, "true"},
	{"args.l == [1, 2]", `{"l":[1,"2"]}`, "!args.l[1] must be a number"},
	{"[args.n] == [1]", `{"n":"1"}`, "!args.n must be a number"},
	{"args.l[0] == 1", `{"l":"[1]"}`, "!args.l must be an array"},
	{"args.l.exists(r, r.id == 1)", `{"l":[{"id":2},{"id":"1"}]}`, "!args.l[1].id must be a number"},
	{"args.l.filter(r, has(r.id)).map(r, r.id).all(id, id != 1)", `{"l":[{},{"id":true}]}`, "!args.l[1].id must be a number"},
	{"(args.l + ['a']).exists(s, s == '1')", `{"l":[1]}`, "!args.l[0] must be a string"},
	{"args.l.exists_one(x, x)", `{"l":[true,false]}`, "true"},
	{"args.l.all(x, x > 0)", `{"l":"[0]"}`, "!args.l must be an array or an object"},
	{"args.s.startsWith('/')", `{"s":["/"]}`, "!args.s must be a string"},
	{"matches(args.s, '^4')", `{"s":42}`, "!args.s must be a string"},
	{"int(args.n) > 5", `{"n":"6"}`, "true"},
	{"int(args.n) > 5", `{"n":"1_000"}`, "!args.n must be a valid int"},
	{"timestamp(args.s) < timestamp('2030-01-01T00:00:00Z')", `{"s":"SECRET"}`, "!args.s must be a valid timestamp"},
	{"type(args.n) == string ? args.n == 'a' : args.n == 1", `{"n":1}`, "true"},
	{"args[args.s] == 1", `{"s":"SECRET"}`, "args lacks an element that the condition reads"},
	{"{'a': 1}[args.s] == 1", `{"s":"SECRET"}`, "the condition cannot use the value of args.s"},
	{"cidr('10.0.0.0/8').containsIP(args.s)", `{"s":"10.0.0.1"}`, "true"},

	{"has(args.o.force)", `{"o":null}`, "false"},
	{"has(args.o.force)", `{"o":"{\"force\":true}"}`, "!args.o must be an object"},
	{"has(args.o.force)", `{"o":{"Force":true}}`, `!the name of args.o.Force differs only in case from "force"`},
	{"has(args.o.skip)", `{"o":{"\u017f\u212aip":true}}`, "!the name of args.o.\u017f\u212aip differs only in case from \"skip\""},
	{"args.o.skip", `{"o":{"skip":false,"\u017fkip":true}}`, "!the name of args.o.\u017fkip differs only in case from that of args.o.skip"},
	{"'force' in args", `{"FORCE":true}`, `!the name of args.FORCE differs only in case from "force"`},
	{"args.l.exists(r, 'force' in r)", `{"l":[{"Force":1}]}`, `!the name of args.l[0].Force differs only in case from "force"`},
	{"args.o == {'force': true}", `{"o":{"Force":true}}`, `!the name of args.o.Force differs only in case from "force"`},
	{"{'force': true} == args.o", `{"o":{"force":1}}`, "!args.o.force must be a boolean"},
	{"args.o == {'force': true}", `{"o":{"other":true}}`, "false"},
	{"args.exists(k, k in ['force'])", `{"Force":true}`, "!the name of args.Force differs only in case from a name in the condition"},
	{"args.o.exists(k, k.startsWith('admin'))", `{"o":{"AdminKey":1}}`, "!the name of args.o.AdminKey differs only in case from a name that the condition matches"},
	{"args.o.exists(k, k.matches('^admin'))", `{"o":{"Admin":1}}`, "!the name of args.o.Admin differs only in case from a name that the condition matches"},
	{"args.o.all(k, args.o[k] == 1 && size(k) == 1)", `{"o":{"A":1}}`, "true"},
	{"args.s == 'prod'", `{"s":"PROD"}`, "false"},

	{"args.from != args.to", `{"from":"1","to":"01"}`, "!args.from must be a number"},
	{"string(args.flag) == 'true'", `{"flag":1}`, "!args.flag must be a boolean"},
	{"type(args.flag) == bool && args.flag", `{"flag":"true"}`, "!args.flag must be a boolean"},
	{"args.flag == true || args.flag == 'true'", `{"flag":false}`, "false"},
	{"args.flag == true", `{"flag":null}`, "false"},
	{"size(args.refs) == 2", `{"refs":"[]"}`, "!args.refs must be an array, not a string that contains JSON"},
	{"size(args.refs) == 2", `{"refs":[1,"2"]}`, "true"},
	{"args.refs.exists(r, string(r) == '2')", `{"refs":[1,"02"]}`, "!args.refs[1] must be a number"},
	{"args.paths == '/etc'", `{"paths":" [\"/etc\"]"}`, "!args.paths must be an array, not a string that contains JSON"},
	{"args.paths == '/etc'", `{"paths":"[\"/etc\", NaN]"}`, "!args.paths must be an array, not a string that contains JSON"},
	{"args.paths == '/etc'", `{"paths":"[draft] a [1]"}`, "false"},
	{"size(args.text) == 2", `{"text":"[]"}`, "true"},
	{"args.text > 500", `{"text":"501"}`, "args.text must be a number"},
	{"args.id == 'root'", `{"id":5}`, "false"},
	{"args.id != 42", `{"id":"42"}`, "args.id must be a number"},
	{"string(args.typed.next.depth) == '1'", `{"typed":{"next":{"depth":"01"}}}`, "!args.typed.next.depth must be a number"},
	{"args.counts.a == args.counts.b", `{"counts":{"a":"1","b":"01"}}`, "!args.counts.a must be a number"},
	{"args.exists(k, k.contains('T'))", `{"text":""}`, "false"},
	{"args.from != 1", `{"from":1.5}`, "!args.from must be an integer"},
	{"string(args.from) == '0'", `{"from":-0.0}`, "true"},
	{"args.from == 1", `{"from":1.0}`, "true"},
	{"string(args.from) == '1234567'", `{"from":1234567}`, "true"},
	{"args.o.force != true && !('x' in args)", `{"o":{"force":false,"ns":1798761600000000000}}`, "true"},
	{"args.loop == 1", `{"loop":1}`, "true"},
}

func outcome(when string, r Request) string {
	yes, err := New(when).For(person("alice", "sales")).Eval(r)
	switch e, ok := errors.AsType[*Error](err); {
	case err == nil:
		return fmt.Sprint(yes)
	case !ok:
		return err.Error()
	case e.Mistyped:
		return "!" + e.Reason
	default:
		return e.Reason
	}
}

func TestConditionReadsArgumentsAsTheServerWill(t *testing.T) {
	for _, c := range readings {
		if got := outcome(c.when, Request{Args: []byte(c.args), Tool: []byte(pushTool)}); got != c.want {
			t.Errorf("%s with %s: got %s, want %s", c.when, c.args, got, c.want)
		}
	}
}

func TestSubschemasNextToATypeApply(t *testing.T) {
	const both = `{"properties":{"a":{"type":"integer"},"b":{"type":"integer"}}}`
	for _, keyword := range []string{`"allOf":[` + both + `]`, `"oneOf":[` + both + `]`, `"$ref":"#/$defs/in","$defs":{"in":` + both + `}`} {
		r := Request{Args: []byte(`{"a":"1","b":"01"}`), Tool: []byte(`{"inputSchema":{"type":"object",` + keyword + `}}`)}
		if got := outcome("args.a != args.b", r); got != "!args.a must be a number" {
			t.Errorf("%s: got %s", keyword, got)
		}
	}
	open := Request{Args: []byte(`{"a":"x"}`), Tool: []byte(`{"inputSchema":{"type":"object","anyOf":[` + both + `,{"required":["a"]}]}}`)}
	if got := outcome("args.a == 'x'", open); got != "true" {
		t.Errorf("a value that one branch allows: got %s", got)
	}
}

func TestCombinedAndReferencedTypesApply(t *testing.T) {
	const integer = `{"type":"integer"}`
	for _, c := range []struct{ schema, value, want string }{
		{`{"allOf":[` + integer + `,{"minimum":0}]}`, `"01"`, "args.a must be a number"},
		{`{"allOf":[{"type":"number"},` + integer + `]}`, `1.5`, "args.a must be an integer"},
		{`{"$ref":"#/properties/b~1c/anyOf/0"}`, `"01"`, "args.a must be a number"},
		{`{"type":"integer","allOf":[{"type":"string"}]}`, `"01"`, "args.a must be a number"},
		{`{"anyOf":[{"not":{}},` + strings.Repeat(integer+",", 300) + integer + `]}`, `"01"`, "args.a must be a number"},
		{`{"$ref":"#"}`, `"01"`, "args.a must be an object"},
		{`{"type":["string","null"]}`, `" null"`, `args.a must be null, not the string "null"`},
	} {
		tool := `{"inputSchema":{"type":"object","properties":{"a":` + c.schema + `,"b/c":{"anyOf":[` + integer + `]}}}}`
		if got := outcome("string(args.a) == '1'", Request{Args: []byte(`{"a":` + c.value + `}`), Tool: []byte(tool)}); got != "!"+c.want {
			t.Errorf("%s with %s: got %s", c.schema, c.value, got)
		}
	}
}

func TestUnknownArgumentCountsAsTrue(t *testing.T) {
	for when, want := range map[string]string{
		"args.s == 'a'": "true", "args.s.x[0] > 1": "true", "!has(args.s.x)": "true", "args == {'s': 1, 'n': 1}": "true", "args.s == 'a' && args.n == 2": "false",
	} {
		if got := outcome(when, Request{Args: []byte(`{"s":"b","n":1}`), Unknown: []string{"s"}}); got != want {
			t.Errorf("%s: got %s", when, got)
		}
	}
}

func TestLimitsAreAboveOrdinarySizes(t *testing.T) {
	text := `{"s":"` + strings.Repeat(", (1)", 4<<20/5) + `"}`
	rows := func(n int) string { return `{"l":[` + strings.Repeat(`{"id":1},`, n-1) + `{"id":1}]}` }
	for _, c := range []struct{ when, args, want string }{
		{"args.s.matches('(?i)(drop|truncate|alter) +(table|database|schema)')", text[:256<<10] + `DROP TABLE"}`, "true"},
		{"['a', 'b', 'c', 'drop table if exists'].exists(w, args.s.contains(w)) || size(args.s) < 9", text, "false"},
		{"args.l.map(r, r.id).filter(id, id == 1).size() == 20000", rows(20_000), "true"},
		{"size(args.l) > 0", rows(maxValues / 2), "more than 250000 values"},
		{"args.l.all(x, args.l.all(y, true))", rows(5000), "too large for the condition"},
		{"args.l.map(x, args.s + args.s).size() > 0 || has(args.s)", text[:len(text)-1] + "," + rows(100)[1:], "limited to 5000000 steps"},
	} {
		if got := outcome(c.when, Request{Args: []byte(c.args)}); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.when, got, c.want)
		}
	}
}

func TestDeadlineInterruptsAMatch(t *testing.T) {
	b := budget{deadline: time.Now().Add(-time.Second)}
	if b.match(regexp.MustCompile("b"), strings.Repeat("a", 2*maxUninterrupted)+"b") || b.exceeded == nil {
		t.Error("the match has continued after the deadline")
	}
}

func TestStringAcceptsComputedValues(t *testing.T) {
	const when = "string(double(args.a) + 1.0) == '1234568' && string(1.5) == '1.5' && string(int(args.a)) == '1234567'"
	if got := outcome(when, Request{Args: []byte(`{"a":1234567}`)}); got != "true" {
		t.Errorf("got %s", got)
	}
}
