package guardrail

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/detect"
)

type noAlarms struct{}

func (noAlarms) Raise(string, string) {}
func (noAlarms) Clear(string)         {}

type fakeUpstreams struct {
	inSkill func(alias, uri string) bool
}

func (fakeUpstreams) ListedName(_, _ string) string            { return "" }
func (fakeUpstreams) Secrets(context.Context, string) []string { return nil }
func (u fakeUpstreams) InSkill(alias, uri string) bool {
	return u.inSkill != nil && u.inSkill(alias, uri)
}

// newGuardrails returns Guardrails without a replica, administrators or external checks.
func newGuardrails(c Config) *Guardrails {
	return New(nil, noAlarms{}, fakeUpstreams{}, func(*exchange.Caller) bool { return false }, nil, nil, c)
}

// setOf returns a Set of guardrails named a, b and so on. A spec without on applies to everything.
func setOf(t testing.TB, specs ...string) *Set {
	t.Helper()
	s := &Set{g: newGuardrails(Config{})}
	for i, text := range specs {
		spec := &record.Guardrail{On: []string{"*"}}
		if err := json.Unmarshal([]byte(text), spec); err != nil || spec.Validate() != nil || Check(spec) != nil {
			t.Fatal(text, err, spec.Validate(), Check(spec))
		}
		r := newRule(nil, string(rune('a'+i)), 1, spec)
		r.counters.bind(s.g.metrics, r.Name)
		s.rules, s.masks = append(s.rules, r), s.masks || spec.Detects()
	}
	s.g.current.Store(s)
	s.g.latest.Store(s)
	return s
}

var ann = &exchange.Caller{Principal: record.Principal{Issuer: "corp", Subject: "ann"}, Method: "jwt", Groups: []string{"sales"}}

func refund() Call { return Call{Caller: ann, Server: "crm", What: record.PatternTool, Item: "refund"} }

func toolCall(arguments string) *mcp.Message {
	return mcp.Request(mcp.NumberID(1), mcp.ToolsCall, []byte(`{"name":"refund","arguments":`+arguments+`}`))
}

func result(text string) *mcp.Message { return mcp.Answer(mcp.NumberID(1), []byte(text)) }

func TestScope(t *testing.T) {
	resource := func(uri string) Call {
		return Call{Caller: ann, Server: "crm", What: record.PatternResource, Item: uri}
	}
	via := refund()
	via.Via = "desk"
	for _, c := range []struct {
		scope string
		call  Call
		want  bool
	}{
		{`"on":["tool/crm/ref*"]`, refund(), true},
		{`"on":["tool/crm/search"]`, refund(), false},
		{`"on":["server/desk"]`, refund(), false},
		{`"on":["server/desk"]`, via, true},
		{`"except":["server/desk"]`, via, false},
		{`"except":["server/de*"]`, via, true},
		{`"on":["server/d*"],"except":["server/de*"]`, via, false},
		{`"except":["tool/crm/refund"]`, refund(), false},
		{`"who":["group:corp#sales"]`, refund(), true},
		{`"who":["user:corp#bob"]`, refund(), false},
		{`"on":["resource/crm/file:///secret/*"]`, resource("file:///%73ecret/a"), true},
		{`"except":["resource/crm/file:///public/*"]`, resource("file:///public/a"), false},
		{`"except":["resource/crm/file:///public/*"]`, resource("file:///public/../secret"), true},
		{`"except":["resource/*/ui://*"]`, resource("ui://cart/view.html"), false},
		{`"on":["tool/crm/search"],"who":["user:corp#bob"]`, Call{Server: "crm"}, true}, // unknown item and caller
		{`"on":["tool/crm/search"]`, Call{Server: "web"}, false},
		{`"except":["tool/crm/*"]`, Call{Server: "crm"}, true},
	} {
		if got := setOf(t, `{"action":"block",`+c.scope+`}`).Inspect(c.call) != nil; got != c.want {
			t.Errorf("%s with %+v: got %t", c.scope, c.call, got)
		}
	}
}

func TestOutcomes(t *testing.T) {
	const redact, text = `{"patterns":["ACME-[0-9]+","4242"],"action":"redact","in":"both"}`, `{"content":[{"type":"text","text":"%s"}]}`
	for _, c := range []struct {
		specs             []string
		arguments, result string
		outcome, want     string
	}{
		{[]string{redact}, `{}`, fmt.Sprintf(text, `a\n\u0041CME-1 \\\" ACME-2`), "changed", `a\n[redacted:pattern] \\\" [redacted:pattern]`},
		{[]string{redact}, `{"a":[{"type":"ACME-1"}]}`, "", "changed", `{"a":[{"type":"[redacted:pattern]"}]}`},
		{[]string{redact}, `{"n":4242}`, "", "blocked", "Not executed"},
		{[]string{redact}, `{}`, `{"content":[],"structuredContent":{"ACME-1":1}}`, "blocked", "The tool ran"},
		{[]string{redact}, `{}`, `{"content":[],"structuredContent":{"blob":"ACME-1"}}`, "changed", `"blob":"[redacted`},
		{[]string{redact}, `{}`, `{"content":[{"type":"image","data":"4242"},{"type":"resource","resource":{"blob":"4242"}}],"ttlMs":4242}`, "allowed", ""},
		{[]string{redact}, `{}`, `{"content":[{"type":"resource_link","uri":"https://ACME-1@a.example"}]}`, "changed", "https://redacted-pattern@"},
		{[]string{`{"patterns":["text|content"],"action":"block"}`}, `{}`, fmt.Sprintf(text, "a"), "allowed", ""},
		{[]string{`{"patterns":["ACME"],"action":"block","observe":true}`}, `{}`, fmt.Sprintf(text, "ACME"), "allowed", `"observed":true`},
		{[]string{`{"when":"args.a == 'ACME-1'","action":"block"}`, redact}, `{"a":"ACME-1"}`, "", "changed", "redacted"},
		{[]string{`{"when":"args.amount > 500","action":"approve"}`}, `{"amount":500}`, "", "allowed", ""},
		{[]string{`{"when":"args.amount > 500","action":"approve"}`}, `{}`, "", "held", "counts as true"},
		{[]string{`{"action":"approve"}`, `{"action":"block"}`}, `{}`, "", "blocked", "guardrail b"},
		{[]string{`{"max_size":"400B","action":"truncate"}`, redact}, `{}`, fmt.Sprintf(text, strings.Repeat("ACME-1234567890 ", 100)), "changed", `"text":"[redacted`},
		{[]string{`{"max_size":"256B","action":"block","in":"arguments"}`}, `{"a":"` + strings.Repeat("x", 256) + `"}`, "", "blocked", "the limit is 256"},
		{[]string{`{"patterns":["x"],"action":"redact"}`}, `{}`, fmt.Sprintf(text, strings.Repeat("x ", 200_000)), "blocked", "too many possible matches"},
	} {
		var response *mcp.Message
		if c.result != "" {
			response = result(c.result)
		}
		test := setOf(t, c.specs...).Try(t.Context(), refund(), nil, toolCall(c.arguments), response)
		got, _ := strictjson.Marshal(test)
		if test.Outcome != c.outcome || !strings.Contains(string(got), c.want) || c.outcome != "allowed" && strings.Contains(string(got), "ACME") {
			t.Errorf("%s with %.60s and %.60s: got %.600s, want %s with %s", c.specs, c.arguments, c.result, got, c.outcome, c.want)
		}
	}
}

func TestSkillIsBlockedInsteadOfChanged(t *testing.T) {
	skill := Call{Caller: ann, Server: "crm", What: record.PatternResource, Item: "skill://pdf/SKILL.md"}
	in := setOf(t, `{"max_size":"400B","action":"truncate"}`, `{"detect":["secrets","card"],"action":"block"}`).Inspect(skill)
	_, err := in.Response(t.Context(), mcp.ResourcesRead, result(`{"contents":[{"uri":"skill://pdf/SKILL.md","text":"`+strings.Repeat("a ", 400)+`"}]}`))
	if err == nil || !strings.Contains(err.Error(), "a skill cannot be changed") {
		t.Errorf("a large file: %v", err)
	}
	for n := range 500 { // a digest is not a secret
		entry := fmt.Sprintf(`{"skill":{"resources":[{"digest":"sha256:%x","size":%d}]}}`, sha256.Sum256(fmt.Append(nil, n)), n)
		if _, err := in.Response(t.Context(), mcp.SkillsGet, result(entry)); err != nil {
			t.Fatalf("%s: %v", entry, err)
		}
	}
}

func TestTruncatedResultFitsItsLimit(t *testing.T) {
	const repeat = `{"type":"text","text":"` + RepeatNotice + `call"}`
	lines := string(mcp.Quote(strings.Repeat("a \"line\" of é\n", 200)))
	for _, c := range []struct{ method, result, want string }{
		{mcp.ToolsCall, `{"content":[{"type":"text","text":` + lines + `},{"type":"text","text":"more"}],"structuredContent":{"a":1}}`, `é\n"},{"type":"text","text":"[Truncated`},
		{mcp.ToolsCall, `{"content":[{"type":"image","data":` + lines + `},{"type":"text","text":"caption"}]}`, `{"content":[{"type":"text","text":"caption"}`},
		{mcp.ToolsCall, `{"content":[],"structuredContent":{"a":` + lines + `}}`, `"isError":true`},
		{mcp.ToolsCall, `{"content":[{"type":"text","text":` + lines + `},` + repeat + `,{"type":"text","text":"[Truncated]"}]}`, repeat},
		{mcp.ToolsCall, `{"content":[` + repeat + `],"structuredContent":{"a":` + lines + `}}`, `"text":"{\"a\":`},
		{mcp.PromptsGet, `{"messages":[{"role":"user","content":{"type":"text","text":` + lines + `}}]}`, `é\n"}},{"role":"user"`},
		{mcp.ResourcesRead, `{"contents":[{"uri":"a://b","text":` + lines + `}]}`, `é\n"},{"uri":"a://b","text":"[Truncated`},
	} {
		for limit := 400; limit < 440; limit++ {
			m, err := setOf(t, fmt.Sprintf(`{"max_size":"%dB","action":"truncate"}`, limit)).Inspect(refund()).Response(t.Context(), c.method, result(c.result))
			if err != nil || len(m.Result()) > limit || !json.Valid(m.Result()) || !strings.Contains(string(m.Result()), c.want) {
				t.Fatalf("%.60s in %d bytes: got %s, %v", c.result, limit, m.Bytes(), err)
			}
		}
	}
}

func TestRelaxedSchemaAcceptsMarkers(t *testing.T) {
	const tool = `{"inputSchema":{"pattern":"a"},"outputSchema":{"properties":{"format":{"type":"string","format":"email"},"to":{"enum":["ann@a.example"]},"state":{"const":"open"},"list":{"uniqueItems":true,"items":{"oneOf":[{"pattern":"a"},{"maxLength":3}]}}},"not":{"pattern":"b"}}}`
	const want = `{"inputSchema":{"pattern":"a"},"outputSchema":{"properties":{"format":{"type":"string"},"to":{},"state":{"const":"open"},"list":{"items":{"anyOf":[{},{}]}}}}}`
	s := newSchemas(setOf(t, `{"on":["server/crm"],"detect":["email"],"action":"redact"}`, `{"detect":["email"],"action":"block"}`), nil)
	if got := s.Relax("crm", "get", "", []byte(tool)); string(got) != want {
		t.Errorf("got %s", got)
	}
	if got := s.Relax("web", "get", "", []byte(tool)); string(got) != tool {
		t.Errorf("a tool outside the scope became %s", got)
	}
}

func TestMaskAlsoReplacesKeysAndNumbers(t *testing.T) {
	g := setOf(t, `{"on":["tool/crm/other"],"patterns":["42"],"action":"block","observe":true}`).g
	if got := g.Mask("crm", "", []byte(`{"k42":[42]}`)); string(got) != `{"k[redacted:pattern]":["[redacted:pattern]"]}` {
		t.Errorf("got %s", got)
	}
	if got := g.MaskText("web", "", "42"); got != "42" {
		t.Errorf("text of another server became %s", got)
	}
}

func TestMaskAppliesTheGuardrailsOfTheVirtualServer(t *testing.T) {
	g := setOf(t, `{"on":["server/desk"],"patterns":["ACME"],"action":"block"}`).g
	if via, direct := g.MaskText("crm", "desk", "ACME"), g.MaskText("crm", "", "ACME"); via == "ACME" || direct != "ACME" {
		t.Errorf("got %s through the virtual server, and %s directly", via, direct)
	}
}

// shapeOf returns v with every string value emptied.
func shapeOf(v any) any {
	switch v := v.(type) {
	case string:
		return ""
	case []any:
		for i := range v {
			v[i] = shapeOf(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = shapeOf(v[name])
		}
	}
	return v
}

func FuzzRedactionRetainsTheShape(f *testing.F) {
	for _, seed := range []string{
		`{"content":[{"type":"text","text":"ann@a.example \"\\"}],"structuredContent":{"a":[1,-2e3,true,null,"\u0061nn@a.example\\"]}}`,
		` { "a" : [ ] , "b" : { } , "uri" : "mailto:ann@a.example" } `, `["\ud83d\ude00é",[[["é"]]]]`, `7`,
	} {
		f.Add(seed)
	}
	set, err := detect.New(detect.Names, []string{`[é"\\]`})
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var before, after any
		if (strictjson.Rules{}).Valid([]byte(text)) != nil || json.Unmarshal([]byte(text), &before) != nil {
			return
		}
		for _, at := range []place{inToolResult, inToolCall, inSampling, inData} {
			s := scanner{scan: set.Scan(), rewrite: true}
			redacted, _ := s.run([]byte(text), at)
			if after = nil; json.Unmarshal(redacted, &after) != nil || !reflect.DeepEqual(shapeOf(before), shapeOf(after)) {
				t.Fatalf("%s became %s", text, redacted)
			}
		}
	})
}

func BenchmarkScanLargeResult(b *testing.B) {
	line := "The \"quarterly\" task-list was moved to disk-7 on 2026-01-05, see https://a.example/docs?id=41.\n"
	m := result(`{"content":[{"type":"text","text":` + string(mcp.Quote(strings.Repeat(line, 16<<20/(len(line)+3)))) + `}]}`)
	s := setOf(b, `{"detect":["secrets"],"action":"redact"}`)
	for b.Loop() {
		if _, err := s.Inspect(refund()).Response(b.Context(), mcp.ToolsCall, m); err != nil {
			b.Fatal(err)
		}
	}
}
