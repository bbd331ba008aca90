package audit

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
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
	Kind      string // tool, prompt or resource
	Name      string // can be empty if the item is unknown or denied, or has another name at Via
	Client    string // OAuth client ID, or ""
	RequestID string

	// These fields are set for a tool or prompt at the virtual server Via. The user must not see the others.
	Via, Upstream, Item string

	Status, Summary, NextStep string // see adminapi.CallSummary
}

// OwnCalls is the result of CallsOf.
type OwnCalls struct {
	Calls      []OwnCall // latest first
	More       bool      // the period can have earlier calls
	Incomplete bool      // a node did not respond, or the audit settings omit calls
}

var errSearchesRunning = fault.New(fault.Overloaded, "cannot search your calls: other searches are running").
	WithHint("try again in a few seconds").After(time.Second)

// CallsOf returns the latest 50 calls of a user in the last 24 hours, and after heldSince. A denied
// name looks unknown, as it did to the client. The error is fault.Overloaded if this user, or two other users, are already
// searching.
func (r *Reader) CallsOf(ctx context.Context, view *fsm.View, user record.Principal, heldSince record.LogTime) (own OwnCalls, err error) {
	if _, running := r.searchingUsers.LoadOrStore(user, nil); running {
		return own, errSearchesRunning
	}
	defer r.searchingUsers.Delete(user)
	select {
	case r.ownSearches <- struct{}{}:
		defer func() { <-r.ownSearches }()
	default:
		return own, errSearchesRunning
	}
	since := max(record.LogTimeAt(time.Now().Add(-ownCallsAge)), view.Date(heldSince))
	filter := Filter{Users: []string{UserOf(user)}, Since: since.Time().UnixMicro()}
	found, err := r.Calls(ctx, view, &Query{Filter: filter, Limit: maxOwnCalls})
	if err != nil {
		return own, err
	}
	for i := range found.Rows {
		own.Calls = append(own.Calls, ownCallOf(view, &found.Rows[i].Row))
	}
	omitted, err := OmittedCalls(view)
	own.More, own.Incomplete = found.Reached != nil, len(found.Missing)+len(omitted) > 0
	return own, err
}

func ownCallOf(view *fsm.View, row *adminapi.AuditRow) OwnCall {
	c, name := callOf(row)
	if looksUnknown(c) || c.Unlisted() && !atAggregate(&row.Details) { // a virtual server does not name its upstreams
		c = &callcause.Call{Outcome: c.Outcome, Cause: callcause.UnknownName, Kind: c.Kind}
		name = concealedName(row, name)
	}
	own := OwnCall{Time: row.Timestamp, Kind: c.Kind, Name: name, Client: row.Details.Client, RequestID: row.Details.RequestID, Status: currentStatus(view, c)}
	if via, _, _ := strings.Cut(strings.TrimPrefix(row.Details.Endpoint, "/servers/"), "/"); !atAggregate(&row.Details) && c.Server != "" && c.Server != via {
		if item, named := strings.CutPrefix(name, c.Server+record.NameSeparator); named {
			own.Name, own.Via, own.Upstream, own.Item = "", via, c.Server, item
		}
		c.Server = via
	}
	request := callcause.Request{Call: *c, IsCall: true, InSession: row.Details.Session != ""}
	own.Summary, _ = request.Explain() // its next step is for an operator
	_, own.NextStep = c.ExplainToCaller()
	if c.Limit != "" {
		own.NextStep = cmp.Or(limitAdvice(view, c.Limit), own.NextStep)
	}
	return own
}

// limitAdvice tells a caller whether to wait for a rate limit, as the error of the call did. It returns "" if
// the limit is unknown.
func limitAdvice(view *fsm.View, name string) string {
	switch l, err := view.Limit(0, name); {
	case err != nil:
		return ""
	case l.Limit == 0:
		return "The limit allows no calls, so waiting does not help. Ask an administrator."
	default:
		return fmt.Sprintf("The limit is %d per %v. Try again after that period.", l.Limit, notation.Duration(time.Duration(l.Window)*time.Millisecond))
	}
}

// maxConcealedName is shorter than the part of a long name that precedes the hash in its public name.
const maxConcealedName = record.MaxPublicName - record.NameHashDigits - 2

var nameHashes = regexp.MustCompile(`(_[0-9a-f]{` + strconv.Itoa(record.NameHashDigits) + `})+$`)

// concealedName returns a name that does not show whether the item exists. The event of an existing
// item has its name at the upstream, which can differ from the name that the client sent in its
// characters, its hash suffix and the point at which it is truncated.
func concealedName(row *adminapi.AuditRow, name string) string {
	if row.ResourceType == string(record.PatternResource) || !atAggregate(&row.Details) {
		return ""
	}
	if name = record.SanitizeName(name); len(name) <= record.MaxPublicName {
		name = nameHashes.ReplaceAllString(name, "")
	}
	if len(name) > maxConcealedName {
		return name[:maxConcealedName] + "…"
	}
	return name
}

// looksUnknown reports whether the client may have been told that the name does not exist.
func looksUnknown(c *callcause.Call) bool {
	concealed := c.Denial == exchange.DeniedRole.String() || c.Denial == exchange.DeniedHidden.String()
	// Another cause for the names that an outdated list lacks would reveal the names that it has.
	unknown := c.Cause == callcause.UnknownName || c.Cause == callcause.ListOutdated || c.Cause == "" && c.Code() == callcause.InvalidRequest
	return c.Outcome == exchange.Refused.String() && (concealed || unknown)
}
