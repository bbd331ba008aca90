package adminapi

import (
	"cmp"
	"context"
	"fmt"
)

// A ClusterStatus is the cluster on one screen: what all views show, so that no two differ.
type ClusterStatus struct {
	Cluster   string         `cbor:"10,keyasint,omitempty" json:"cluster"`
	ClusterID string         `cbor:"11,keyasint,omitempty" json:"cluster_id"`
	Version   uint32         `cbor:"12,keyasint,omitempty" json:"cluster_version"`
	Timeline  string         `cbor:"13,keyasint,omitempty" json:"timeline"`
	Answered  string         `cbor:"14,keyasint,omitempty" json:"answered_by"` // node that answered for the cluster
	Leader    string         `cbor:"15,keyasint,omitempty" json:"leader"`      // empty: none is known
	Term      uint64         `cbor:"16,keyasint,omitempty" json:"term"`
	Members   []MemberStatus `cbor:"17,keyasint" json:"members"`
	Sessions  uint64         `cbor:"18,keyasint,omitempty" json:"sessions"`
	Messages  float64        `cbor:"19,keyasint,omitempty" json:"messages_per_second"`          // of MCP clients, over the last 10 s, on all members that answered
	Access    string         `cbor:"20,keyasint,omitempty" json:"access,omitempty"`             // open, observe or enforce; absent: unknown
	Upstreams []string       `cbor:"21,keyasint" json:"upstreams"`                              // absent: could not be read
	Disabled  []string       `cbor:"22,keyasint,omitempty" json:"upstreams_disabled,omitempty"` //
	Failing   []string       `cbor:"23,keyasint,omitempty" json:"upstreams_failing,omitempty"`  // of those in use
	Starting  []string       `cbor:"24,keyasint,omitempty" json:"upstreams_starting,omitempty"` // of those in use, with how far they are
	Problems  []string       `cbor:"25,keyasint" json:"problems"`                               // what needs attention; empty: nothing
	Degraded  bool           `cbor:"26,keyasint,omitempty" json:"degraded"`
	Protected string         `cbor:"27,keyasint,omitempty" json:"protected,omitempty"` // for people; absent: no member has a protection
}

// A MemberStatus is one member, as it answers for itself, or as the node that was asked hears of it.
type MemberStatus struct {
	Node      string   `cbor:"10,keyasint" json:"node"`
	Role      string   `cbor:"11,keyasint,omitempty" json:"role"` // leader, follower, candidate, replica, shutdown; unknown when it did not answer
	Voter     bool     `cbor:"12,keyasint,omitempty" json:"voter"`
	State     string   `cbor:"13,keyasint,omitempty" json:"state"` // ready, not ready, unreachable, replaced
	Applied   uint64   `cbor:"14,keyasint,omitempty" json:"applied_index,omitempty"`
	Lag       *uint64  `cbor:"15,keyasint,omitempty" json:"lag"`                 // entries behind what any member knew committed before this one was asked; absent: unknown
	Rate      float64  `cbor:"16,keyasint,omitempty" json:"messages_per_second"` // of MCP clients
	Version   string   `cbor:"17,keyasint,omitempty" json:"version,omitempty"`
	Admin     string   `cbor:"18,keyasint,omitempty" json:"admin_addr,omitempty"`
	Detail    string   `cbor:"19,keyasint,omitempty" json:"detail,omitempty"`
	Committed uint64   `cbor:"20,keyasint,omitempty" json:"committed_index,omitempty"` // absent: it did not answer for itself
	Alarms    []string `cbor:"21,keyasint,omitempty" json:"alarms,omitempty"`

	Protection *Protection `cbor:"22,keyasint,omitempty" json:"protection,omitempty"`
}

// States of a MemberStatus.
const (
	MemberReady       = "ready"
	MemberNotReady    = "not ready"
	MemberUnreachable = "unreachable"
	MemberReplaced    = "replaced" // the node is there a second time, with its new disk
)

// ClusterStatusRequest asks any node; it needs no leader.
type ClusterStatusRequest struct {
	bare
	ReadOptions
}

func (*ClusterStatusRequest) op() Op          { return OpClusterStatus }
func (*ClusterStatusRequest) About() Resource { return cluster }

// ClusterStatus asks a node for the cluster. One of an older release answers fault.NotFound.
func (c *Client) ClusterStatus(ctx context.Context, r *ClusterStatusRequest) (ClusterStatus, Info, error) {
	return call[ClusterStatus](ctx, c, r)
}

// ClusterStatusOf puts the picture together from what a node answered for the cluster and what the
// members say of themselves, in the order of s.Members: nil for one that has not answered. Who has not applied
// what was committed then lags behind.
func ClusterStatusOf(s Status, timeline string, own []*Status, committed uint64) ClusterStatus {
	view := ClusterStatus{
		Cluster: s.ClusterName, ClusterID: s.ClusterID, Version: s.ClusterVersion, Timeline: timeline,
		Answered: s.Node, Leader: s.Leader, Term: s.Term, Sessions: s.Sessions, Problems: []string{}, Members: []MemberStatus{},
	}
	switch {
	case len(s.Members) == 0: // the node belongs to no cluster, and says what it waits for
		view.Problems = append(view.Problems, cmp.Or(failedCheck(&s), "this node knows of no members"))
	case s.Leader == "":
		view.Problems = append(view.Problems, "no leader is known: changes are refused until a majority of the voters is back")
	}
	for i := range s.Members {
		m := memberStatus(&s.Members[i], own[i], committed)
		if m.Committed > 0 {
			m.Lag = new(committed - min(committed, m.Applied))
		}
		view.Messages += m.Rate
		if own[i] != nil {
			view.Sessions += own[i].OwnSessions
		}
		switch m.State {
		case MemberReplaced:
			view.Problems = append(view.Problems, m.Detail)
		case MemberUnreachable, MemberNotReady:
			view.Problems = append(view.Problems, fmt.Sprintf("%s is %s: %s", m.Node, m.State, cmp.Or(m.Detail, "no reason is given")))
		}
		for _, alarm := range m.Alarms {
			view.Problems = append(view.Problems, m.Node+": "+alarm)
		}
		view.Members = append(view.Members, m)
	}
	view.Degraded, view.Protected = len(view.Problems) > 0, protectionOf(view.Members)
	return view
}

// memberStatus is m by what it says of itself, or as it was heard of by a node that knew committed
// before.
func memberStatus(m *Member, own *Status, committed uint64) MemberStatus {
	v := MemberStatus{Node: m.Node, Voter: m.Voter, Role: "unknown", Version: m.Binary, Admin: m.AdminAddr, State: MemberUnreachable}
	switch {
	case m.Former:
		v.State, v.Detail = MemberReplaced, m.TakesOver()
		return v
	case own != nil:
		v.Role, v.Applied, v.Version = own.Role, own.Applied, cmp.Or(own.Version, v.Version)
		v.Committed, v.Alarms = max(own.Committed, own.Applied), own.Alarms
		v.Rate, v.Protection = float64(own.Messages)/10, own.Protection
		if v.State = MemberReady; !own.Ready {
			v.State, v.Detail = MemberNotReady, failedCheck(own)
		}
		return v
	case !m.Reachable:
		v.Detail = m.Problem
		return v
	}
	v.Applied, v.Lag, v.Alarms = m.Applied, new(committed-min(committed, m.Applied)), m.Alarms
	switch {
	case m.Leader:
		v.Role = "leader"
	case m.Voter:
		v.Role = "follower"
	default:
		v.Role = "replica"
	}
	if v.State = MemberReady; !m.Serving {
		v.State, v.Detail = MemberNotReady, "it accepts neither reads nor writes"
	}
	return v
}

// failedCheck is why a node is not ready.
func failedCheck(s *Status) string {
	for _, check := range s.Checks {
		if !check.OK {
			return cmp.Or(check.Detail, check.Name)
		}
	}
	return ""
}

// TakesOver explains why the node of m, its former self, is there twice.
func (m *Member) TakesOver() string {
	return fmt.Sprintf("%s has a new disk, which takes over the vote of the former one, %s, when it has caught up; mcpraft cluster promote %s does it now", m.Node, m.Disk[:min(8, len(m.Disk))], m.Node)
}
