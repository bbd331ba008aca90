package audit

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// Every kind of record that rows of changes have can be shown: a new one is forgotten here first.
func TestEveryChangedRecordIsShown(t *testing.T) {
	kinds := 0
	for table := range 256 {
		row := record.ChangeRow{Number: 1, Table: uint8(table), After: record.Raw{0xa0}} // an empty map
		_, after, err := fsm.Changed(&row)
		if err != nil {
			t.Fatal(err)
		}
		if after == nil {
			continue
		}
		kinds++
		if name := typeName(after); apiForm(after, nil) == nil {
			t.Errorf("a row about a %s shows nothing of it", name)
		}
	}
	if kinds < 18 {
		t.Errorf("%d kinds of records, want 18 at least", kinds)
	}
}

func TestChangeIsShownAsTheAdminAPIShowsIt(t *testing.T) {
	change := record.ChangeRow{
		Number: 17, At: record.LogTimeAt(time.UnixMilli(1_800_000_000_123)), Actor: record.Principal{Issuer: "https://idp", Subject: "alice"},
		Origin: record.Origin{Address: "10.1.2.3", Agent: "curl", Action: "upstreams.put"}, On: "upstream/crm", Revision: 9, Table: tableOf(t, "*record.Upstream"),
		After: encoded(t, &record.Upstream{Alias: "crm", Transport: "http", URL: "http://a/", RequestTimeout: 90_000}),
	}
	want := `{"id":"s-17","timestamp":"2027-01-15T08:00:00.123Z","user":"user:https://idp#alice","action":"upstreams.put","resource_type":"upstream","resource_id":"crm",` +
		`"details":{"outcome":"ok","revision":9,"after":{"alias":"crm","transport":"http","url":"http://a/","request_timeout":"1m30s"}},"ip_address":"10.1.2.3","user_agent":"curl"}`
	if got := text(t, RowOfChange(&change)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	data, err := record.Marshal(&change)
	if err != nil {
		t.Fatal(err)
	}
	if got := text(t, RowOf("n1", &auditstore.Row{Number: 5, Details: auditstore.Details{Change: data}})); got != want {
		t.Errorf("moved to a chain it is\n%s, want\n%s", got, want)
	}
}

func TestRowHasNineColumns(t *testing.T) {
	row := RowOf("n1", &auditstore.Row{
		Number: 5, Time: 1_800_000_000_123_456, User: "user:mcpraft#ci", Action: "tools.call", Type: "tool", Resource: "crm/search", Address: "::1", Agent: "a",
		Details: auditstore.Details{Outcome: "ok", Took: 1_500, Arguments: []byte(`["q"]`)},
	})
	want := `{"id":"n1-5","timestamp":"2027-01-15T08:00:00.123456Z","user":"user:mcpraft#ci","action":"tools.call","resource_type":"tool","resource_id":"crm/search",` +
		`"details":{"outcome":"ok","ms":1.5,"arguments":["q"]},"ip_address":"::1","user_agent":"a"}`
	if got := text(t, row); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func text(t *testing.T, v any) string {
	t.Helper()
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func encoded(t *testing.T, v any) record.Raw {
	t.Helper()
	data, err := record.Encode(v)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// tableOf is the number of the table with records of a type.
func tableOf(t *testing.T, name string) uint8 {
	t.Helper()
	for table := range 256 {
		if _, after, _ := fsm.Changed(&record.ChangeRow{Table: uint8(table), After: record.Raw{0xa0}}); typeName(after) == name {
			return uint8(table)
		}
	}
	t.Fatalf("no table has a %s", name)
	return 0
}

func typeName(v any) string { return fmt.Sprintf("%T", v) }
