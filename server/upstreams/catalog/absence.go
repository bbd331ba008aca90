package catalog

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Reason states why the catalog does not offer an item. The zero value means that nothing is known against it.
type Reason uint8

const (
	// These reasons apply to every name at an upstream, so they reveal no item.
	UpstreamDisabled Reason = iota + 1
	RunsInClients           // only the clients' own entries reach the upstream
	NotListedYet
	ListingFailed // the latest listing lacks the items of this kind

	// These reasons apply to a name that the listing lacks.
	Quarantined
	NotInListing

	// These reasons are decisions of the gateway.
	HiddenByRule
	WithheldByOverride
	Incompatible // model providers reject the tool's schema
	Rejected
	AwaitsApproval
)

// IsDecision reports whether the gateway withholds the item on purpose.
func (r Reason) IsDecision() bool { return r >= HiddenByRule }

// An Absence explains why no client can see or use an item.
type Absence struct {
	Reason Reason             // the most specific reason
	Outage Reason             // as OutageOf returns it; any client that can use the upstream is allowed to know it
	Detail string             // for Quarantined and WithheldByOverride
	Rule   *record.HidingRule // for HiddenByRule
}

// An UpstreamLookup returns the record of an upstream. After an error, the upstream counts as unknown.
type UpstreamLookup func(alias string) (record.Upstream, error)

// OutageOf returns why the listing s of an upstream can lack any item of a kind, or 0. s is nil if the
// upstream has no listing, and only then does OutageOf call lookup.
func OutageOf(s *Slice, what record.PatternKind, alias string, lookup UpstreamLookup) Reason {
	if s != nil && s.Outdated(what) {
		return ListingFailed
	}
	if s != nil || record.ValidAlias(alias) != nil {
		return 0
	}
	u, err := lookup(alias)
	switch {
	case err != nil:
		return 0
	case u.Disabled:
		return UpstreamDisabled
	case u.Transport == record.TransportClient:
		return RunsInClients
	}
	return NotListedYet
}

// Absence explains why no client can see or use an item, which is given by its upstream's name for it.
// Hides decides whether the gateway withholds the item, and Absence only names the reason.
func (e *Snapshot) Absence(on record.Pattern, lookup UpstreamLookup) Absence {
	s := e.All.slices[on.Server]
	outage := OutageOf(s, on.What, on.Server, lookup)
	hidden := e.Hides(on.What, on.Server, on.Name, nil)
	var a Absence
	switch {
	case outage == UpstreamDisabled, outage == NotListedYet:
		a.Reason = outage
	case on.What == record.PatternTool:
		a = e.toolAbsence(s, on, hidden, outage)
	case hidden:
		a.Reason = AwaitsApproval
	}
	a.Outage = outage
	return a
}

// toolAbsence implements Absence for a tool. s can be nil.
func (e *Snapshot) toolAbsence(s *Slice, on record.Pattern, hidden bool, outage Reason) Absence {
	if rule := e.Hidden(on.Server, on.Name); rule != nil {
		return Absence{Reason: HiddenByRule, Rule: rule}
	}
	if recorded := e.All.inClients[on.Server]; hidden && recorded != nil && recorded.Tool(on.Name) != nil {
		s = recorded
	}
	if s == nil {
		return Absence{Reason: outage}
	}
	tool := s.Tool(on.Name)
	switch {
	case tool == nil:
		return s.unlistedTool(on.Name, outage)
	case !hidden:
		return Absence{}
	case tool.Effective.Withheld != "":
		return Absence{Reason: WithheldByOverride, Detail: tool.Effective.Withheld}
	case e.Withheld(tool):
		return Absence{Reason: Incompatible}
	case e.AwaitsReview(tool):
		return Absence{Reason: AwaitsApproval}
	}
	return Absence{Reason: Rejected}
}

// unlistedTool explains why s lacks a tool.
func (s *Slice) unlistedTool(name string, outage Reason) Absence {
	at := slices.IndexFunc(s.Quarantined, func(q record.Quarantined) bool { return q.Kind == Tool && q.Name == name })
	switch {
	case at >= 0:
		return Absence{Reason: Quarantined, Detail: s.Quarantined[at].Reason}
	case outage != 0:
		return Absence{Reason: outage}
	}
	return Absence{Reason: NotInListing}
}
