package adminapi

import (
	"cmp"
	"fmt"
)

// A ClusterStatus summarizes the state of the cluster. All user interfaces display this summary, so
// that they agree.
type ClusterStatus struct {
	Cluster   string         `cbor:"10,keyasint,omitempty" json:"cluster"`
	ClusterID string         `cbor:"11,keyasint,omitempty" json:"cluster_id"`
	Version   uint32         `cbor:"12,keyasint,omitempty" json:"cluster_version"`
	Timeline  string         `cbor:"13,keyasint,omitempty" json:"timeline"`
	Answered  string         `cbor:"14,keyasint,omitempty" json:"answered_by"` // the responding node
	Leader    string         `cbor:"15,keyasint,omitempty" json:"leader"`      // empty if no leader is known
	Term      uint64         `cbor:"16,keyasint,omitempty" json:"term"`
	Members   []MemberStatus `cbor:"17,keyasint" json:"members"`
	Sessions  uint64         `cbor:"18,keyasint,omitempty" json:"sessions"` // live sessions across all members that responded

	// Rate of MCP client messages over the last 10 s, across all members that responded.
	Messages float64 `cbor:"19,keyasint,omitempty" json:"messages_per_second"`

	Access    string   `cbor:"20,keyasint,omitempty" json:"access,omitempty" enum:"open,observe,enforce"` // open, observe or enforce; empty if unknown
	Upstreams []string `cbor:"21,keyasint" json:"upstreams" schema:"nullable"`                            // aliases of enabled upstreams; nil if they could not be read
	Disabled  []string `cbor:"22,keyasint,omitempty" json:"upstreams_disabled,omitempty"`                 // aliases of disabled upstreams
	Failing   []string `cbor:"23,keyasint,omitempty" json:"upstreams_failing,omitempty"`                  // aliases of enabled upstreams that are failing
	Starting  []string `cbor:"24,keyasint,omitempty" json:"upstreams_starting,omitempty"`                 // messages that describe the progress of each starting upstream
	Problems  []string `cbor:"25,keyasint" json:"problems"`                                               // messages that describe problems that need attention
	Degraded  bool     `cbor:"26,keyasint,omitempty" json:"degraded"`

	// A human-readable, one-line summary of the protection of all members. Absent if no member reports any.
	Protected string `cbor:"27,keyasint,omitempty" json:"protected,omitempty"`

	Notices []string `cbor:"28,keyasint,omitempty" json:"notices,omitempty"`        // messages that do not degrade the cluster, such as available updates
	Idle    []string `cbor:"32,keyasint,omitempty" json:"upstreams_idle,omitempty"` // aliases of the upstreams with Upstream.Idle

	VersionHold *VersionHold `cbor:"40,keyasint,omitempty" json:"version_hold,omitempty"` // nil unless the cluster version is held

	Directories []DirectoryStatus `cbor:"60,keyasint,omitempty" json:"directories,omitempty"` // of the issuers that use SCIM

	// ClientWarnings describes the limits of clients and model providers that the catalog exceeds. Each
	// ends with "; " and a next step. They do not degrade the cluster.
	ClientWarnings []string `cbor:"29,keyasint,omitempty" json:"client_warnings,omitempty"`

	// Attention lists everything that needs attention, most severe first. The entries with the level
	// [ProblemFail] correspond to Problems.
	Attention []Problem `cbor:"50,keyasint" json:"attention,omitzero"`
}

// A MemberStatus is the state of one member, as reported by that member or as seen by the
// responding node.
type MemberStatus struct {
	Node      string   `cbor:"10,keyasint" json:"node"`
	Role      string   `cbor:"11,keyasint,omitempty" json:"role" enum:"leader,follower,candidate,replica,shutdown,unknown"` // leader, follower, candidate, replica or shutdown; unknown if it did not respond
	Voter     bool     `cbor:"12,keyasint,omitempty" json:"voter"`
	State     string   `cbor:"13,keyasint,omitempty" json:"state" enum:"ready,not ready,unreachable,data lost,replaced"` // ready, not ready, unreachable, data lost or replaced
	Applied   uint64   `cbor:"14,keyasint,omitempty" json:"applied_index,omitempty"`
	Lag       *uint64  `cbor:"15,keyasint,omitempty" json:"lag"`                 // entries behind the highest commit index known before this member was queried; nil if unknown
	Rate      float64  `cbor:"16,keyasint,omitempty" json:"messages_per_second"` // MCP client messages per second
	Version   string   `cbor:"17,keyasint,omitempty" json:"version,omitempty"`
	Admin     string   `cbor:"18,keyasint,omitempty" json:"admin_addr,omitempty"`
	Detail    string   `cbor:"19,keyasint,omitempty" json:"detail,omitempty"`          // why the member is not ready
	Committed uint64   `cbor:"20,keyasint,omitempty" json:"committed_index,omitempty"` // 0 if the member did not report its own status
	Alarms    []string `cbor:"21,keyasint,omitempty" json:"alarms,omitempty"`

	Protection *Protection    `cbor:"22,keyasint,omitempty" json:"protection,omitempty"`
	Sandbox    *SandboxStatus `cbor:"23,keyasint,omitempty" json:"sandbox,omitempty"`
}

// Values of MemberStatus.State.
const (
	MemberReady       = "ready"
	MemberNotReady    = "not ready"
	MemberUnreachable = "unreachable"
	MemberDataLost    = "data lost" // the node runs with an empty data directory, and has not joined again
	MemberReplaced    = "replaced"  // the node is listed a second time with its new disk
)

// ClusterStatusRequest reads the cluster summary from any node. It does not require a leader.
type ClusterStatusRequest struct{ ReadOptions }

func (*ClusterStatusRequest) About() Resource { return cluster }

// ClusterStatusOf builds the summary from one node's status s and from the members' own statuses.
// The elements of own correspond to s.Members and are nil for members that did not respond. Lag is
// measured against the commit index committed.
func ClusterStatusOf(s Status, timeline string, own []*Status, committed uint64) ClusterStatus {
	view := ClusterStatus{
		Cluster: s.ClusterName, ClusterID: s.ClusterID, Version: s.ClusterVersion, Timeline: timeline,
		Answered: s.Node, Leader: s.Leader, Term: s.Term, Sessions: s.Sessions, Attention: []Problem{}, Members: []MemberStatus{},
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
		view.Members = append(view.Members, m)
	}
	view.addMemberProblems(&s)
	view.Protected = protectionOf(view.Members)
	view.Summarize()
	return view
}

// memberStatus returns the status of m from its own report or, if own is nil, from the responding
// node's view. committed is the commit index known before m was queried.
func memberStatus(m *Member, own *Status, committed uint64) MemberStatus {
	v := MemberStatus{Node: m.Node, Voter: m.Voter, Role: "unknown", Version: m.Binary, Admin: m.AdminAddr, State: MemberUnreachable}
	switch {
	case m.Former:
		v.State, v.Detail = MemberReplaced, m.TakesOver()
		return v
	case own != nil:
		v.Role, v.Applied, v.Version = own.Role, own.Applied, cmp.Or(own.Version, v.Version)
		v.Committed, v.Alarms = max(own.Committed, own.Applied), own.Alarms
		v.Rate, v.Protection, v.Sandbox = float64(own.Messages)/10, own.Protection, own.Sandbox
		if v.State = MemberReady; !own.Ready {
			v.State, v.Detail = MemberNotReady, failedCheck(own)
		}
		return v
	case m.DataLost:
		v.State, v.Detail = MemberDataLost, m.Problem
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

// failedCheck returns the reason why a node is not ready, or "" if all checks pass.
func failedCheck(s *Status) string {
	for _, check := range s.Checks {
		if !check.OK {
			return cmp.Or(check.Detail, check.Name)
		}
	}
	return ""
}

// TakesOver returns a message explaining why a node is listed twice. m is the entry for the
// replaced disk.
func (m *Member) TakesOver() string {
	return fmt.Sprintf("%s has a new disk, which takes over the vote of the old disk %s after it catches up; to do this now, run: mcpraft cluster promote %s", m.Node, m.Disk[:min(8, len(m.Disk))], m.Node)
}
