package audit

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// RowOf converts an event in a chain to its API form. A change event retains the ID that it had in
// the state, because it is the same event. Secrets that an earlier release stored are redacted
// here, because stored events cannot change.
func RowOf(chain string, r *auditstore.Row) adminapi.AuditRow {
	if change := changeIn(r); change != nil {
		return RowOfChange(change)
	}
	d := &r.Details
	var decisions []adminapi.GuardrailDecision
	if d.Guardrails != "" {
		_ = json.Unmarshal([]byte(d.Guardrails), &decisions) // the event is still useful without them
	}
	var status int
	if d.UpstreamStatus != "" {
		status, _ = strconv.Atoi(d.UpstreamStatus)
	}
	general, subcause := callcause.Split(d.Cause)
	return adminapi.AuditRow{
		ID:           auditstore.ID(chain, r.Number),
		Timestamp:    time.UnixMicro(r.Time).UTC(),
		User:         r.User,
		Action:       r.Action,
		ResourceType: r.Type,
		ResourceID:   redactedID(r.Type, r.Resource),
		IPAddress:    r.Address,
		UserAgent:    r.Agent,
		Details: adminapi.AuditDetails{
			Outcome:   d.Outcome,
			Reason:    d.Error,
			Denial:    d.Denial,
			Role:      d.Role,
			Endpoint:  d.Endpoint,
			Session:   d.Session,
			RequestID: d.RequestID,
			Client:    d.Client,
			Took:      float64(d.Took) / 1000,
			Bytes:     d.Bytes,
			Times:     d.Times,
			Arguments: redactStored(d.Arguments),

			Guardrails: decisions,
			Approval:   d.Approval,
			Task:       d.Task,

			Cause:          general,
			Subcause:       subcause,
			UpstreamStatus: status,
			Rule:           d.Rule,
			ErrorText:      d.ErrorText,
		},
	}
}

// changeIn returns the change event that r holds, or nil.
func changeIn(r *auditstore.Row) *record.ChangeRow {
	if len(r.Details.Change) > 0 {
		var change record.ChangeRow
		if err := record.Unmarshal(r.Details.Change, &change); err == nil { // fails if a newer release wrote the event
			return &change
		}
	}
	return nil
}

func redactedID(kind, name string) string {
	if kind == string(record.PatternResource) {
		return redact.URI(name)
	}
	return name
}

// UserOf returns the string that identifies p in audit events.
func UserOf(p record.Principal) string {
	switch p.Issuer {
	case "":
		return ""
	case record.NodeIssuer:
		if p == record.DirectoryActor {
			return p.Subject
		}
		return record.NodeIssuer + ":" + p.Subject
	default:
		return record.UserOf(p).String()
	}
}

// resourceOf splits a resource pattern into its type and name, such as "upstream" and "crm" for
// "upstream/crm".
func resourceOf(on string) (kind, name string) {
	kind, name, _ = strings.Cut(on, "/")
	return kind, name
}
