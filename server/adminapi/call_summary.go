package adminapi

// A CallSummary explains the audit event of a tool call, prompt request or resource read, or of another
// MCP request that failed. It is derived from the event when the event is read.
type CallSummary struct {
	Name   string `json:"name"`           // SERVER__NAME, the URI of a resource, an unknown name as it was sent, or another operation
	Server string `json:"server"`         // empty if the name was not resolved
	Node   string `json:"node,omitempty"` // the node that recorded the event

	// `ok`, `denied`, `waiting for approval`, `not sent`, `failed`, `tool error`, `may have run`, `canceled`,
	// `repeat` or `no result`.
	Status string `json:"status"`

	Cause    string `json:"cause,omitempty"`     // AuditDetails.Cause, or the closest match for an older event
	Summary  string `json:"summary,omitempty"`   // Why the call failed. The wording can change.
	NextStep string `json:"next_step,omitempty"` // can end with a command, after "run: "
	Command  string `json:"command,omitempty"`   // the command at the end of NextStep

	// Step names the action of Command. The only value is `record_errors`. Later releases can add values.
	Step string `json:"step,omitempty"`
}

// StepRecordErrors is the CallSummary.Step whose command makes the audit log record the server's
// error messages.
const StepRecordErrors = "record_errors"
