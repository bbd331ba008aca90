package guardrail

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	redactCards = `"detect":["card"],"in":"results","action":"redact"`
	cardResult  = `{"content":[{"type":"text","text":"4111 1111 1111 1111"}]}`
)

// checkResult returns m after the guardrails that marks lacks, and the marks of the guardrails that ran.
func checkResult(t *testing.T, s *Set, c Call, m *mcp.Message, marks string, taints ...string) (*mcp.Message, string) {
	t.Helper()
	c.History = new(History)
	if in := s.Inspect(c); in != nil {
		in.taints = append([]string{}, taints...)
		in.ForStored(marks)
		var err error
		if m, err = in.Response(t.Context(), mcp.ToolsCall, m); err != nil {
			t.Fatal(err)
		}
	}
	return m, c.History.Passed()
}

func hasCard(m *mcp.Message) bool { return strings.Contains(string(m.Bytes()), "4111") }

func TestUnchangedGuardrailThatBeginsToApplyChecksAStoredResult(t *testing.T) {
	for scope, change := range map[string]func(*Call){
		`"who":["group:corp#temps"]`:            func(c *Call) { c.Caller.Groups = []string{"temps"} },
		`"when":"'temps' in caller.groups"`:     func(c *Call) { c.Caller.Groups = []string{"temps"} },
		`"when":"'guest' in caller.scopes"`:     func(c *Call) { c.Caller.Scopes = []string{"guest"} },
		`"when":"caller.client == 'bot'"`:       func(c *Call) { c.Caller.ClientID = "bot" },
		`"when":"ip == '192.0.2.1'"`:            func(c *Call) { c.Remote = "192.0.2.1" },
		`"when":"tool.read_only"`:               func(c *Call) { c.ReadOnly = true },
		`"when":"tool.destructive"`:             func(c *Call) { c.Destructive = true },
		`"on":["server/desk"]`:                  func(c *Call) { c.Via = "desk" },
		`"when":"'untrusted' in caller.taints"`: func(*Call) {},
	} {
		s, c := setOf(t, `{`+redactCards+`,`+scope+`}`, `{"detect":["secrets"],"action":"block"}`), refund()
		c.Caller = new(*ann)
		stored, marks := checkResult(t, s, c, result(cardResult), "")
		change(&c)
		if read, _ := checkResult(t, s, c, stored, marks, "untrusted"); !hasCard(stored) || hasCard(read) {
			t.Errorf("%s: stored %s, read %s", scope, stored.Bytes(), read.Bytes())
		}
	}
}

func TestReadSkipsOnlyPassedGuardrails(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/down" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, `{"decision":"allow"}`)
	}))
	defer service.Close()
	webhook := `"in":"results","on_error":"allow","timeout":"30s","webhook":"` + service.URL
	nothing, joinGroup := func(*Rule, *Call) {}, func(_ *Rule, c *Call) { c.Caller.Groups = []string{"temps"} }
	for name, test := range map[string]struct {
		specs  []string // the test counts the checks of the first
		change func(*Rule, *Call)
		checks uint64
	}{
		"passed":            {[]string{redactCards}, joinGroup, 1},
		"new revision":      {[]string{redactCards}, func(r *Rule, _ *Call) { r.Revision++ }, 2},
		"reused revision":   {[]string{redactCards}, func(r *Rule, _ *Call) { r.updated++ }, 2},
		"abridged argument": {[]string{redactCards + `,"when":"has(args.a)"`}, func(_ *Rule, c *Call) { c.Unknown = []string{"*"} }, 1},
		"time":              {[]string{redactCards + `,"when":"now.getFullYear() < 2000"`}, nothing, 2},
		"taint":             {[]string{`"taint":"untrusted"`}, nothing, 2},
		"webhook":           {[]string{webhook + `"`}, nothing, 1},
		"webhook and group": {[]string{webhook + `"`}, joinGroup, 2},
		"failed webhook":    {[]string{webhook + `/down"`}, nothing, 2},
		"changed content":   {[]string{`"detect":["secrets"],"in":"results","action":"block"`, redactCards + `,"who":["group:corp#temps"]`}, joinGroup, 2},
	} {
		for i, spec := range test.specs {
			test.specs[i] = "{" + spec + "}"
		}
		s, c := setOf(t, test.specs...), refund()
		s.g.transport, c.Caller, c.Stored = service.Client().Transport, new(*ann), true
		stored, marks := checkResult(t, s, c, result(cardResult), "")
		test.change(s.rules[0], &c)
		if checkResult(t, s, c, stored, marks); s.rules[0].counters.checks.Load() != test.checks {
			t.Errorf("%s: got %d checks, want %d", name, s.rules[0].counters.checks.Load(), test.checks)
		}
	}
}

func TestMarksFitInAnID(t *testing.T) {
	for _, n := range []int{0, 40} {
		m, marks := checkResult(t, setOf(t, slices.Repeat([]string{`{` + redactCards + `}`}, n)...), refund(), result(cardResult), "")
		if _, err := mcp.Parse(m.WithID(mcp.TextID(marks)).Bytes(), mcp.FromUpstream); err != nil {
			t.Errorf("%d guardrails: %v", n, err)
		}
	}
}

const goldenMarks = "UIWczOceXZjKVYDv"

func TestMarksMatchTheirFormat(t *testing.T) {
	s := setOf(t, `{`+redactCards+`}`, `{`+redactCards+`,"when":"tool.read_only"}`)
	if _, marks := checkResult(t, s, refund(), result(cardResult), ""); marks != goldenMarks {
		t.Errorf("got %q", marks)
	}
}

func FuzzMarks(f *testing.F) {
	for _, marks := range []string{"", "0", goldenMarks, goldenMarks[1:]} {
		f.Add(marks)
	}
	s := setOf(f, `{`+redactCards+`}`)
	f.Fuzz(func(t *testing.T, marks string) {
		if m, _ := checkResult(t, s, refund(), result(cardResult), marks); hasCard(m) != strings.Contains(marks, goldenMarks[:markLength]) {
			t.Errorf("got %s", m.Bytes())
		}
	})
}
