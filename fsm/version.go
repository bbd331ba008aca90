package fsm

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A VersionGate describes a part of a proposal that members at older cluster
// versions cannot decode or would validate differently, such as a new field or a new value for a
// field. An older member that received such a proposal would have to stop or diverge.
type VersionGate struct {
	Since uint32 // first cluster version that supports it: the latest release's version plus one
	What  string // subject for messages such as "... needs cluster version 9"
	In    func(*Proposal) bool
}

// VersionGates lists the gates above MinVersion for additions to existing commands. A new command has its
// version in kinds instead. Only tests that simulate a newer release modify VersionGates.
var VersionGates = []VersionGate{
	{SinglePlansSince, "the plan of a single request", isSinglePlan},
	{HoldersSince, "a holder other than a user's first", namesHolder},
	{ConfirmationsSince, "the confirmation of a user's groups", confirmsGroups},
	{NamedUsersSince, "a grant to a user without an identity provider", grantsToNamedUser},
	{LastingReviewsSince, "a review that outlasts its upstream", hasLastingReview},
	{SandboxWaiversSince, "an upstream that needs a sandbox unless its command waives it", needsSandboxWaiver},
	{HomeArchivesSince, "the archive or the transfer of a home", namesArchiveOrTransfer},
	{NodeHomesSince, "an upstream that keeps its earlier files", keepsEarlierFiles},
	{DownloadsSince, "the setting downloads of an upstream", governsDownloads},
}

func isSinglePlan(p *Proposal) bool {
	c, ok := p.Command.(*ApplyChanges)
	return ok && (c.Single || len(c.Drift) > 0)
}

// MaxVersion is the highest cluster version that this binary supports, derived from its newest
// command or version gate. Only tests that simulate a newer release modify it.
var MaxVersion = newestVersion()

func newestVersion() uint32 {
	version := uint32(MinVersion)
	for _, row := range kinds {
		version = max(version, row.since)
	}
	for _, n := range VersionGates {
		version = max(version, n.Since)
	}
	for _, k := range record.Kinds {
		version = max(version, k.Since)
	}
	return version
}

// Needs returns the minimum cluster version for proposing p, and a description of the part that
// requires it.
func Needs(p *Proposal) (version uint32, what string) {
	row := &kinds[p.Command.kind()]
	version, what = row.since, row.name
	for _, n := range VersionGates {
		if n.Since > version && n.In(p) {
			version, what = n.Since, n.What
		}
	}
	if c, ok := p.Command.(*ApplyChanges); ok {
		return max(version, c.Version), "applying a configuration"
	}
	for _, k := range record.Kinds {
		if k.Since >= version && usesKind(p.Command, k) {
			version, what = k.Since, "the kind "+k.Name
		}
	}
	return version, what
}

// usesKind reports whether c changes an object of kind k, or stores a pattern that names one.
func usesKind(c Command, k *record.Kind) bool {
	switch c := c.(type) {
	case *PutObject:
		if c.Object.Kind == k.ID {
			return true
		}
	case *RemoveObject:
		return c.Kind == k.ID
	}
	return slices.ContainsFunc(patternsIn(c), func(text string) bool { return strings.HasPrefix(strings.TrimPrefix(text, "!"), k.Name+"/") })
}

// checkVersion returns an error if the state's cluster version is newer than this binary supports.
// The binary must not continue from such a state, because it would decode and apply entries
// differently from other members.
func (m *Meta) checkVersion() error {
	if m.ClusterVersion <= MaxVersion {
		return nil
	}
	return fault.New(fault.Unsupported, "the state has cluster version %d, but this binary supports up to %d", m.ClusterVersion, MaxVersion).
		WithHint("use the same binary as the other nodes; the cluster version cannot be downgraded")
}
