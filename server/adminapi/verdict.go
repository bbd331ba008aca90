package adminapi

// A Verdict states whether a caller can see and call a tool, and why not.
type Verdict struct {
	// available, conditional, denied, virtual only, blocked, needs login, disabled, hidden, held, rejected or
	// withheld. Later releases can add states.
	State string `cbor:"1,keyasint" json:"state"`

	Listed   bool   `cbor:"2,keyasint,omitempty" json:"listed"`         // the caller's tools/list has the tool
	Callable bool   `cbor:"3,keyasint,omitempty" json:"callable"`       // the gateway sends some calls to the server
	Why      string `cbor:"4,keyasint,omitempty" json:"why,omitempty"`  // empty if nothing stands in the way
	Next     string `cbor:"5,keyasint,omitempty" json:"next,omitempty"` // a command that removes the obstacle, or shows more
}

// Values of Verdict.State.
const (
	ToolAvailable   = "available"
	ToolConditional = "conditional"  // a condition or a guardrail decides each call
	ToolDenied      = "denied"       // by the access rules
	ToolVirtualOnly = "virtual only" // the access rules allow it only through a virtual server
	ToolBlocked     = "blocked"      // by a guardrail or a rate limit
	ToolNeedsLogin  = "needs login"
	ToolDisabled    = "disabled" // its server
	ToolHidden      = "hidden"
	ToolHeld        = "held" // until its definition is approved
	ToolRejected    = "rejected"
	ToolWithheld    = "withheld" // by an override, or because its definition is invalid or incompatible
)

// An UpstreamStatus is the one state that every interface displays for an upstream.
type UpstreamStatus struct {
	State  string `cbor:"1,keyasint" json:"state"`                                    // as in Upstream, or else UpstreamHasErrors or UpstreamNeedsReview
	Level  string `cbor:"2,keyasint" json:"level" enum:"ok,fail,unknown,warn,notice"` // StatusHealthy, or as in Problem; unknown also if it is idle or disabled
	Reason string `cbor:"3,keyasint,omitempty" json:"reason,omitempty"`
	Since  Time   `cbor:"4,keyasint,omitempty" json:"since,omitzero"`
}

// Further values of UpstreamStatus.
const (
	UpstreamHasErrors   = "has errors"
	UpstreamNeedsReview = "needs review"

	StatusHealthy = "ok"
)

// Dependents describes what is affected if an upstream or a virtual server is disabled or removed. It names
// only objects that the caller is allowed to see.
type Dependents struct {
	Virtuals []string `cbor:"1,keyasint,omitempty" json:"virtuals,omitempty"` // that select its items
	Warnings []string `cbor:"2,keyasint,omitempty" json:"warnings,omitempty"` // about a server that is disabled or removed
	Removal  []string `cbor:"3,keyasint,omitempty" json:"removal,omitempty"`  // further warnings that apply if it is removed
	Accounts bool     `cbor:"4,keyasint,omitempty" json:"accounts,omitempty"` // it has accounts that no other upstream uses
}
