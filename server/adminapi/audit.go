package adminapi

import (
	"context"
	"encoding/json"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// An AuditRow is an audit event. It records an action with its user, time, resource and origin. The
// API, the command line, exports and sinks share this format.
type AuditRow struct {
	ID           string       `cbor:"1,keyasint" json:"id"`                                // such as n1-4817293, or s-17 for a configuration change
	Timestamp    time.Time    `cbor:"2,keyasint" json:"timestamp"`                         // UTC, to the microsecond
	User         string       `cbor:"3,keyasint,omitempty" json:"user"`                    // user:ISSUER#NAME; node:NAME for a node's own actions; empty if unauthenticated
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
	Outcome   string          `cbor:"1,keyasint,omitempty" json:"outcome,omitempty"`     // ok, tool_error, failed, refused, lost, or began (a completion event follows)
	Reason    string          `cbor:"2,keyasint,omitempty" json:"reason,omitempty"`      // the kind of error
	Role      string          `cbor:"3,keyasint,omitempty" json:"role,omitempty"`        // the role that allowed the request
	Endpoint  string          `cbor:"4,keyasint,omitempty" json:"endpoint,omitempty"`    // the path that the client requested
	Session   string          `cbor:"5,keyasint,omitempty" json:"session,omitempty"`     // identifies the session, but is not usable as a session ID
	RequestID string          `cbor:"6,keyasint,omitempty" json:"request_id,omitempty"`  // matches the logs and the response to the client
	Client    string          `cbor:"7,keyasint,omitempty" json:"client,omitempty"`      // OAuth client ID, or the client's self-reported name
	Took      float64         `cbor:"8,keyasint,omitempty" json:"ms,omitempty"`          // milliseconds
	Bytes     uint64          `cbor:"9,keyasint,omitempty" json:"bytes,omitempty"`       // size of the message
	Times     uint64          `cbor:"10,keyasint,omitempty" json:"times,omitempty"`      // number of requests that the event represents, if more than one
	Arguments json.RawMessage `cbor:"11,keyasint,omitempty" json:"arguments,omitempty"`  // names, hashes or values, depending on the settings
	Revision  uint64          `cbor:"12,keyasint,omitempty" json:"revision,omitempty"`   // revision of the record after a change
	Before    json.RawMessage `cbor:"13,keyasint,omitempty" json:"before,omitempty"`     // the record before a change, in API format without secrets; absent if it did not exist
	After     json.RawMessage `cbor:"14,keyasint,omitempty" json:"after,omitempty"`      // the record after a change, in the same format
	Left      uint64          `cbor:"15,keyasint,omitempty" json:"left_bytes,omitempty"` // size of Before and After, if they were omitted as too large
	Plan      string          `cbor:"16,keyasint,omitempty" json:"plan,omitempty"`       // digest of the plan that the change was part of
	Forced    bool            `cbor:"17,keyasint,omitempty" json:"forced,omitempty"`     // the change overrode the owner of an object
	Denial    string          `cbor:"18,keyasint,omitempty" json:"denial,omitempty"`     // why a policy rejected an MCP request: role, scope, hidden, rate_limit, block, token, guardrail or approval

	Guardrails []GuardrailDecision `cbor:"19,keyasint,omitempty" json:"guardrails,omitempty"` // what guardrails did with the request and its response
	Approval   string              `cbor:"20,keyasint,omitempty" json:"approval,omitempty"`   // ID of the approval that the call requested or used
	Task       string              `cbor:"21,keyasint,omitempty" json:"task,omitempty"`       // ID of the task that the request created or addressed

	Cause          string `cbor:"22,keyasint,omitempty" json:"cause,omitempty"`           // why an MCP request failed, as a stable code such as http_status
	UpstreamStatus int    `cbor:"23,keyasint,omitempty" json:"upstream_status,omitempty"` // the HTTP status with which the upstream rejected it
	Rule           string `cbor:"24,keyasint,omitempty" json:"rule,omitempty"`            // name of the rate limit that denied it
	ErrorText      string `cbor:"25,keyasint,omitempty" json:"error_text,omitempty"`      // the upstream's message; see AuditRule.Errors
	Subcause       string `cbor:"26,keyasint,omitempty" json:"subcause,omitempty"`        // refines Cause, such as too_large for bad_response
}

// AuditSettings control which requests are audited and how long events are retained. Configuration
// changes are always audited.
type AuditSettings struct {
	Calls     bool        `cbor:"10,keyasint,omitempty" json:"calls"`             // whether requests are audited
	Rules     []AuditRule `cbor:"11,keyasint,omitempty" json:"rules"`             // the first matching rule applies; at most 100
	KeepFor   Duration    `cbor:"12,keyasint,omitempty" json:"keep_for,omitzero"` // retention, 1h to ten years; 0 means 90 days
	KeepBytes uint64      `cbor:"13,keyasint,omitempty" json:"keep_bytes"`        // size limit per node, at least 64 MiB; 0 means 10 GiB
	WhenFull  string      `cbor:"14,keyasint,omitempty" json:"when_full"`         // refuse or drop: behavior of a node that cannot write events; "" means refuse

	// Usage is what usage history records: users, totals or off. "" means users with Calls, and totals without.
	Usage string `cbor:"15,keyasint,omitempty" json:"usage,omitempty" since:"4"`
}

// An AuditRule sets what is recorded for matching requests.
type AuditRule struct {
	Subjects  []string `cbor:"1,keyasint,omitempty" json:"subjects,omitempty"`  // as in GrantSpec; empty matches all callers, even unauthenticated ones; at most 32
	On        []string `cbor:"2,keyasint,omitempty" json:"on,omitempty"`        // resources; empty matches all; at most 32
	Level     string   `cbor:"3,keyasint,omitempty" json:"level,omitempty"`     // calls, everything (adds lists, pings and notifications) or none (denials only); "" means calls
	Arguments string   `cbor:"4,keyasint,omitempty" json:"arguments,omitempty"` // names, none, hashed or plain; "" means names
	Fields    []string `cbor:"5,keyasint,omitempty" json:"fields,omitempty"`    // with plain, record only these arguments; at most 32
	Before    bool     `cbor:"6,keyasint,omitempty" json:"before,omitempty"`    // write the event to disk before sending the call

	Errors string `cbor:"7,keyasint,omitempty" json:"errors,omitempty" since:"4"` // text also records the upstream's error message; "" records only the cause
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
	Since    Time   `query:"since"`    // inclusive
	Until    Time   `query:"until"`    // exclusive
	User     string `query:"user"`     // user:ISSUER#NAME, issuer:ISSUER, client:ISSUER#ID, token/NAME, node:NAME, or "nobody" (no valid credentials); a bare NAME matches everyone with that name
	Action   string `query:"action"`   // a permission, optionally with * at one end: tools.*, *.remove
	Resource string `query:"resource"` // in the notation of rules: tool/crm/delete_*, server/crm, upstream/crm
	Outcome  string `query:"outcome"`  // as in AuditDetails; separate alternatives with commas
	Text     string `query:"text"`     // words that the event must show, in any case, such as a part of a name

	Cause     string `query:"cause"`      // like Outcome; "errors" selects the causes that count as errors
	Denial    string `query:"denial"`     // as in AuditDetails
	Guardrail string `query:"guardrail"`  // name of a guardrail that matched or failed
	RequestID string `query:"request_id"` // or the ID of a task
	Calls     bool   `query:"calls"`      // only tool calls, prompt requests and resource reads, with one event for each
	HideReads bool   `query:"hide_reads"` // omit successful reads of the admin API
	Failures  bool   `query:"failures"`   // with Calls, also the other MCP requests that failed, such as initialize
	Changes   bool   `query:"changes"`    // only configuration changes
}

// AuditRequest lists the audit events of all nodes, newest first by default.
type AuditRequest struct {
	ReadOptions
	AuditFilter
	Oldest bool   `query:"oldest"` // list the oldest events first
	Cursor string `query:"cursor"` // Next of the previous page
	Limit  uint64 `query:"limit"`  // 1 to MaxAuditRows; 0 means 100
}

// An AuditPage is the response to [AuditRequest]. A node searches for only a few seconds per
// request, so a page can be short or empty and still have Next set.
type AuditPage struct {
	Page[AuditRow]
	Searched Time     `json:"searched,omitzero"` // if Next is set, the time that the search reached
	Missing  []string `json:"missing,omitempty"` // descriptions of events that may exist but could not be retrieved
	Omitted  []string `json:"omitted,omitempty"` // with Calls, descriptions of the calls that the audit settings do not record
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
	DefaultUsage string `cbor:"30,keyasint,omitempty" json:"default_usage,omitempty"`

	Revision uint64      `cbor:"20,keyasint,omitempty" json:"revision"` // 0 if the settings were never set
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
	Lasts  Duration `cbor:"7,keyasint,omitempty" json:"lasts,omitzero"`  // expected retention at that rate; at most KeepFor
}

// PutAuditSettingsRequest replaces all audit settings. IfMatch is optional.
type PutAuditSettingsRequest struct {
	WriteOptions
	AuditSettings `body:"json"`
	RecordErrors  string `cbor:"16,keyasint,omitempty" query:"record_errors"` // the alias of an upstream; applies [WithErrorText] to the rules
}

// VerifyAuditSpec requests that all nodes read their hash chains and copies and compare them with
// the chain heads that the cluster recorded.
type VerifyAuditSpec struct{}

// EraseAuditSpec requests that all past events of a user be erased from the audit log.
type EraseAuditSpec struct {
	User string `json:"user"` // user:ISSUER#NAME
}

// ErasedAudit is the response to [EraseAuditSpec]. Configuration change events are already erased.
// Each node erases its other events within a minute, or when it returns if it is unavailable.
type ErasedAudit struct {
	Receipt
	Changes uint64 `json:"changes"`         // number of configuration change events erased
	Rules   string `json:"rules,omitempty"` // lists the rules that still contain an address of the user
}

// HashAuditSpec requests the hash that represents a value in events with hashed arguments.
type HashAuditSpec struct {
	Value json.RawMessage `json:"value"` // the argument: a string or any other JSON value
}

// A HashedValue is the response to [HashAuditSpec].
type HashedValue struct {
	Hash string `json:"hash"`
}

func (*AuditRequest) op() Op            { return OpAudit }
func (*AuditRowRequest) op() Op         { return OpAuditRow }
func (*AuditSettingsRequest) op() Op    { return OpAuditSettings }
func (*PutAuditSettingsRequest) op() Op { return OpPutAuditSettings }

func (*AuditRequest) About() Resource            { return cluster }
func (r *AuditRowRequest) About() Resource       { return one(record.PatternCluster, r.ID) }
func (*AuditSettingsRequest) About() Resource    { return cluster }
func (*PutAuditSettingsRequest) About() Resource { return cluster }
func (*VerifyAuditSpec) About() Resource         { return cluster }
func (*EraseAuditSpec) About() Resource          { return cluster }
func (*HashAuditSpec) About() Resource           { return cluster }

// Audit lists audit events.
func (c *Client) Audit(ctx context.Context, r *AuditRequest) (AuditPage, Info, error) {
	return call[AuditPage](ctx, c, r)
}

// AuditRow returns one audit event.
func (c *Client) AuditRow(ctx context.Context, r *AuditRowRequest) (AuditRow, Info, error) {
	return call[AuditRow](ctx, c, r)
}

// AuditSettings returns the audit settings and the storage use of each node.
func (c *Client) AuditSettings(ctx context.Context, r *AuditSettingsRequest) (AuditState, Info, error) {
	return call[AuditState](ctx, c, r)
}

// PutAuditSettings replaces the audit settings.
func (c *Client) PutAuditSettings(ctx context.Context, r *PutAuditSettingsRequest) (Receipt, Info, error) {
	return call[Receipt](ctx, c, r)
}

// VerifyAudit verifies the integrity of the audit log.
func (c *Client) VerifyAudit(ctx context.Context, s *VerifyAuditSpec) (AuditVerification, error) {
	return work[AuditVerification](ctx, c, OpVerifyAudit, "", s, nil)
}

// EraseAudit erases a user's events from the audit log.
func (c *Client) EraseAudit(ctx context.Context, s *EraseAuditSpec) (ErasedAudit, error) {
	return work[ErasedAudit](ctx, c, OpEraseAudit, "", s, nil)
}

// HashAudit returns the hash that represents a value in events with hashed arguments.
func (c *Client) HashAudit(ctx context.Context, s *HashAuditSpec) (HashedValue, error) {
	return work[HashedValue](ctx, c, OpHashAudit, "", s, nil)
}
