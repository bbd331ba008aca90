package adminapi

import (
	"encoding/json"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Session is the administrator's view of a legacy-era MCP session. The session ID is the client's
// secret and is never returned. Instead, ID holds the first 128 bits of its SHA-256 hash as 32
// hexadecimal digits.
type Session struct {
	ID           string          `cbor:"1,keyasint" json:"id"` // the first 128 bits of the SHA-256 hash of the session ID
	User         Principal       `cbor:"2,keyasint" json:"user"`
	ClientID     string          `cbor:"3,keyasint,omitempty" json:"client_id,omitempty"`
	State        string          `cbor:"4,keyasint" json:"state" enum:"initializing,active,suspended,terminating,dead"` // initializing, active, suspended, terminating or dead
	Created      Time            `cbor:"5,keyasint,omitempty" json:"created"`
	LastActive   Time            `cbor:"6,keyasint,omitempty" json:"last_active"` // the latest activity recorded in the log
	TTL          Duration        `cbor:"7,keyasint,omitempty" json:"ttl"`
	Expires      Time            `cbor:"8,keyasint,omitempty" json:"expires"` // the session does not expire before this time
	Protocol     string          `cbor:"9,keyasint,omitempty" json:"protocol,omitempty"`
	Capabilities json.RawMessage `cbor:"10,keyasint,omitempty" json:"capabilities,omitempty" schema:"object"`
	Metadata     Metadata        `cbor:"11,keyasint,omitempty" json:"metadata,omitempty"`
	OwnerNode    string          `cbor:"12,keyasint,omitempty" json:"owner_node,omitempty"` // the node that handled initialize; any node can serve the session
	Transport    string          `cbor:"13,keyasint,omitempty" json:"transport,omitempty"`
	AuthMethod   string          `cbor:"14,keyasint,omitempty" json:"auth_method,omitempty"`
	ByAdmin      bool            `cbor:"15,keyasint,omitempty" json:"by_admin,omitempty"` // suspended by an administrator
	Reason       string          `cbor:"16,keyasint,omitempty" json:"reason,omitempty"`
	Ended        Time            `cbor:"17,keyasint,omitempty" json:"ended,omitzero"`
	Revision     uint64          `cbor:"18,keyasint,omitempty" json:"revision"`

	// Name of the upstream, for a session with a single upstream. Absent for the aggregate endpoint.
	Endpoint string `cbor:"19,keyasint,omitempty" json:"endpoint,omitempty"`

	ClientInfo json.RawMessage `cbor:"20,keyasint,omitempty" json:"client_info,omitempty" schema:"object"` // the client's self-reported identity
	LogLevel   string          `cbor:"21,keyasint,omitempty" json:"log_level,omitempty"`                   // as requested by the client
	Bindings   []Binding       `cbor:"22,keyasint,omitempty" json:"bindings,omitempty"`

	// Number of GET streams that the client has open across all nodes. Lists include it only on request.
	Streams *uint64 `cbor:"23,keyasint,omitempty" json:"streams,omitempty"`

	Backend string `cbor:"24,keyasint,omitempty" json:"backend,omitempty" enum:"memory,node"` // empty means replicated; with memory or node, only OwnerNode stores the record
}

// A Binding is a session's state at one upstream.
type Binding struct {
	Upstream      string `cbor:"1,keyasint" json:"upstream"`
	Protocol      string `cbor:"2,keyasint,omitempty" json:"protocol,omitempty"`      // protocol version negotiated with the upstream
	Session       bool   `cbor:"3,keyasint,omitempty" json:"session"`                 // the upstream assigned its own session
	Subscriptions uint64 `cbor:"4,keyasint,omitempty" json:"subscriptions,omitempty"` // resources that the client has subscribed to
}

// A SessionSpec describes a new session. It is intended for tooling and tests. MCP clients create
// sessions with initialize.
type SessionSpec struct {
	ID           string          `cbor:"10,keyasint,omitempty" json:"id,omitempty"`   // 1 to 128 visible ASCII characters; if empty, the node generates an ID
	User         *Principal      `cbor:"11,keyasint,omitempty" json:"user,omitempty"` // nil means the caller
	ClientID     string          `cbor:"12,keyasint,omitempty" json:"client_id,omitempty" schema:"maxLength=256"`
	TTL          Duration        `cbor:"13,keyasint,omitempty" json:"ttl,omitzero"` // 0 means the TTL in SessionSettings
	Protocol     string          `cbor:"14,keyasint,omitempty" json:"protocol,omitempty" schema:"maxLength=32"`
	Capabilities json.RawMessage `cbor:"15,keyasint,omitempty" json:"capabilities,omitempty" schema:"object"` // a JSON object, at most 16 KiB
	Metadata     Metadata        `cbor:"16,keyasint,omitempty" json:"metadata,omitempty"`
	Transport    string          `cbor:"17,keyasint,omitempty" json:"transport,omitempty" schema:"maxLength=32"`
}

// CreateSessionRequest creates a session. ID is required if IdempotencyKey is set, because a
// replayed response cannot return a generated ID.
type CreateSessionRequest struct {
	WriteOptions
	SessionSpec `body:"json"`
}

// A CreatedSession is the response to [CreateSessionRequest]. It is the only response that contains
// the secret session ID.
type CreatedSession struct {
	ID       string `cbor:"1,keyasint" json:"id"`
	Revision uint64 `cbor:"2,keyasint,omitempty" json:"revision"`
	Time     Time   `cbor:"3,keyasint,omitempty" json:"time" clock:"log"`
}

// SessionsRequest lists the sessions that match all filters. A page can be short or empty and still
// have Next set.
type SessionsRequest struct {
	ReadOptions
	User   string `cbor:"10,keyasint,omitempty" query:"user"` // the user as issuer#subject, with the `#` percent-encoded
	Client string `cbor:"11,keyasint,omitempty" query:"client"`
	State  string `cbor:"12,keyasint,omitempty" query:"state" enum:"initializing,active,suspended,terminating,dead"`
	After  string `cbor:"13,keyasint,omitempty" query:"after"`                                             // the `next` value from the previous page
	Limit  uint64 `cbor:"14,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100

	// Streams counts the open streams of each session by querying the other nodes, for at most one
	// second.
	Streams bool `cbor:"15,keyasint,omitempty" query:"streams"`
}

// A SessionPage is a page of sessions. It is an alias because released programs use both names.
type SessionPage = Page[Session]

// SessionRequest reads one session. ID is either the secret session ID or a unique prefix, at least
// 8 digits long, of the ID shown in lists.
type SessionRequest struct {
	ReadOptions

	// The session ID, or at least the first 8 digits of the hash shown in lists.
	ID string `cbor:"10,keyasint" path:"id"`
}

// KillSessionRequest ends a session immediately. A tombstone remains for
// SessionSettings.TombstoneTTL.
type KillSessionRequest struct {
	WriteOptions

	// The session ID, or at least the first 8 digits of the hash shown in lists.
	ID string `cbor:"10,keyasint" path:"id"`
}

// SuspendSessionRequest suspends a session until a [ResumeSessionRequest] resumes it.
type SuspendSessionRequest struct {
	WriteOptions

	// The session ID, or at least the first 8 digits of the hash shown in lists.
	ID string `cbor:"10,keyasint" path:"id"`
}

// ResumeSessionRequest makes a suspended session active again.
type ResumeSessionRequest struct {
	WriteOptions

	// The session ID, or at least the first 8 digits of the hash shown in lists.
	ID string `cbor:"10,keyasint" path:"id"`
}

// SessionSettings are the cluster-wide session settings.
type SessionSettings struct {
	// The default TTL of a session, from 1s to 720h; empty means 30m.
	TTL Duration `cbor:"10,keyasint,omitempty" json:"ttl" title:"Time to live" default:"30m"`

	// The number of live sessions in the cluster; the default is 1,000,000.
	MaxTotal uint64 `cbor:"11,keyasint,omitempty" json:"max_total" title:"Maximum sessions" default:"1000000" schema:"minimum=1 maximum=100000000"`

	// Empty means 1,024, or the maximum for the cluster if that is lower.
	MaxPerPrincipal uint64 `cbor:"12,keyasint,omitempty" json:"max_per_principal" title:"Maximum sessions per user" schema:"minimum=1"`

	// The time between scans for expired sessions, from 100ms to 1h; the default is 15s.
	CleanupInterval Duration `cbor:"13,keyasint,omitempty" json:"cleanup_interval" title:"Cleanup interval" default:"15s"`

	// From 1s to 24h; the default is 10m.
	TombstoneTTL Duration `cbor:"14,keyasint,omitempty" json:"tombstone_ttl" title:"Retention of ended sessions" default:"10m"`

	// Whether new sessions are stored in one node's memory, on one node's disk, or on all nodes (the default).
	//
	// In a response, empty means `replicated`. In a request, it leaves the backend unchanged.
	Backend string `cbor:"15,keyasint,omitempty" json:"backend,omitempty" title:"Session storage" default:"replicated" enum:"memory,node,replicated"`
}

// SessionSettingsRequest reads the session settings.
type SessionSettingsRequest struct{ ReadOptions }

// PutSessionSettingsRequest replaces all session settings.
type PutSessionSettingsRequest struct {
	WriteOptions
	SessionSettings `body:"json"`
}

func (r *CreateSessionRequest) About() Resource    { return one(record.PatternSession, r.ID) }
func (*SessionsRequest) About() Resource           { return some(record.PatternSession) }
func (r *SessionRequest) About() Resource          { return one(record.PatternSession, r.ID) }
func (r *KillSessionRequest) About() Resource      { return one(record.PatternSession, r.ID) }
func (r *SuspendSessionRequest) About() Resource   { return one(record.PatternSession, r.ID) }
func (r *ResumeSessionRequest) About() Resource    { return one(record.PatternSession, r.ID) }
func (*SessionSettingsRequest) About() Resource    { return cluster }
func (*PutSessionSettingsRequest) About() Resource { return cluster }
