package dispatch

import (
	"cmp"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// An outage is the reason why the catalog can lack the items of an upstream. It is zero if there is none.
type outage struct {
	record.ListFailure
	text string // for the client
}

// outageOf returns the outage of one kind of items of an upstream, whose listing is s, or nil.
func outageOf(s *catalog.Slice, what record.PatternKind, alias string, lookup catalog.UpstreamLookup) outage {
	return describeOutage(catalog.OutageOf(s, what, alias, lookup), s)
}

// describeOutage words a result of catalog.OutageOf for the client and the audit log.
func describeOutage(reason catalog.Reason, s *catalog.Slice) outage {
	of := func(code, text string) outage { return outage{record.ListFailure{Cause: code}, text} }
	switch reason {
	case catalog.ListingFailed:
		return outage{listFailure(s), "could not be listed: " + s.Err}
	case catalog.UpstreamDisabled:
		return of(callcause.Disabled, "is disabled")
	case catalog.RunsInClients:
		return of(callcause.RunsInClients, "runs in its clients, so only their own entries reach it")
	case catalog.NotListedYet:
		return of(callcause.NotListed, "has not been listed yet")
	}
	return outage{}
}

// listFailure returns the cause of a call for a name that the failed listing s lacks. It is the cause of
// the listing, unless the advice for that cause applies only to calls.
func listFailure(s *catalog.Slice) record.ListFailure {
	if !s.Listed.IsZero() {
		return record.ListFailure{Cause: callcause.ListOutdated}
	}
	switch s.Failure.Cause {
	case "", callcause.Denied, callcause.InvalidRequest, callcause.Unavailable, callcause.Overloaded, callcause.NoMemory, callcause.Timeout, callcause.Canceled, callcause.TooLarge, callcause.NodeLost, callcause.Internal:
		return record.ListFailure{Cause: callcause.ListFailed}
	}
	return s.Failure
}

const maxShownSelection = 200 // bytes

// withLikelyCause returns e, the error for an unknown item, with the outage of the upstream alias. It adds
// nothing at a virtual server or if the client is not allowed to use the upstream.
func (d *Dispatcher) withLikelyCause(v *catalog.View, m *exchange.Message, what record.PatternKind, alias string, e *mcp.Error) error {
	if only := m.Request.Only; only != "" {
		e.Message += "; the URL of this endpoint selects only " + safetext.Truncate(string(only), maxShownSelection, "…")
	}
	if v.Virtual != nil || record.ValidAlias(alias) != nil || !VisibilityOf(d.access.Now(), &m.Request.Caller, "").Reaches(alias) {
		return e
	}
	s, listed := v.Slice(alias)
	if o := outageOf(s, what, alias, d.lookup); o.text != "" {
		e.Message += "; upstream " + alias + " " + o.text
	} else if listed && what == record.PatternTool && m.Request.Only == "" { // a selection is the likelier cause
		e.Message += cmp.Or(d.withheldForApproval(m.Request, alias), d.withheldBySharing(s, m.Request.Prefix))
	}
	return e
}

// withheldForApproval returns the text to append to the error for an unknown tool if tools of the upstream alias
// can need an approval. It is the same for every name, and only for a client that can use the upstream.
func (d *Dispatcher) withheldForApproval(q *exchange.Request, alias string) string {
	s, listed := d.snapshot().Reviewed(alias)
	if !listed || !s.DeniesUnlisted() && len(s.Waiting()) == 0 || !VisibilityOf(d.access.Now(), &q.Caller, "").Reaches(alias) {
		return ""
	}
	if q.Process != "" {
		return "; if it is new or has changed, run: mcpraft tools review " + alias
	}
	return "; if it is new or has changed, ask an administrator to run: mcpraft upstreams refresh " + alias + " && mcpraft tools review " + alias +
		"; if only some users or sessions have it, upstream " + alias + " needs --pin off"
}

// withheldBySharing explains why the listing s of an upstream can lack a tool that a direct client has.
// It returns "" if there is no such reason. The text is the same for every name, so it reveals no hidden tool.
func (d *Dispatcher) withheldBySharing(s *catalog.Slice, prefix string) string {
	u, err := d.local(s.Alias)
	stdio := u.Transport == record.TransportStdio
	switch shared := u.SessionMode == record.ModeShared || stdio && u.SessionMode == ""; {
	case err != nil, s.SpeaksModern() && (shared || !stdio):
	case stdio && shared:
		return "; if it needs elicitation or sampling, upstream " + s.Alias + " needs --isolation per_session or --protocol-version 2026-07-28"
	case !shared && !s.DeniesUnlisted() && u.SessionMode != record.ModePerCall && string(mcp.Field(s.Capabilities, "tools", "listChanged")) == "true":
		return "; if the server has added it to your session, use " + prefix + "/servers/" + s.Alias + "/mcp"
	}
	return ""
}

// RecordAbsence records on m why v has no item with the given name, if the item is hidden or its upstream
// has an outage. It changes nothing that the client receives.
func (d *Dispatcher) RecordAbsence(v *catalog.View, m *exchange.Message, what record.PatternKind, name string) {
	snapshot, via := d.snapshot(), ""
	if v.Virtual != nil {
		via = v.Virtual.Name
	}
	alias, own, listed := snapshot.Origin(v, what, name)
	s, _ := snapshot.All.Slice(alias)
	absence := snapshot.Absence(record.Pattern{What: what, Server: alias, Name: own}, d.local)
	o := describeOutage(absence.Outage, s)
	denial := exchange.NotDenied
	switch {
	case listed && absence.Reason.IsDecision():
		denial = exchange.DeniedHidden
	case o.Cause == "":
		return
	case !VisibilityOf(d.access.Now(), &m.Request.Caller, via).Reaches(alias):
		denial = exchange.DeniedRole
	}
	m.Server, m.What, m.Item = alias, what, own
	m.Outcome = exchange.OutcomeOf(nil, exchange.Deny(denial, &mcp.Error{Code: mcp.CodeInvalidParams, Cause: o.Cause}))
	if denial == exchange.NotDenied {
		m.Outcome.UpstreamStatus = int(o.Status)
	}
}
