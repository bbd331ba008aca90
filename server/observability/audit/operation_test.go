package audit

import (
	"slices"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

func TestAnOpenPageFillsNoLog(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t, &record.AuditSettings{Calls: true}, "n1")
		defer w.end()
		n1 := w.nodes["n1"]
		for _, name := range []string{"cluster.status", "metrics.show", "me.show", "backups.status", "tokens.list"} {
			n1.Operation(&Operation{Caller: &alice, Name: name, On: record.Pattern{What: record.PatternCluster}, Began: time.Now()})
		}
		_ = wait.Sleep(t.Context(), 3*time.Second)
		if rows := n1.rows("n1"); len(rows) != 1 || rows[0].Action != "tokens.list" {
			t.Errorf("the rows are %+v, want one of tokens.list", rows)
		}
	})
}

// A new cluster takes requests a moment before it has its first settings, and a node that joins
// before it has read them.
func TestWhatComesBeforeTheFirstSettingsHasTheRowsThatTheyAskFor(t *testing.T) {
	for name, c := range map[string]struct {
		settings *record.AuditSettings // nil: the cluster is seeded without any
		want     []string
	}{
		"requests have rows":      {&record.AuditSettings{Calls: true}, []string{"limits.show", "tools.call"}},
		"they have none":          {&record.AuditSettings{}, nil},
		"no settings are to come": {nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				w := newWorld(t, nil, "n1")
				defer w.end()
				n1 := w.nodes["n1"]
				for _, name := range []string{"limits.show", "cluster.status"} {
					n1.Operation(&Operation{Caller: &alice, Name: name, On: record.Pattern{What: record.PatternCluster}, Began: time.Now()})
				}
				n1.calls(1)
				if c.settings != nil {
					w.Must(t, alice.Principal, &fsm.PutAuditSettings{Settings: *c.settings})
				} else {
					w.seeded.Store(true)
				}
				_ = wait.Sleep(t.Context(), 3*time.Second)
				var actions []string
				if n1.chain.Load() != nil {
					for _, row := range n1.rows("n1") {
						actions = append(actions, row.Action)
					}
				}
				if !slices.Equal(actions, c.want) {
					t.Errorf("the rows are of %v, want %v", actions, c.want)
				}
				if notes, _ := n1.queue.take(nil); len(notes) > 0 {
					t.Errorf("%d notes still wait for the settings", len(notes))
				}
			})
		})
	}
}
