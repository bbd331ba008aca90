package adminapi

import (
	"encoding/json"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// Guardrails are objects of record.GuardrailKind; see [Client.PutObject]. This file has the
// operations that do not follow from the kind.

// DecisionRepeat is the GuardrailDecision.Action of a call that was not sent, because it repeats an earlier
// call under the guardrail action once.
const DecisionRepeat = "repeat"

// A GuardrailDecision describes what one guardrail did with a call. It never holds a matched value.
type GuardrailDecision struct {
	Guardrail string `cbor:"1,keyasint" json:"guardrail"`
	Action    string `cbor:"2,keyasint" json:"action" enum:"block,redact,truncate,approve,once,repeat,change,taint,error"` // block, redact, truncate, approve, once, repeat, change, taint or error
	In        string `cbor:"3,keyasint" json:"in" enum:"arguments,results"`                                                // arguments or results

	// What matched, such as `github-pat`, `size` or `webhook`. For a taint, its name. For a condition that has
	// failed, `condition`.
	Detector string `cbor:"4,keyasint,omitempty" json:"detector,omitempty"`

	Count    uint64 `cbor:"5,keyasint,omitempty" json:"count,omitzero"`    // number of matches
	Observed bool   `cbor:"6,keyasint,omitempty" json:"observed,omitzero"` // the action was only recorded
}

// MaxGuardrailSample is the maximum size of a GuardrailTestSpec, in bytes.
const MaxGuardrailSample = 8 << 20

// A GuardrailTestSpec is a sample call. The test sends nothing to the upstream, and stores no taint
// or approval. It does call the webhooks and AuthZEN endpoints of the guardrails in scope.
type GuardrailTestSpec struct {
	On        string          `cbor:"10,keyasint" json:"on"`                                            // one tool, prompt or resource, such as crm__get
	As        *Somebody       `cbor:"11,keyasint,omitempty" json:"as,omitempty"`                        // nil means the caller
	Taints    []string        `cbor:"12,keyasint,omitempty" json:"taints,omitempty"`                    // assumed in addition to the caller's taints
	Arguments json.RawMessage `cbor:"13,keyasint,omitempty" json:"arguments,omitempty" schema:"object"` // a JSON object
	Result    json.RawMessage `cbor:"14,keyasint,omitempty" json:"result,omitempty"`                    // an MCP result; any other JSON becomes the text of a result
}

// GuardrailTestRequest evaluates the guardrails for a sample call.
type GuardrailTestRequest struct {
	ReadOptions
	GuardrailTestSpec `body:"json"`
}

// A GuardrailTest describes what would happen to a sample call.
type GuardrailTest struct {
	On        string              `json:"on"`
	Who       string              `json:"who"`
	Outcome   string              `json:"outcome" enum:"allowed,changed,held,blocked"` // allowed, changed, held (for approval) or blocked
	Message   string              `json:"message,omitempty"`                           // the client's error, if the call or its result is blocked
	InScope   []string            `json:"in_scope"`                                    // the guardrails whose on, except and who match
	Decisions []GuardrailDecision `json:"decisions"`
	Errors    []string            `json:"errors,omitempty"`                    // why checks or conditions failed
	Arguments json.RawMessage     `json:"arguments,omitempty" schema:"object"` // as the upstream would receive them
	Result    json.RawMessage     `json:"result,omitempty" schema:"object"`    // as the client would receive it

	Verdict Verdict `json:"verdict,omitzero"`  // whether the call reaches the guardrails; Outcome assumes that it does
	Warning string  `json:"warning,omitempty"` // present if the user was never seen
}

// GuardrailStatusRequest reads the counters of the guardrails.
type GuardrailStatusRequest struct{ ReadOptions }

// GuardrailStatus sums the counters of all nodes. A counter restarts with its node, and when its
// guardrail changes.
type GuardrailStatus struct {
	Guardrails []GuardrailCounts `json:"guardrails"`        // sorted by name
	Missing    []string          `json:"missing,omitempty"` // nodes that did not respond
}

// GuardrailCounts holds the counters of one guardrail.
type GuardrailCounts struct {
	Name string `cbor:"1,keyasint" json:"name"`

	// Counters restart with their node, and when the guardrail changes.
	Checks uint64 `cbor:"2,keyasint,omitempty" json:"checks"`

	Matches uint64  `cbor:"3,keyasint,omitempty" json:"matches"`           // messages on which it acted, or would have
	Errors  uint64  `cbor:"4,keyasint,omitempty" json:"errors"`            // checks that failed
	Seconds float64 `cbor:"5,keyasint,omitempty" json:"seconds"`           // total time of all checks
	Failure string  `cbor:"6,keyasint,omitempty" json:"failure,omitempty"` // why its external check currently fails
}

// A TaintedCaller is a user and client that have received untrusted content.
type TaintedCaller struct {
	User   Principal `json:"user"`
	Client string    `json:"client_id,omitempty"`
	Taints []Taint   `json:"taints"`
}

// A Taint is a mark on a caller that the conditions of guardrails can read.
type Taint struct {
	Name    string `json:"name"`
	Expires Time   `json:"expires" clock:"log"`
}

// TaintedCallerOf converts a record.
func TaintedCallerOf(t *record.Taints) TaintedCaller {
	shown := TaintedCaller{User: Principal(t.Key.User), Client: t.Key.Client}
	for _, one := range t.List {
		shown.Taints = append(shown.Taints, Taint{one.Name, TimeAt(one.Expires)})
	}
	return shown
}

// TaintsRequest lists the callers that have taints.
type TaintsRequest struct {
	ReadOptions
	User  string `cbor:"10,keyasint,omitempty" query:"user"`                                              // ISSUER#NAME or token/NAME
	After string `cbor:"11,keyasint,omitempty" query:"after"`                                             // pass `next` from the previous page
	Limit uint64 `cbor:"12,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100
}

// RemoveTaintsRequest removes taints from all clients of a user.
type RemoveTaintsRequest struct {
	WriteOptions
	User  string `cbor:"10,keyasint" query:"user" schema:"required"` // ISSUER#NAME or token/NAME
	Taint string `cbor:"11,keyasint,omitempty" query:"taint"`        // "" means all
}

// RemovedTaints is the result of [RemoveTaintsRequest].
type RemovedTaints struct {
	Callers uint64 `json:"callers"` // clients of the user that had a matching taint
}

func (*GuardrailTestRequest) About() Resource   { return cluster }
func (*GuardrailStatusRequest) About() Resource { return cluster }
func (*TaintsRequest) About() Resource          { return cluster }
func (*RemoveTaintsRequest) About() Resource    { return cluster }
