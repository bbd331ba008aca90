package guardrail

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/detect"
)

const card = "4111 1111 1111 1111"

// inspect passes one payload through the guardrails of s, and returns the payload that is delivered.
func inspect(t *testing.T, s *Set, c Call, k kind, method, text string) (string, error) {
	t.Helper()
	if !json.Valid([]byte(text)) {
		t.Fatalf("invalid JSON: %s", text)
	}
	in, m, err := s.Inspect(c), mcp.Request(mcp.NumberID(1), method, []byte(text)), error(nil)
	switch k {
	case kindRequest:
		if m, err = in.ChangeRequest(t.Context(), m); err == nil {
			_, err = in.DecideRequest(t.Context(), m)
		}
	case kindEvent:
		m, err = in.Event(t.Context(), m)
	case kindReply:
		m, err = in.Reply(t.Context(), method, result(text))
	case kindResult:
		m, err = in.Response(t.Context(), method, result(text))
	case kindError:
		m, err = in.Response(t.Context(), method, mcp.Failed(mcp.NumberID(1), &mcp.Error{Code: 1, Message: "failed", Data: []byte(text)}))
	}
	if err != nil {
		return "", err
	}
	return string(payloadOf(m, k, method).text), nil
}

func TestChosenNamesAreData(t *testing.T) {
	const field, sampling = `{"requestedSchema":{"type":"object","properties":{NAME:{"description":VALUE}}}}`, `{"messages":[{"role":"user","content":%s}]}`
	names := map[string]bool{}
	for _, defined := range members {
		for name := range defined {
			names[name] = true
		}
	}
	s := setOf(t, `{"detect":["card"],"in":"both","action":"block"}`)
	for _, c := range []struct {
		kind         kind
		method, text string
	}{
		{kindRequest, mcp.ToolsCall, `{"name":"a","arguments":{NAME:VALUE}}`},
		{kindRequest, mcp.ToolsCall, `{"name":"a","_meta":{"a":{NAME:VALUE}}}`},
		{kindRequest, mcp.ToolsCall, `{"name":"a","task":{"a":{NAME:VALUE}}}`},
		{kindRequest, mcp.ToolsCall, `{"name":"a","inputResponses":{NAME:{"action":"accept","content":{NAME:VALUE}}}}`},
		{kindRequest, mcp.Complete, `{"ref":{"type":"ref/prompt","name":"a"},"context":{"arguments":{NAME:VALUE}}}`},
		{kindRequest, "acme/run", `{NAME:VALUE}`},
		{kindReply, mcp.ElicitationCreate, `{"action":"accept","content":{NAME:VALUE}}`},
		{kindReply, mcp.SamplingCreate, `{"role":"assistant","content":[{"type":"tool_use","input":{NAME:VALUE}}]}`},
		{kindReply, "acme/ask", `{"a":{NAME:VALUE}}`},
		{kindEvent, mcp.ElicitationCreate, field},
		{kindEvent, mcp.SamplingCreate, `{"tools":[{"name":"a","inputSchema":{"properties":{NAME:{"title":VALUE}}}}]}`},
		{kindEvent, mcp.SamplingCreate, `{"metadata":{NAME:VALUE}}`},
		{kindEvent, mcp.SamplingCreate, fmt.Sprintf(sampling, `{"type":"tool_result","structuredContent":{NAME:VALUE}}`)},
		{kindEvent, mcp.LogMessage, `{"level":"info","data":{NAME:VALUE}}`},
		{kindEvent, "notifications/acme", `{NAME:VALUE}`},
		{kindEvent, mcp.ToolsCall, `{NAME:VALUE}`},
		{kindResult, mcp.ToolsCall, `{"inputRequests":{NAME:{"params":{"message":VALUE},"method":"elicitation/create"}}}`},
		{kindResult, mcp.ToolsCall, `{"inputRequests":{"a":{"method":"elicitation/create","params":` + field + `}}}`},
		{kindResult, mcp.ToolsCall, `{"inputRequests":{"a":{"method":"acme/ask","params":{NAME:VALUE}}}}`},
		{kindResult, mcp.ToolsCall, `{"content":[{"type":"text","text":"a","_meta":{NAME:VALUE}}]}`},
		{kindResult, mcp.ToolsCall, `{"content":[{"type":"text",NAME:VALUE}]}`},
		{kindResult, mcp.ToolsCall, `{"content":[{"type":"image","data":{NAME:VALUE}}]}`},
		{kindResult, mcp.SkillsGet, `{"skill":{"frontmatter":{NAME:VALUE}}}`},
		{kindResult, "acme/run", `{NAME:VALUE}`},
		{kindError, mcp.ToolsCall, `{NAME:VALUE}`},
	} {
		check := func(name, value string) {
			text := strings.NewReplacer("NAME", `"`+name+`"`, "VALUE", `"`+value+`"`).Replace(c.text)
			if _, err := inspect(t, s, refund(), c.kind, c.method, text); err == nil {
				t.Errorf("the %s %s of %s passed", c.kind, text, c.method)
			}
		}
		check(card, "a")
		for name := range names {
			check(name, card)
		}
	}
}

func TestProtocolIsNotContent(t *testing.T) {
	s := setOf(t, `{"patterns":["[a-z0-9]"],"in":"both","action":"block"}`)
	for _, c := range []struct {
		kind         kind
		method, text string
	}{
		{kindRequest, mcp.ToolsCall, `{"name":"a","arguments":{},"requestState":"a","task":{"ttl":1},"inputResponses":{"A":{"action":"accept","content":{}}},` +
			`"_meta":{"progressToken":1,"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientInfo":{"name":"a"}}}`},
		{kindRequest, mcp.Complete, `{"ref":{"type":"ref/prompt","name":"a"},"argument":{"name":"A","value":""}}`},
		{kindResult, mcp.ToolsCall, `{"resultType":"complete","isError":false,"content":[{"data":"a1","type":"audio","mimeType":"audio/mp3",` +
			`"annotations":{"audience":["user"],"priority":1,"lastModified":"2026-01-12T15:00:58Z"}}]}`},
		{kindResult, mcp.ResourcesRead, `{"ttlMs":1,"cacheScope":"public","contents":[{"uri":"A:","blob":"a1","mimeType":"text/html;profile=mcp-app"}]}`},
		{kindResult, mcp.PromptsGet, `{"requestState":"a","inputRequests":{"A":{"method":"elicitation/create","params":{"mode":"form",` +
			`"requestedSchema":{"type":"object","properties":{"A":{"type":"string","format":"email"}},"required":["A"]}}}}}`},
		{kindEvent, mcp.SamplingCreate, `{"maxTokens":1,"messages":[{"role":"user","content":{"type":"image","data":"a1","mimeType":"image/png"}}]}`},
		{kindEvent, mcp.Progress, `{"progressToken":"a","progress":1,"total":2,"message":""}`},
	} {
		if _, err := inspect(t, s, refund(), c.kind, c.method, c.text); err != nil {
			t.Errorf("%s: %v", c.text, err)
		}
	}
}

func TestFormKeepsItsChoicesOrIsBlocked(t *testing.T) {
	for _, c := range []struct {
		field              string
		arguments, results bool // whether a guardrail for that direction blocks the form
	}{
		{`{"enum":["a",X]}`, true, true},
		{`{"oneOf":[{"const":X,"title":"Ann"}]}`, true, true},
		{`{"type":"array","items":{"anyOf":[{"const":X}]}}`, true, true},
		{`{"type":"array","items":{"enum":["a"]},"default":[X]}`, true, true},
		{`{"default":X}`, true, true},
		{`{"oneOf":[{"const":"a","title":X}]}`, false, true},
		{`{"enum":["a"],"enumNames":[X]}`, false, true},
		{`{"title":X,"description":X}`, false, false},
	} {
		form := `{"message":"Choose","requestedSchema":{"properties":{"to":` + strings.ReplaceAll(c.field, "X", `"ann@a.example"`) + `}}}`
		for in, want := range map[string]bool{record.InArguments: c.arguments, record.InResults: c.results, record.InBoth: c.results} {
			s := setOf(t, `{"detect":["email"],"action":"redact","in":"`+in+`"}`)
			_, legacy := inspect(t, s, refund(), kindEvent, mcp.ElicitationCreate, form)
			got, modern := inspect(t, s, refund(), kindResult, mcp.ToolsCall, `{"inputRequests":{"a":{"method":"elicitation/create","params":`+form+`}}}`)
			if (legacy != nil) != want || (modern != nil) != want || !want && strings.Contains(got, "ann@") != (in == record.InArguments) {
				t.Errorf("%s in %s: got %s, %v, %v", c.field, in, got, legacy, modern)
			}
		}
	}
	s := setOf(t, `{"detect":["email"],"action":"redact"}`)
	const login = `{"mode":"url","url":"https://a.example/?hint=ann@a.example"}`
	if got, err := inspect(t, s, refund(), kindError, mcp.ToolsCall, `{"elicitations":[`+login+`]}`); err == nil {
		t.Errorf("a link became %s", got)
	}
}

func TestImmutableFilesAreBlockedInsteadOfChanged(t *testing.T) {
	for _, spec := range []string{`{"detect":["card"],"action":"redact"}`, `{"max_size":"400B","action":"truncate"}`} {
		s := setOf(t, spec)
		s.g.upstreams = fakeUpstreams{inSkill: func(_, uri string) bool { return strings.HasPrefix(uri, "file:///pdf/") }}
		for _, c := range []struct{ uri, mimeType, want string }{
			{"ui://cart", "text/html", anAppView},
			{"https://a.example/cart", "text/html;profile=mcp-app", anAppView},
			{"skill://pdf/a.md", "text/markdown", aSkill},
			{"file:///pdf/a.md", "text/markdown", aSkill},
			{"file:///notes.md", "text/markdown", ""},
		} {
			file := fmt.Sprintf(`{"uri":%q,"mimeType":%q,"text":%q}`, c.uri, c.mimeType, strings.Repeat(card+", ", 40))
			block := `{"type":"resource","resource":` + file + `}`
			for method, text := range map[string]string{
				mcp.ResourcesRead: `{"contents":[` + file + `]}`, mcp.ToolsCall: `{"content":[` + block + `]}`, mcp.PromptsGet: `{"messages":[{"role":"user","content":` + block + `}]}`,
			} {
				_, err := inspect(t, s, refund(), kindResult, method, text)
				if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
					t.Errorf("%s for %s in %s: %v", spec, c.uri, method, err)
				}
			}
		}
		text := fmt.Sprintf(`{"content":[{"type":"resource","resource":{"uri":"ui://a","text":"a"}},{"type":"text","text":%q}]}`, strings.Repeat(card+", ", 40))
		if got, err := inspect(t, s, refund(), kindResult, mcp.ToolsCall, text); err != nil || got == text {
			t.Errorf("%s beside an intact view: %v", spec, err)
		}
	}
}

func redactString(t testing.TB, set *detect.Set, text string) string {
	t.Helper()
	s := scanner{scan: set.Scan(`pass"word\1`), rewrite: true}
	redacted, err := s.run(mcp.Quote(text), inData)
	if err != nil {
		t.Fatal(err)
	}
	text, _ = mcp.Text(redacted)
	return text
}

func TestEmbeddedJSONStaysValid(t *testing.T) {
	set, err := detect.New(detect.Names, []string{`\bEMP-\d+`, `"pin": ?"\d+"`, `ID\[\d+\]`, `2019`, `token:\S+`})
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		`{"cc": 4111111111111111, "n": 1}`:                 `{"cc": "[redacted:card]", "n": 1}`,
		"Rows:\n[4111111111111111]\n{\"a\":20190.5}\n2019": "Rows:\n[\"[redacted:card]\"]\n{\"a\":\"[redacted:pattern]0.5\"}\n[redacted:pattern]",
		`{"a":"{\"cc\":4111111111111111}"}`:                `{"a":"{\"cc\":\"[redacted:card]\"}"}`,
		`{"a":"\ud83d\ude00 \u00e9 ann\u0040a.example\n"}`: `{"a":"😀 é [redacted:email]\n"}`,
		`["4111\u00a01111\u00a01111\u00a01111"]`:           `["[redacted:card]"]`,
		`["a\nEMP-1", "pass\"word\\1", "it\u2019s"]`:       `["a\n[redacted:pattern]", "[redacted:credential]", "it[redacted:pattern]s"]`,
		`{"a@a.example":1,"b@a.example":2}`:                `{"[redacted:email]":1,"[redacted:email]#2":2}`,
		`{"pin": "12"}`:                                    `{"[redacted:pattern]": "[redacted:pattern]"}`,
		`{"a":"token:1"}tail end`:                          `{"a":"[redacted:pattern]"}[redacted:pattern] end`,
		`{"card_number":4131034282458809939}`:              `{"card_number":"[redacted:card]"}`,
		`ID[12] {"cc": 4111111111111111`:                   `[redacted:pattern] {"cc": [redacted:card]`,
	} {
		if got := redactString(t, set, text); got != want {
			t.Errorf("%s became %s, want %s", text, got, want)
		}
	}
}

func TestEscapesInEmbeddedJSONHideNothing(t *testing.T) {
	set, err := detect.New(detect.Names, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, value := range []string{`ann\u0040a.example`, `pass\"word\\1`, `hooks.slack.com\/services\/` + strings.Repeat(`T0aB1cD2eF\/`, 5), `\udb40\udc41`} {
		if got := redactString(t, set, `["`+value+`"]`); !strings.HasPrefix(got, `["[redacted:`) || !strings.HasSuffix(got, `]"]`) {
			t.Errorf("%s became %s", value, got)
		}
	}
}

func FuzzEmbeddedJSONStaysValid(f *testing.F) {
	g := rand.New(rand.NewPCG(1, 2))
	parts := []string{"a", "7", "é", `\n`, `\\`, `\"`, `\u00e9`, `\u0037`, `\ud83d\ude00`, `\ud83d`, `\u2077`, "[7]", `{\"a\":7}`, " "}
	for range 300 {
		var text strings.Builder
		for range g.IntN(8) {
			text.WriteString(parts[g.IntN(len(parts))])
		}
		f.Add(fmt.Sprintf(`{"%s" : [-7.5e7,true,"%[1]s"],"a":{}}`, &text))
	}
	set, err := detect.New(detect.Names, []string{`7`, `é.`, `\\.`, `e,"`, `a":.`})
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got := redactString(t, set, text)
		if strings.HasPrefix(text, `{"`) && json.Valid([]byte(text)) && !json.Valid([]byte(got)) || strings.Contains(got, "7") && !strings.Contains(got, "#") && !strings.Contains(got, `\u`) {
			t.Errorf("%s became %s", text, got)
		}
	})
}

func TestBracketsAreSearchedOnce(t *testing.T) {
	for _, unit := range []string{"[", `{"a":`, `["`, "[1x"} { // a quadratic search would take hours
		for from, to := range strictjson.Embedded([]byte(strings.Repeat(unit, 1<<20/len(unit)))) {
			t.Fatalf("%s: found JSON from %d to %d", unit, from, to)
		}
	}
}

func TestIDsAreNotCardsInValuesOrInText(t *testing.T) {
	set, err := detect.New([]string{detect.Card}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for format, isCard := range map[string]bool{
		`{"id":%s}`: false, `{"order_id":"%s"}`: false, `{"order":%s}`: false, `{"orders":[1,%s]}`: false,
		`{"note":"%s"}`: true, `{"number":%s}`: true, `{"n":%s,"cvv":123}`: true, `{"rows":[["ann",%s]]}`: true,
	} {
		value := fmt.Sprintf(format, "4111111111111111")
		for _, text := range [][]byte{[]byte(value), mcp.Quote(value)} {
			s := scanner{scan: set.Scan()}
			if _, err := s.run(text, inData); err != nil || (s.counts != nil) != isCard {
				t.Errorf("%s: found %v, %v", text, s.counts, err)
			}
		}
	}
}

func TestNameOfAMemberMakesANumberACard(t *testing.T) {
	s := setOf(t, `{"detect":["card"],"action":"redact"}`)
	for name, want := range map[string]bool{"id": false, "cardNumber": true} {
		if _, err := inspect(t, s, refund(), kindResult, mcp.ToolsCall, `{"structuredContent":{"`+name+`":4131034282458809939}}`); (err != nil) != want {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestScanLimitCannotSkipTheGuardrail(t *testing.T) {
	s := setOf(t, `{"detect":["secrets","card"],"in":"arguments","action":"block","on_error":"allow"}`)
	_, err := inspect(t, s, refund(), kindRequest, mcp.ToolsCall, `{"arguments":{"a":"`+strings.Repeat("sk-proj-", 100_000)+`","b":"`+card+`"}}`)
	if b, ok := errors.AsType[*Blocked](err); !ok || !b.Failed {
		t.Errorf("too many possible matches: %v", err)
	}

	text := []byte(`{"content":{"a":"` + strings.Repeat("a", 10_000) + `"}}`)
	late := payload{kind: kindReply, text: text, scanned: map[*Rule]time.Duration{s.rules[0]: detect.Timeout + time.Second}}
	err = s.Inspect(refund()).run(t.Context(), s.rules[0], &late)
	if b, ok := errors.AsType[*Blocked](err); !ok || !b.Failed || !strings.Contains(b.Reason, "more than 10s") {
		t.Errorf("earlier replies have used the time: %v", err)
	}
	if _, err := inspect(t, s, refund(), kindRequest, mcp.ToolsCall, `{"arguments":`+string(text)+`}`); err != nil {
		t.Errorf("the next call: %v", err)
	}
}

func BenchmarkScanStructure(b *testing.B) {
	rows := `[` + strings.Repeat(`{"id":12345,"title":"Fix the \"quarterly\" list","state":"open","body":"See disk-7.\nThanks","tags":["a","b"]},`, 10_000) + `1]`
	s := setOf(b, `{"detect":["secrets"],"action":"redact"}`)
	for name, text := range map[string]string{
		"small":      `{"content":[{"type":"text","text":"` + strings.Repeat("a log line\\n", 85) + `"}]}`,
		"structured": `{"content":[],"structuredContent":{"rows":` + rows + `}}`,
		"embedded":   `{"content":[{"type":"text","text":` + string(mcp.Quote(rows)) + `}]}`,
	} {
		m := result(text)
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := s.Inspect(refund()).Response(b.Context(), mcp.ToolsCall, m); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// A REST tool returns text that is not valid UTF-8 as a blob.
func TestABlobOfTextIsScanned(t *testing.T) {
	s := setOf(t, `{"detect":["card"],"in":"both","action":"redact"}`)
	blob := base64.StdEncoding.EncodeToString([]byte("caf\xe9,4111 1111 1111 1111"))
	for kind, blocked := range map[string]bool{"text/csv": true, "application/json": true, "application/pdf": false} {
		result := `{"content":[{"type":"resource","resource":{"uri":"attachment:///a","blob":"` + blob + `","mimeType":"` + kind + `"}}]}`
		if _, err := inspect(t, s, refund(), kindResult, mcp.ToolsCall, result); (err != nil) != blocked {
			t.Errorf("%s: %v", kind, err)
		}
	}
}
