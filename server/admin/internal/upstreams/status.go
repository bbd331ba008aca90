package upstreams

import (
	"cmp"
	"strings"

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
		s.Level, s.Reason = p.Level, "it "+strings.TrimPrefix(p.Text, "upstream "+u.Alias+" ")
		if state, reason, ok := strings.Cut(s.Reason, ": "); ok && len(strings.Fields(state)) <= len(strings.Fields("it needs a login")) {
			s.Reason = reason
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
