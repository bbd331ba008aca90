package upstreams

import (
	"context"
	"net/url"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/observability/problems"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// upstreamEvidence holds what all nodes have observed of the upstreams. The failures that a stopped or
// restarted node had observed are lost, so earlier responses do not show health.
type upstreamEvidence struct {
	failing   []operation.NodeResponse[map[string]string]
	responded []operation.NodeResponse[upstream.Responses]
	outcomes  problems.Report
	unknown   []adminapi.Problem // the nodes whose outcomes are missing
	members   int
	files     map[string][]adminapi.FilesOnNode // by alias
}

// collectEvidence queries all nodes. They probe their failing URLs first, so read Upstream.Health afterward.
func (h *Handlers) collectEvidence(ctx context.Context, view *fsm.View) (e upstreamEvidence) {
	nodes, _ := operation.NodeNames(view) // the caller's own reads report the error
	e.members = len(nodes)
	var crew supervise.Crew
	untimed := ctx
	crew.Go(func() { e.outcomes, e.unknown = h.collectOutcomes(untimed, nodes, false) })
	ctx, cancel := context.WithTimeout(ctx, operation.StatusTimeout)
	defer cancel()
	crew.Go(func() { e.failing = operation.QueryNodes(ctx, nodes, h.Nodes.Failing) })
	crew.Go(func() { e.responded = operation.QueryNodes(ctx, nodes, h.Nodes.LastResponses) })
	crew.Go(func() { e.files = h.summarizeFiles(untimed, view) })
	crew.Wait()
	return e
}

// apply completes u, whose listing and Health are set, and returns its state. Every display of an upstream's
// health derives from the result.
func (e *upstreamEvidence) apply(u *adminapi.Upstream) (state string) {
	for _, report := range e.failing {
		known := func(h adminapi.UpstreamHealth) bool { return h.Node == report.Node && h.Failing && h.InUse }
		if reason, failing := report.Value[u.Alias]; failing && !slices.ContainsFunc(u.Health, known) {
			h := adminapi.UpstreamHealth{Node: report.Node, InUse: true, Failing: true, Reason: reason}
			if target, err := url.Parse(u.URL); err == nil {
				h.Target = target.Scheme + "://" + target.Host
			}
			u.Health = append(u.Health, h)
		}
	}
	var since adminapi.Time // no observation is missing from then on
	for _, report := range e.responded {
		u.Responded = max(u.Responded, adminapi.Time(report.Value.Last[u.Alias]))
		since = max(since, adminapi.Time(report.Value.Since))
	}
	for _, h := range u.Health { // a probe can have just succeeded
		u.Responded = max(u.Responded, h.Heard)
	}
	u.FileNodes = e.files[u.Alias]
	e.dropOutdatedTimeouts(u)
	problems.ExcuseProcess(u, e.outcomes[u.Alias])
	state, _ = u.StateOf()
	switch state {
	case adminapi.UpstreamDisabled, adminapi.UpstreamInClients, adminapi.UpstreamNeedsLogin, adminapi.UpstreamStarting, adminapi.UpstreamFailing, adminapi.UpstreamUnknown:
	default:
		u.Idle = !u.IsRecent(u.Responded) || u.Responded < since
	}
	return state
}

// addProblems sets u.Attention and u.RecentErrors. It must follow apply.
func (e *upstreamEvidence) addProblems(u *adminapi.Upstream, snapshot *catalog.Snapshot) {
	evidence := problems.Evidence{Outcomes: e.outcomes[u.Alias], Members: e.members}
	if listing, ok := snapshot.All.Slice(u.Alias); ok {
		evidence.Listing = listing.Failure
		evidence.NoTools = listing.Empty() && mcp.Field(listing.Capabilities, "tools") != nil
		evidence.Waiting = listing.Waiting()
	}
	u.Attention = problems.OfUpstream(u, evidence)
}

// dropOutdatedTimeouts ends the failures of the nodes whose calls timed out before the latest response to
// another node. Those nodes send no probes, so they would not notice the recovery.
func (e *upstreamEvidence) dropOutdatedTimeouts(u *adminapi.Upstream) {
	for _, report := range e.responded {
		if at, ok := report.Value.TimedOut[u.Alias]; !ok || adminapi.Time(at) >= u.Responded {
			continue
		}
		for i := range u.Health {
			if h := &u.Health[i]; h.Node == report.Node && h.Failing {
				h.Failing, h.Since = false, u.Responded
			}
		}
	}
}

// UpstreamStates returns the named upstreams with their states, as a list has them. It omits unknown names,
// and authorizes nothing.
func (h *Handlers) UpstreamStates(ctx context.Context, view *fsm.View, aliases []string) (list []adminapi.Upstream, err error) {
	for _, alias := range aliases {
		u, err := view.Upstream(0, alias)
		if fault.Of(err) == fault.NotFound {
			continue
		} else if err != nil {
			return nil, err
		}
		list = append(list, adminapi.UpstreamOf(&u))
	}
	return list, h.summarizeUpstreams(ctx, nil, view, list, true, nil)
}
