package adminapi

import (
	"encoding/json"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// An AuditRow is an audit event. It records an action with its user, time, resource and origin. The
// API, the command line, exports and sinks share this format.
type AuditRow struct {
	// The chain and the event number. An ID such as s-17 identifies a configuration change.
	ID string `cbor:"1,keyasint" json:"id"`

	Timestamp time.Time `cbor:"2,keyasint" json:"timestamp"` // UTC, to the microsecond

	// user:ISSUER#NAME, or node:NAME for an action that a node initiated. Empty if the caller was not identified.
	User string `cbor:"3,keyasint,omitempty" json:"user"`

	Action       string       `cbor:"4,keyasint" json:"action"`                            // the requested permission, such as tools.call
	ResourceType string       `cbor:"5,keyasint,omitempty" json:"resource_type,omitempty"` // such as tool or upstream
	ResourceID   string       `cbor:"6,keyasint,omitempty" json:"resource_id,omitempty"`   // such as crm/delete_account
	Details      AuditDetails `cbor:"7,keyasint" json:"details"`
	IPAddress    string       `cbor:"8,keyasint,omitempty" json:"ip_address,omitempty"` // the client's address, also behind trusted proxies
	UserAgent    string       `cbor:"9,keyasint,omitempty" json:"user_agent,omitempty"` // as reported by the client

	Call *CallSummary `cbor:"10,keyasint,omitempty" json:"call,omitempty"` // only with AuditFilter.Calls, and in a single event
}

// AuditDetails holds the additional fields of an [AuditRow].
type AuditDetails struct {
	Outcome  string `cbor:"1,keyasint,omitempty" json:"outcome,omitempty" enum:"ok,tool_error,failed,refused,lost,began"` // `began` means that a later event records the end of the request
	Reason   string `cbor:"2,keyasint,omitempty" json:"reason,omitempty"`                                                 // the kind of error
	Role     string `cbor:"3,keyasint,omitempty" json:"role,omitempty"`                                                   // the role that allowed the request
	Endpoint string `cbor:"4,keyasint,omitempty" json:"endpoint,omitempty"`                                               // the path that the client requested

	// The session's hash, as shown in session lists. It is not usable as a session ID.
	Session string `cbor:"5,keyasint,omitempty" json:"session,omitempty"`

	RequestID string  `cbor:"6,keyasint,omitempty" json:"request_id,omitempty"` // matches the logs and the response to the client
	Client    string  `cbor:"7,keyasint,omitempty" json:"client,omitempty"`     // OAuth client ID, or the client's self-reported name
	Took      float64 `cbor:"8,keyasint,omitempty" json:"ms,omitempty"`         // milliseconds
	Bytes     uint64  `cbor:"9,keyasint,omitempty" json:"bytes,omitempty"`      // size of the message
	Times     uint64  `cbor:"10,keyasint,omitempty" json:"times,omitempty"`     // number of requests that the event represents, if more than one

	// A list of names, or an object with hashes or values, depending on the audit settings.
	Arguments json.RawMessage `cbor:"11,keyasint,omitempty" json:"arguments,omitempty"`

	Revision uint64          `cbor:"12,keyasint,omitempty" json:"revision,omitempty"`   // revision of the record after a change
	Before   json.RawMessage `cbor:"13,keyasint,omitempty" json:"before,omitempty"`     // the record before a change, in API format without secrets; absent if it did not exist
	After    json.RawMessage `cbor:"14,keyasint,omitempty" json:"after,omitempty"`      // the record after a change, in the same format
	Left     uint64          `cbor:"15,keyasint,omitempty" json:"left_bytes,omitempty"` // size of Before and After, if they were omitted as too large
	Plan     string          `cbor:"16,keyasint,omitempty" json:"plan,omitempty"`       // digest of the plan that the change was part of
	Forced   bool            `cbor:"17,keyasint,omitempty" json:"forced,omitempty"`     // the change overrode the owner of an object

	// Why a policy rejected an MCP request: `role`, `scope`, `hidden`, `rate_limit`, `block`, `token`, `guardrail`
	// or `approval`. Later releases can add reasons.
	Denial string `cbor:"18,keyasint,omitempty" json:"denial,omitempty"`

	Guardrails []GuardrailDecision `cbor:"19,keyasint,omitempty" json:"guardrails,omitempty"` // what guardrails did with the request and its response
	Approval   string              `cbor:"20,keyasint,omitempty" json:"approval,omitempty"`   // ID of the approval that the call requested or used
	Task       string              `cbor:"21,keyasint,omitempty" json:"task,omitempty"`       // ID of the task that the request created or addressed

	// Why an MCP request failed, such as `http_status`. Later releases can add values.
	Cause string `cbor:"22,keyasint,omitempty" json:"cause,omitempty"`

	UpstreamStatus int    `cbor:"23,keyasint,omitempty" json:"upstream_status,omitempty"` // the HTTP status with which the upstream rejected it
	Rule           string `cbor:"24,keyasint,omitempty" json:"rule,omitempty"`            // name of the rate limit that denied it
	ErrorText      string `cbor:"25,keyasint,omitempty" json:"error_text,omitempty"`      // the upstream's message; see AuditRule.Errors

	// Refines `cause`, such as `too_large` for `bad_response`. Later releases can add values.
	Subcause string `cbor:"26,keyasint,omitempty" json:"subcause,omitempty"`
}

// AuditSettings control which requests are audited and how long events are retained. Configuration
// changes are always audited.
type AuditSettings struct {
	// Configuration changes are always recorded.
	Calls bool `cbor:"10,keyasint,omitempty" json:"calls" title:"Record requests" schema:"optional"`

	// The first rule that matches a request applies.
	Rules []AuditRule `cbor:"11,keyasint,omitempty" json:"rules" title:"Rules" schema:"optional maxItems=100"`

	// From 1h to ten years; the default is 90 days.
	KeepFor Duration `cbor:"12,keyasint,omitempty" json:"keep_for,omitzero" title:"Retention" default:"90d"`

	// For each node, at least 64 MiB; the default is 10 GiB.
	KeepBytes uint64 `cbor:"13,keyasint,omitempty" json:"keep_bytes" title:"Size limit in bytes" default:"10737418240" schema:"optional"`

	// Whether a node that cannot write events rejects requests (the default) or drops the events.
	WhenFull string `cbor:"14,keyasint,omitempty" json:"when_full" title:"When the log is full" default:"refuse" enum:"refuse,drop" schema:"optional"`

	// Whether calls are counted by user, only in total, or not at all. By default, users are recorded if requests
	// are audited.
	Usage string `cbor:"15,keyasint,omitempty" json:"usage,omitempty" since:"4" title:"Usage history" enum:"users,totals,off"`
}

// An AuditRule sets what is recorded for matching requests.
type AuditRule struct {
	// Users, groups or clients, such as user:corp#alice or group:corp#sales; empty matches everyone.
	//
	// An empty list also matches unauthenticated clients.
	Subjects []string `cbor:"1,keyasint,omitempty" json:"subjects,omitempty" title:"Subjects" schema:"maxItems=32"`

	// Patterns such as server/crm or tool/crm/search_*; empty matches everything.
	On []string `cbor:"2,keyasint,omitempty" json:"on,omitempty" title:"Resources" schema:"maxItems=32"`

	// Record calls (the default), also lists and notifications, or only denials.
	Level string `cbor:"3,keyasint,omitempty" json:"level,omitempty" title:"Level" default:"calls" enum:"calls,everything,none"`

	// Record the argument names (the default), nothing, hashed values, or plain values.
	Arguments string `cbor:"4,keyasint,omitempty" json:"arguments,omitempty" title:"Arguments" default:"names" enum:"names,none,hashed,plain"`

	// With plain values, the arguments to record; empty means all.
	Fields []string `cbor:"5,keyasint,omitempty" json:"fields,omitempty" title:"Recorded arguments" schema:"maxItems=32"`

	// Write the event to disk before sending the call.
	Before bool `cbor:"6,keyasint,omitempty" json:"before,omitempty" title:"Record before the call"`

	// With text, record the server's message when a call fails. It can contain arguments and personal data.
	//
	// The message is redacted, and truncated to 512 bytes.
	Errors string `cbor:"7,keyasint,omitempty" json:"errors,omitempty" since:"4" title:"Error messages" enum:"text"`
}

// Values of AuditSettings.WhenFull, which applies when a node cannot write audit events.
const (
	AuditRefuse = "refuse" // reject requests
	AuditDrop   = "drop"   // keep serving and count the dropped events
)

// Default values of AuditRule.Level and AuditRule.Arguments.
const (
	AuditCalls = "calls"
	AuditNames = "names"
)

// MaxAuditRows is the maximum Limit of an [AuditRequest].
const MaxAuditRows = 10_000

// An AuditFilter selects audit events. Unset fields match all events.
type AuditFilter struct {
	// Start of the time range, inclusive: a time such as 2026-05-12T14:02:09Z, or a duration such as 1h for one
	// hour ago.
	Since Time `query:"since"`

	Until Time `query:"until"` // end of the time range, exclusive, in the same format as `since`

	// user:ISSUER#NAME, issuer:ISSUER, client:ISSUER#ID, token/NAME, node:NAME, or `nobody` for requests without
	// valid credentials. A bare NAME matches every principal with that name.
	User string `query:"user"`

	// A permission, optionally with a wildcard at one end, such as `tools.call` or `*.remove`.
	Action string `query:"action"`

	// The resource, in the syntax of access rules, such as tool/crm/delete_* or server/crm.
	Resource string `query:"resource"`

	// One or more of ok, tool_error, failed, refused, lost and began, separated by commas.
	Outcome string `query:"outcome"`

	// Words that the event must contain, in any case. They also match its cause and, with `users.read`, the names
	// of its user and client.
	Text string `query:"text"`

	// Causes, separated by commas. `errors` selects all causes that count as errors.
	Cause string `query:"cause"`

	Denial    string `query:"denial"`     // reasons for a denial, separated by commas
	Guardrail string `query:"guardrail"`  // name of a guardrail that matched or failed
	RequestID string `query:"request_id"` // or the ID of a task

	// List only the last event of each tool call, prompt request and resource read, with `call`.
	Calls bool `query:"calls"`

	HideReads bool `query:"hide_reads"` // omit reads of the admin API unless they were denied

	// With `calls`, also list the other MCP requests that failed, such as `initialize` and requests with an
	// expired token.
	Failures bool `query:"failures"`

	// List only configuration changes. The events of one change have the same `details.revision`.
	Changes bool `query:"changes"`
}

// AuditRequest lists the audit events of all nodes, newest first by default.
type AuditRequest struct {
	ReadOptions
	AuditFilter
	Oldest bool   `query:"oldest"`                                             // list the oldest events first
	Cursor string `query:"cursor"`                                             // the `next` value from the previous page
	Limit  uint64 `query:"limit" schema:"minimum=1 maximum=10000 default=100"` // 1 to MaxAuditRows; 0 means 100
}

// An AuditPage is the response to [AuditRequest]. A node searches for only a few seconds per
// request, so a page can be short or empty and still have Next set.
type AuditPage struct {
	Page[AuditRow]
	Searched Time `json:"searched,omitzero"` // if Next is set, the time that the search reached

	// Messages that describe events that might exist but that no node could provide.
	Missing []string `json:"missing,omitempty"`

	Omitted []string `json:"omitted,omitempty"` // with Calls, descriptions of the calls that the audit settings do not record
}

// AuditRowRequest reads one audit event.
type AuditRowRequest struct {
	ReadOptions
	ID string `path:"id"`
}

// AuditSettingsRequest reads the audit settings.
type AuditSettingsRequest struct{ ReadOptions }

// An AuditState is the response to [AuditSettingsRequest].
type AuditState struct {
	AuditSettings

	// DefaultUsage is totals if an empty Usage records no users even with Calls, because the cluster was
	// upgraded from a version without usage history.
	DefaultUsage string `cbor:"30,keyasint,omitempty" json:"default_usage,omitempty" enum:"totals"`

	Revision uint64      `cbor:"20,keyasint,omitempty" json:"revision"` // 0 if the settings have never been changed
	Nodes    []AuditRoom `cbor:"21,keyasint,omitempty" json:"nodes"`    // the nodes that responded
}

// An AuditRoom describes the audit log storage of one node.
type AuditRoom struct {
	Node   string   `cbor:"1,keyasint" json:"node"`
	Bytes  uint64   `cbor:"2,keyasint,omitempty" json:"bytes"`           // size of the node's own events
	Copies uint64   `cbor:"3,keyasint,omitempty" json:"copy_bytes"`      // size of its copies of other nodes' events
	Rows   uint64   `cbor:"4,keyasint,omitempty" json:"rows"`            // number of the node's own events
	Oldest Time     `cbor:"5,keyasint,omitempty" json:"oldest,omitzero"` // time of the oldest of those events
	Rate   float64  `cbor:"6,keyasint,omitempty" json:"rows_per_second"` // over the last day, or since Oldest
	Lasts  Duration `cbor:"7,keyasint,omitempty" json:"lasts,omitzero"`  // how long events are retained at this rate, up to `keep_for`
}

// PutAuditSettingsRequest replaces all audit settings. IfMatch is optional.
type PutAuditSettingsRequest struct {
	WriteOptions
	AuditSettings `body:"json"`

	// The alias of an upstream. The node adds the rules that record its error messages.
	RecordErrors string `cbor:"16,keyasint,omitempty" query:"record_errors"`
}

// VerifyAuditSpec requests that all nodes read their hash chains and copies and compare them with
// the chain heads that the cluster recorded.
type VerifyAuditSpec struct{}

// EraseAuditSpec requests that all past events of a user be erased from the audit log.
type EraseAuditSpec struct {
	User   string `json:"user"` // a verified email address, or user:ISSUER#NAME
	DryRun bool   `json:"dry_run,omitempty"`
}

// ErasedAudit is the response to [EraseAuditSpec]. Configuration change events are already erased.
// Each node erases its other events within a minute, or when it returns if it is unavailable.
type ErasedAudit struct {
	Receipt
	Changes uint64 `json:"changes"`         // number of configuration change events erased
	Rules   string `json:"rules,omitempty"` // lists the rules that still contain an address of the user

	DryRun    bool   `json:"dry_run,omitzero"`
	Remaining string `json:"remaining,omitempty"` // lists what the user still holds
}

// HashAuditSpec requests the hash that represents a value in events with hashed arguments.
type HashAuditSpec struct {
	Value json.RawMessage `json:"value"` // the argument: a string or any other JSON value
}

// A HashedValue is the response to [HashAuditSpec].
type HashedValue struct {
	Hash string `json:"hash"`
}

func (*AuditRequest) About() Resource            { return cluster }
func (r *AuditRowRequest) About() Resource       { return one(record.PatternCluster, r.ID) }
func (*AuditSettingsRequest) About() Resource    { return cluster }
func (*PutAuditSettingsRequest) About() Resource { return cluster }
func (*VerifyAuditSpec) About() Resource         { return cluster }
func (*EraseAuditSpec) About() Resource          { return cluster }
func (*HashAuditSpec) About() Resource           { return cluster }
