package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// An Approval is a request to send one tool call, and the decisions on it.
type Approval struct {
	ID         string    `json:"id"`                                                         // such as a-17
	State      string    `json:"state" enum:"pending,approved,used,denied,expired,canceled"` // pending, approved, used, denied, expired or canceled
	User       Principal `json:"user"`                                                       // the requester
	Client     string    `json:"client_id,omitempty"`
	Server     string    `json:"server"`
	Tool       string    `json:"tool"` // name at the upstream
	Guardrails []string  `json:"guardrails"`
	Binding    string    `json:"binding"` // identifies the call; see DecisionSpec

	// Arguments is the JSON text that the upstream receives. It is a string, so that no decoder changes
	// a number. Lists and audit events omit it. It is untrusted: escape it before you display it.
	Arguments string `json:"arguments,omitempty"`

	Needed        uint32     `json:"needed"`                  // approvers other than the requester
	Missing       uint32     `json:"missing"`                 // approvers who have yet to allow the call
	Self          bool       `json:"self,omitzero"`           // the requester must confirm the call
	AwaitsConfirm bool       `json:"awaits_confirm,omitzero"` // the requester has not confirmed it yet
	Decisions     []Decision `json:"decisions,omitempty"`
	Created       Time       `json:"created,omitzero" clock:"log"`
	Updated       Time       `json:"updated,omitzero" clock:"log"`
	Expires       Time       `json:"expires,omitzero" clock:"log"`           // deadline for the decision, then for the call
	IdenticalSent Time       `json:"identical_sent_at,omitzero" clock:"log"` // when an identical call was last sent, before this request

	// Choices has the decisions that the caller can make now. Only the response to an ApprovalRequest has it.
	Choices []string `json:"choices,omitempty" enum:"allow,deny"`

	Names Names `json:"names,omitempty"` // absent in a list, which has them for all items
}

// A Decision is one person's response to an approval request.
type Decision struct {
	By     Principal `json:"by"`
	Allow  bool      `json:"allow"`
	Reason string    `json:"reason,omitempty"`
	At     Time      `json:"at,omitzero" clock:"log"`
}

// ApprovalOf converts a record. The result has no arguments.
func ApprovalOf(a *record.Approval) Approval {
	shown := Approval{
		ID: a.ID.String(), State: a.State.String(), User: Principal(a.Requester.Principal), Client: a.Client, Server: a.Server, Tool: a.Tool,
		Guardrails: a.Guardrails, Binding: a.Binding.String(), Needed: a.Needed, Self: a.Self,
		Created: TimeAt(a.Created), Updated: TimeAt(a.Updated), Expires: TimeAt(a.Expires), IdenticalSent: TimeAt(a.SentAt),
	}
	shown.Missing, shown.AwaitsConfirm = a.Missing()
	for _, d := range a.Decisions {
		shown.Decisions = append(shown.Decisions, Decision{By: Principal(d.By.Principal), Allow: d.Allow, Reason: d.Reason, At: TimeAt(d.At)})
	}
	return shown
}

// ApprovalsRequest lists the approvals for the tools on which the caller has the permission, oldest
// first. An approval is listed for up to a day after it has ended.
type ApprovalsRequest struct {
	ReadOptions
	State string `cbor:"10,keyasint,omitempty" query:"state"`                                             // return only the approvals in this state
	After string `cbor:"11,keyasint,omitempty" query:"after"`                                             // pass `next` from the previous page
	Limit uint64 `cbor:"12,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100
}

// ApprovalRequest reads one approval with its arguments.
type ApprovalRequest struct {
	ReadOptions
	ID string `cbor:"10,keyasint" path:"id" schema:"pattern=^a-[1-9][0-9]*$"`
}

// A DecisionSpec allows or denies a call.
type DecisionSpec struct {
	Decision string `cbor:"11,keyasint" json:"decision" enum:"allow,deny"` // allow or deny
	Reason   string `cbor:"12,keyasint,omitempty" json:"reason,omitempty"` // shown to the requester; at most 256 bytes

	// Binding is the Binding of the approval that the person saw. If it is set, the decision cannot
	// apply to another call that received the same ID after a restore.
	Binding string `cbor:"13,keyasint,omitempty" json:"binding,omitempty"`
}

// Values of DecisionSpec.Decision.
const (
	DecisionAllow = "allow"
	DecisionDeny  = "deny"
)

// DecideApprovalRequest adds the caller's decision to an approval.
type DecideApprovalRequest struct {
	WriteOptions
	ID           string `cbor:"10,keyasint" path:"id" schema:"pattern=^a-[1-9][0-9]*$"`
	DecisionSpec `body:"json"`
}

func (*ApprovalsRequest) About() Resource        { return some(record.PatternTool) }
func (r *ApprovalRequest) About() Resource       { return toolCall(r.ID) }
func (r *DecideApprovalRequest) About() Resource { return toolCall(r.ID) }

// toolCall returns the resource of a request for one approval or task. Only the handler knows its tool.
func toolCall(id string) Resource {
	return Resource{Kind: record.PatternTool, Names: []string{id}, Some: true, Indirect: true}
}
