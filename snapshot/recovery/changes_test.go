package recovery

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestChangesNameTheirRecords(t *testing.T) {
	p := newPast(t, 7)
	p.write(&fsm.SetClusterVersion{Version: fsm.MaxVersion})
	put := func(alias string) fsm.Command {
		return &fsm.PutUpstream{Upstream: record.Upstream{Alias: alias, Transport: "http", URL: "https://mcp.example"}}
	}
	var plan fsm.Plan
	if err := inspect(p.m, func(v *fsm.View) error {
		draft := fsm.NewDraft(v, alice, p.now)
		_, err := draft.Apply(put("wiki"), "")
		plan.Steps, _ = draft.Steps()
		return err
	}); err != nil {
		t.Fatal(err)
	}
	data, _ := record.Encode(&plan)
	p.write(&fsm.StageChanges{ID: record.ID{1}, Data: data[:9]})
	p.now = p.now.Add(time.Second)
	from := p.now.Time()
	p.write(put("crm"), put("hr"), &fsm.ApplyChanges{Owner: "ci", Staged: record.ID{1}, Pages: 1, Tail: data[9:]},
		&fsm.PutTaint{Key: record.TaintKey{User: alice}, Name: "web", For: 1000})
	p.cut()
	list, err := p.history().Changes(t.Context(), from, from.Add(time.Hour))
	var got []string
	for _, c := range list {
		got = append(got, strings.Join(c.Records, ", "))
	}
	if want := []string{"upstream crm", "upstream hr", "upstream wiki", "taint web of " + record.UserOf(alice).String()}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
