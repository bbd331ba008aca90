package approval

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/policy/webhook"
)

func TestNotificationsArePacedByDestination(t *testing.T) {
	slack := &record.Guardrail{NotifyFormat: record.NotifySlack}
	receivers := map[string]*receiver{
		"chat": {Guardrail: slack, address: "chat"}, "same": {Guardrail: slack, address: "chat"},
		"hook": {Guardrail: new(record.Guardrail), address: "hook"}, "hangs": {Guardrail: new(record.Guardrail), address: "hangs"},
	}
	down := &webhook.StatusError{Status: 503}
	limited := &webhook.StatusError{Status: 429, Header: http.Header{"Retry-After": {"30"}}}
	// A request is DESTINATION/APPROVAL@SECOND.
	for _, c := range []struct {
		guardrails string
		failures   map[string]error
		want       string
		announced  int
	}{
		{"chat same removed", nil, "chat/1@0 chat/2@1", 2},
		{"chat", map[string]error{"chat/1@0": limited}, "chat/1@0 chat/2@30 chat/1@31", 2},
		{"chat hook", map[string]error{"hook/1@0": down, "hook/2@1": down}, "chat/1@0 hook/1@0 chat/2@1 hook/2@1 hook/1@3 hook/2@3", 2},
		{"hook", map[string]error{"hook/1@0": &webhook.StatusError{Status: 413}}, "hook/1@0 hook/2@0 hook/1@1", 2},
		{"hangs chat", nil, "hangs/1@0 chat/1@0 chat/2@1", 0},
	} {
		box, names := newOutbox(), strings.Fields(c.guardrails)
		var requests []string
		var announced []record.ApprovalID
		for now := time.Unix(0, 0); !now.IsZero(); {
			announced, _ = box.update([]record.Approval{{ID: 1, Guardrails: names}, {ID: 2, Guardrails: names}}, receivers)
			due, next := box.start(now)
			for _, d := range due {
				request := fmt.Sprintf("%s/%d@%d", d.to.address, d.approval.ID, now.Unix())
				if requests = append(requests, request); d.to.address != "hangs" {
					box.finish(d, c.failures[request], now)
					next = now
				}
			}
			now = next
		}
		if got := strings.Join(requests, " "); got != c.want || len(announced) != c.announced {
			t.Errorf("%s: sent %s and announced %v, want %s", c.guardrails, got, announced, c.want)
		}
	}
}

func TestTeamsCardHasNoActiveText(t *testing.T) {
	card := string(teamsMessage(&adminapi.Approval{ID: "a-1", Tool: "<at>all</at>", Arguments: "{\"a\":\"{{DATE(x)}}\u202e\"}"}, "https://a.example"))
	if !json.Valid([]byte(card)) || strings.ContainsAny(card, "<\u202e") || strings.Contains(card, "{{") || !strings.Contains(card, `"title":"Review a-1","url":"https://a.example"`) {
		t.Errorf("Teams receives %s", card)
	}
}
