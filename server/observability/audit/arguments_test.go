package audit

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

func storedArguments(t *testing.T, rule record.AuditRule, arguments string) string {
	t.Helper()
	stored := (&Log{redactor: fakeRedactor{}}).arguments(&rule, &rawEvent{message: call(alice, arguments).Message})
	if len(stored) > maxArguments || !json.Valid(stored) {
		t.Fatalf("%d bytes: %s", len(stored), stored)
	}
	return string(stored)
}

func TestPlainArgumentsLoseOnlySecrets(t *testing.T) {
	rule := record.AuditRule{Arguments: record.ArgumentsPlain}
	const arguments = `{"name":"DB_PASSWORD","value":"x","url":"https://a.example/?api_key=x","max_tokens":4711,"footprint":"small"}`
	want := `{"name":"DB_PASSWORD","value":"(hidden)","url":"https://a.example/?api_key=HIDDEN","max_tokens":4711,"footprint":"small"}`
	if got := storedArguments(t, rule, arguments); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	rule.Fields = []string{"value"}
	if got := storedArguments(t, rule, arguments); got != `{"value":"(hidden)"}` {
		t.Errorf("got %s", got)
	}
}

func TestLongArgumentsKeepAMarkedBeginning(t *testing.T) {
	rule := record.AuditRule{Arguments: record.ArgumentsPlain}
	got := storedArguments(t, rule, `{"a":"delete `+strings.Repeat(`é\n\u0001`, 2000)+`","b":[`+strings.Repeat("1,", 3000)+`1],"city":"Lisbon"}`)
	for _, want := range []string{`"a":"delete é\n`, `… (cut from 8007 bytes)"`, `"b":"[1,1,`, `… (cut from 6003 bytes)"`, `"city":"Lisbon"`} {
		if !strings.Contains(got, want) {
			t.Errorf("%s lacks %s", got, want)
		}
	}
	var many strings.Builder
	many.WriteString(`{"a":1`)
	for i := range 1000 {
		fmt.Fprintf(&many, `,"argument%d":1`, i)
	}
	for _, rule.Arguments = range []record.AuditArguments{record.ArgumentsPlain, record.ArgumentNames} {
		if got := storedArguments(t, rule, many.String()+"}"); !strings.Contains(got, ` more"`) {
			t.Errorf("nothing counts the omitted arguments: %s", got)
		}
	}
}

func TestEventOfAnEarlierReleaseIsRedactedWhenRead(t *testing.T) {
	const hashed = `{"password":"0123456789abcdef0123456789abcdef"}`
	for stored, want := range map[string]string{
		`{"z":"TOKEN=x","a":1}`: `{"z":"TOKEN=HIDDEN","a":1}`,
		hashed:                  hashed,
		`["password"]`:          `["password"]`,
	} {
		row := RowOf("n1", &auditstore.Row{Type: "resource", Resource: "crm/db://bob:x@host/a?token=x", Details: auditstore.Details{Arguments: []byte(stored)}})
		if string(row.Details.Arguments) != want || row.ResourceID != "crm/db://HIDDEN@host/a?token=HIDDEN" {
			t.Errorf("%s is shown as %s, about %s", stored, row.Details.Arguments, row.ResourceID)
		}
		shows := func(word string) bool { return (&textMatcher{words: []string{word}}).match(row) }
		if shows("token=x") || !shows("host/a?token") {
			t.Error("a search must match the redacted event, not the stored one")
		}
	}
}
