package audit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/identity/users"
)

// A textMatcher applies Filter.Text. It reads an event as people see it, and never as it is stored, so
// that a search cannot guess a redacted secret.
type textMatcher struct {
	words   []string          // in lowercase
	view    *fsm.View         // nil omits the text that depends on the state
	issuers map[string]string // see ReaderConfig
	named   bool              // see Filter.Names
	callers sync.Map          // caches callerText for the few seconds of a search
}

// labels holds the words with which the console's audit page lists an outcome, a cause or a denial, if the
// event's summary lacks them.
var labels = map[string]string{
	Began: "started", callcause.AwaitingApproval: "held for approval", callcause.Denied: "denied: the", "role": "request", "block": "caller",
	"token": "is invalid", "guardrail": "blocked by", "approval": "is not approved",
}

// match reports whether row shows every word.
func (t *textMatcher) match(row adminapi.AuditRow) bool {
	if len(t.words) == 0 {
		return true
	}
	d := &row.Details
	texts := append(make([]string, 0, 40), row.ID, row.Action, row.ResourceType+"/"+row.ResourceID, row.IPAddress, row.UserAgent, t.callerText(row.User, d.Client),
		d.Outcome, d.Reason, d.Denial, d.Cause, d.Subcause, d.Role, d.Endpoint, d.Session, d.RequestID, d.Plan, d.Approval, d.Task, d.Rule, d.ErrorText,
		labels[d.Outcome], labels[d.Cause], labels[d.Denial])
	if SummarizeWith(t.view, &row); row.Call != nil {
		texts = append(texts, row.Call.Name, row.Call.Status, row.Call.Summary)
	} else {
		texts = append(texts, outcomeOf(d).Status())
	}
	if d.UpstreamStatus != 0 {
		texts = append(texts, strconv.Itoa(d.UpstreamStatus))
	}
	if len(d.Guardrails) > 0 {
		decisions, _ := json.Marshal(d.Guardrails) // strings and numbers always encode
		texts = append(texts, string(decisions))
	}
	for _, value := range []json.RawMessage{d.Arguments, d.Before, d.After} {
		texts = appendJSON(texts, value)
	}
	shown := strings.ToLower(strings.Join(texts, "\n"))
	return !slices.ContainsFunc(t.words, func(word string) bool { return !strings.Contains(shown, word) })
}

// callerText returns the IDs and the names of a user and a client.
func (t *textMatcher) callerText(user, client string) string {
	key := [2]string{user, client}
	if text, ok := t.callers.Load(key); ok {
		return text.(string)
	}
	texts := []string{user, client}
	s, _ := record.ParseSubject(user)
	switch {
	case user == "":
		texts = append(texts, "nobody", "unauthenticated")
	case s.Issuer == record.TokenIssuer:
		texts = append(texts, "API token/"+s.Name)
	case t.named && t.view != nil:
		for _, name := range users.Names(t.view, t.issuers, map[record.Principal]bool{s.Principal(): true}, map[string]bool{client: true}) {
			texts = append(texts, name)
		}
	}
	for name, id := range t.issuers {
		if id == s.Issuer {
			texts = append(texts, "user:"+name+"#"+s.Name)
		}
	}
	text := strings.Join(texts, "\n")
	t.callers.Store(key, text)
	return text
}

// appendJSON appends a JSON text, and its values without escapes under paths such as pool.size.
func appendJSON(texts []string, text json.RawMessage) []string {
	var value any
	if bytes.ContainsAny(text, `{\`) { // a list of argument names needs no decoding
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		_ = decoder.Decode(&value) // the text is sufficient
	}
	return appendValues(append(texts, string(text)), "", value)
}

func appendValues(texts []string, path string, value any) []string {
	switch value := value.(type) {
	case nil:
	case map[string]any:
		for name, member := range value {
			texts = appendValues(texts, path+"."+name, member)
		}
	case []any:
		for _, item := range value {
			texts = appendValues(texts, path, item)
		}
	default:
		texts = append(texts, fmt.Sprint(path, " ", value))
	}
	return texts
}
