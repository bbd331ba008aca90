package portal

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

var ready = badge{"Ready", "ok", "ok"}

// upstreamStates holds upstreams by alias.
type upstreamStates map[string]adminapi.Upstream

// statesOf returns the upstreams that provide the user's items in offers.
func (v *visit) statesOf(offers []*offer) (upstreamStates, error) {
	var aliases []string
	for _, o := range offers {
		if o.use != nil {
			aliases = append(aliases, o.use.upstreams...)
		}
	}
	slices.Sort(aliases)
	states := make(upstreamStates)
	return states, v.read(func(view *fsm.View) error {
		list, err := v.c.Node.UpstreamStates(v.r.Context(), view, slices.Compact(aliases))
		for _, u := range list {
			states[u.Alias] = u
		}
		return err
	})
}

func affectsCalls(p adminapi.Problem) bool {
	return p.Level == adminapi.ProblemFail || p.Kind == adminapi.ProblemUpstreamErrors || p.Kind == adminapi.ProblemUpstreamDegraded
}

// badgeOf returns the health of a server that consists of the given upstreams. It names no upstream and no
// reason.
func (s upstreamStates) badgeOf(aliases []string) badge {
	var failing, unusable, degraded int
	for _, alias := range aliases {
		switch u := s[alias]; {
		case u.State == adminapi.UpstreamFailing:
			failing++
		case slices.Contains([]string{"", adminapi.UpstreamDisabled, adminapi.UpstreamStarting, adminapi.UpstreamUnknown}, u.State),
			u.State == adminapi.UpstreamNeedsLogin && u.Login.Mode == adminapi.LoginShared:
			unusable++
		case slices.ContainsFunc(u.Attention, affectsCalls):
			degraded++
		}
	}
	switch {
	case failing == len(aliases):
		return badge{"Failing", "bad", "bad"}
	case failing+unusable == len(aliases):
		return badge{"Unavailable", "", "off"}
	case failing+unusable+degraded > 0:
		return badge{"Degraded", "warn", "warn"}
	}
	return ready // also if it is idle, which changes nothing for a user
}
