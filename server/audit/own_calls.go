package audit

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/cause"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/exchange"
)

// Limits on CallsOf. Any user can request it, and it may have to decrypt every event in its period.
const (
	ownCallsAge    = 24 * time.Hour
	maxOwnCalls    = 50
	maxOwnSearches = 2
)

// An OwnCall is a call as its caller is allowed to see it.
type OwnCall struct {
	Time      time.Time
	Name      string // of the tool or prompt; empty for a resource that is unknown or denied
	Client    string // OAuth client ID, or ""
	RequestID string

	Status, Summary, NextStep string // see adminapi.CallSummary
}

// OwnCalls is the result of CallsOf.
type OwnCalls struct {
	Calls      []OwnCall // latest first
	More       bool      // the period can have earlier calls
	Incomplete bool      // a node did not respond, or the audit settings omit calls
}

// CallsOf returns the latest 50 calls of a user in the last 24 hours. It reveals nothing that the
// user's client was not told. The error is fault.Overloaded if two such searches are already running.
func (r *Reader) CallsOf(ctx context.Context, view *fsm.View, user record.Principal) (own OwnCalls, err error) {
	select {
	case r.ownSearches <- struct{}{}:
		defer func() { <-r.ownSearches }()
	default:
		return own, fault.New(fault.Overloaded, "cannot search your calls: other searches are running").WithHint("try again in a few seconds").After(time.Second)
	}
	filter := Filter{Users: []string{UserOf(user)}, Since: time.Now().Add(-ownCallsAge).UnixMicro()}
	found, err := r.Calls(ctx, view, &Query{Filter: filter, Limit: maxOwnCalls})
	if err != nil {
		return own, err
	}
	for i := range found.Rows {
		own.Calls = append(own.Calls, ownCallOf(&found.Rows[i].Row))
	}
	omitted, err := OmittedCalls(view)
	own.More, own.Incomplete = found.Reached != nil, len(found.Missing)+len(omitted) > 0
	return own, err
}

func ownCallOf(row *adminapi.AuditRow) OwnCall {
	c, name := callOf(row)
	c.Limit = ""
	if looksUnknown(c) {
		c = &cause.Call{Outcome: c.Outcome, Cause: cause.UnknownName, Kind: c.Kind}
		if c.Kind == string(record.PatternResource) {
			name = "" // only the URI of an existing server is stored unwrapped
		}
	}
	own := OwnCall{Time: row.Timestamp, Name: name, Client: row.Details.Client, RequestID: row.Details.RequestID, Status: c.Status()}
	own.Summary, own.NextStep = c.ExplainToCaller()
	return own
}

// looksUnknown reports whether the client may have been told that the name does not exist.
func looksUnknown(c *cause.Call) bool {
	concealed := c.Denial == exchange.DeniedRole.String() || c.Denial == exchange.DeniedHidden.String()
	unknown := c.Cause == cause.UnknownName || c.Cause == "" && c.Code() == cause.InvalidRequest
	return c.Outcome == exchange.Refused.String() && (concealed || unknown)
}
