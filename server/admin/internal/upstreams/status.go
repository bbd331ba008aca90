package upstreams

import (
	"cmp"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// statusOf returns the state to display for u, whose Attention is set. An upstream with a problem is never healthy.
func statusOf(u *adminapi.Upstream) adminapi.UpstreamStatus {
	s := adminapi.UpstreamStatus{Level: adminapi.StatusHealthy}
	switch s.State, s.Since = u.StateOf(); {
	case s.State == adminapi.UpstreamFailing:
		s.Level, s.Since = adminapi.ProblemFail, cmp.Or(s.Since, cmp.Or(u.Catalogue, new(adminapi.Catalogue)).Failed)
		s.Reason, _ = u.Down()
	case s.State == adminapi.UpstreamStarting, s.State == adminapi.UpstreamUnknown && len(u.Attention) == 0:
		s.Level, s.Reason = adminapi.ProblemNotice, u.StartingNow()
	case len(u.Attention) > 0:
		p := u.Attention[0] // the most severe
		s.Level = p.Level
		s.Reason = p.Detail
		if p.Kind == adminapi.ProblemUpstreamOverride { // no state describes it
			s.Reason = "it " + p.State + ": " + p.Detail
		}
		if s.State == adminapi.UpstreamListed || s.State == adminapi.UpstreamInClients {
			s.State = cmp.Or(stateOfProblem[p.Kind], adminapi.UpstreamDegraded)
		}
	case s.State == adminapi.UpstreamInClients:
		s.Level, s.Reason = adminapi.ProblemUnknown, "each client starts its own process, so only the clients know its health"
	case u.Disabled, u.Idle:
		s.Level = adminapi.ProblemUnknown
	}
	return s
}

var stateOfProblem = map[string]string{
	adminapi.ProblemUpstreamErrors: adminapi.UpstreamHasErrors,
	adminapi.ProblemUpstreamReview: adminapi.UpstreamNeedsReview,
}
