package adminapi

import "slices"

// A Problem is one entry of the list that status, doctor and the console show.
type Problem struct {
	// Only `fail` degrades the cluster. `unknown` means that the list can be incomplete.
	Level string `cbor:"1,keyasint" json:"level" enum:"fail,unknown,warn,notice"`

	// `cluster`, `disk_space`, `upstream_down`, `upstream_errors`, `upstream_degraded`, `upstream_login`,
	// `upstream_review`, `upstream_override`, `upstream_files`, `upstream_resources`, `upstream_sandbox`, `rule_unmatched`,
	// `scim`, `sign_in`, `denials`, `group_empty`, `claim_absent`, `shared_key`, `home_backup` or `token`. Later releases can add kinds.
	Kind string `cbor:"2,keyasint" json:"kind"`

	Text     string `cbor:"3,keyasint" json:"text"`
	NextStep string `cbor:"4,keyasint,omitempty" json:"next_step,omitempty"` // empty if Text includes it
	Upstream string `cbor:"5,keyasint,omitempty" json:"upstream,omitempty"`
	Node     string `cbor:"6,keyasint,omitempty" json:"node,omitempty"`
	Cause    string `cbor:"7,keyasint,omitempty" json:"cause,omitempty"` // as in the audit events of calls

	// For the kind `cluster`: the alarm, or `no_leader`, `unreachable`, `data_lost` or `not_ready`.
	Name string `cbor:"8,keyasint,omitempty" json:"name,omitempty"`

	// State is the part of Text that states the condition of the upstream, such as "is degraded".
	State string `cbor:"9,keyasint,omitempty" json:"state,omitempty"`
	// Detail is the part of Text that explains State.
	Detail string `cbor:"10,keyasint,omitempty" json:"detail,omitempty"`
	// Step names the action that NextStep describes, like the detail step of an error.
	Step string `cbor:"11,keyasint,omitempty" json:"step,omitempty"`
	// Command is the command at the end of NextStep. Only the entries of Upstream.Attention have it.
	Command string `cbor:"12,keyasint,omitempty" json:"command,omitempty"`
}

// Values of Problem.Level.
const (
	ProblemFail    = "fail"    // degrades the cluster
	ProblemUnknown = "unknown" // evidence is missing, so the list can be incomplete
	ProblemWarn    = "warn"
	ProblemNotice  = "notice" // clients are not affected
)

// Values of Problem.Kind.
const (
	ProblemCluster          = "cluster"    // the cluster or a node, including alarms
	ProblemDiskSpace        = "disk_space" // a disk is filling up
	ProblemUpstreamDown     = "upstream_down"
	ProblemUpstreamErrors   = "upstream_errors"
	ProblemUpstreamDegraded = "upstream_degraded"
	ProblemUpstreamLogin    = "upstream_login"
	ProblemUpstreamReview   = "upstream_review"
	ProblemUpstreamOverride = "upstream_override"
	ProblemUpstreamSandbox  = "upstream_sandbox"
	ProblemSharedKey        = "shared_key"     // a fixed header that looks like a key accompanies personal accounts
	ProblemRuleUnmatched    = "rule_unmatched" // a server has renamed or removed the last tool that a rule matched
	ProblemSCIM             = "scim"           // a change by an identity provider has failed
	ProblemSignIn           = "sign_in"        // users of an identity provider cannot sign in, or their tokens are rejected
	ProblemDenials          = "denials"        // the rules deny nearly all calls of several users
	ProblemGroupEmpty       = "group_empty"    // a granted group has lost its members
	ProblemClaimAbsent      = "claim_absent"   // an identity provider sends a configured claim for no user
	ProblemToken            = "token"          // an API token in use is about to expire, has expired or has stopped
)

// ProblemUpstreamResources is the Problem.Kind for a process that a node has stopped for its use of memory, tasks or disk space.
const ProblemUpstreamResources = "upstream_resources"

// UpstreamProblem returns a problem whose text is "upstream ALIAS STATE: DETAIL".
func UpstreamProblem(alias, state, detail string) Problem {
	return Problem{Upstream: alias, State: state, Detail: detail, Text: "upstream " + alias + " " + state + ": " + detail}
}

// String returns the text and the next step of p as one line.
func (p Problem) String() string {
	if p.NextStep == "" {
		return p.Text
	}
	return p.Text + ". " + p.NextStep
}

// Summarize sorts s.Attention by severity, and derives s.Problems and s.Degraded from it.
func (s *ClusterStatus) Summarize() {
	order := []string{ProblemFail, ProblemUnknown, ProblemWarn, ProblemNotice}
	slices.SortStableFunc(s.Attention, func(a, b Problem) int { return slices.Index(order, a.Level) - slices.Index(order, b.Level) })
	s.Problems = []string{}
	for _, p := range s.Attention {
		if p.Kind == ProblemCluster || p.Kind == ProblemUpstreamDown {
			p.NextStep = ""
		}
		if p.Level == ProblemFail {
			s.Problems = append(s.Problems, p.String())
		}
	}
	s.Degraded = len(s.Problems) > 0
}

// UnknownOutcomes returns the entry for a node whose failed calls are unknown. reason follows the node's name.
func UnknownOutcomes(node, reason string) Problem {
	return Problem{
		Level: ProblemUnknown, Kind: ProblemUpstreamErrors, Node: node,
		Text:     node + " " + reason + ", so upstreams whose calls fail there can be missing",
		NextStep: "To list the failed calls, run: mcpraft calls ls --failed",
	}
}
