package adminapi

import (
	"context"
	"encoding/json"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Session is the administrator's view of a legacy-era MCP session. The session ID is the client's
// secret and is never returned. Instead, ID holds the first 128 bits of its SHA-256 hash as 32
// hexadecimal digits.
type Session struct {
	ID           string            `cbor:"1,keyasint" json:"id"`
	User         Principal         `cbor:"2,keyasint" json:"user"`
	ClientID     string            `cbor:"3,keyasint,omitempty" json:"client_id,omitempty"`
	State        string            `cbor:"4,keyasint" json:"state"` // initializing, active, suspended, terminating or dead
	Created      Time              `cbor:"5,keyasint,omitempty" json:"created"`
	LastActive   Time              `cbor:"6,keyasint,omitempty" json:"last_active"` // the latest activity recorded in the log
	TTL          Duration          `cbor:"7,keyasint,omitempty" json:"ttl"`
	Expires      Time              `cbor:"8,keyasint,omitempty" json:"expires"` // the session does not expire before this time
	Protocol     string            `cbor:"9,keyasint,omitempty" json:"protocol,omitempty"`
	Capabilities json.RawMessage   `cbor:"10,keyasint,omitempty" json:"capabilities,omitempty"`
	Metadata     map[string]string `cbor:"11,keyasint,omitempty" json:"metadata,omitempty"`
	OwnerNode    string            `cbor:"12,keyasint,omitempty" json:"owner_node,omitempty"` // the node that handled initialize; any node can serve the session
	Transport    string            `cbor:"13,keyasint,omitempty" json:"transport,omitempty"`
	AuthMethod   string            `cbor:"14,keyasint,omitempty" json:"auth_method,omitempty"`
	ByAdmin      bool              `cbor:"15,keyasint,omitempty" json:"by_admin,omitempty"` // suspended by an administrator
	Reason       string            `cbor:"16,keyasint,omitempty" json:"reason,omitempty"`
	Ended        Time              `cbor:"17,keyasint,omitempty" json:"ended,omitzero"`
	Revision     uint64            `cbor:"18,keyasint,omitempty" json:"revision"`
	Endpoint     string            `cbor:"19,keyasint,omitempty" json:"endpoint,omitempty"`    // alias of the upstream; empty for the aggregate endpoint
	ClientInfo   json.RawMessage   `cbor:"20,keyasint,omitempty" json:"client_info,omitempty"` // as reported by the client
	LogLevel     string            `cbor:"21,keyasint,omitempty" json:"log_level,omitempty"`   // as requested by the client
	Bindings     []Binding         `cbor:"22,keyasint,omitempty" json:"bindings,omitempty"`
	Streams      *uint64           `cbor:"23,keyasint,omitempty" json:"streams,omitempty"` // open GET streams; nil if not counted
	Backend      string            `cbor:"24,keyasint,omitempty" json:"backend,omitempty"` // empty means replicated; with memory or node, only OwnerNode stores the record
}

// A Binding is a session's state at one upstream.
type Binding struct {
	Upstream      string `cbor:"1,keyasint" json:"upstream"`
	Protocol      string `cbor:"2,keyasint,omitempty" json:"protocol,omitempty"` // protocol version negotiated with the upstream
	Session       bool   `cbor:"3,keyasint,omitempty" json:"session"`            // the upstream assigned its own session
	Subscriptions uint64 `cbor:"4,keyasint,omitempty" json:"subscriptions,omitempty"`
}

// A SessionSpec describes a new session. It is intended for tooling and tests. MCP clients create
// sessions with initialize.
type SessionSpec struct {
	ID           string            `cbor:"10,keyasint,omitempty" json:"id,omitempty"`   // 1 to 128 visible ASCII characters; if empty, the node generates an ID
	User         *Principal        `cbor:"11,keyasint,omitempty" json:"user,omitempty"` // nil means the caller
	ClientID     string            `cbor:"12,keyasint,omitempty" json:"client_id,omitempty"`
	TTL          Duration          `cbor:"13,keyasint,omitempty" json:"ttl,omitzero"` // 0 means the TTL in SessionSettings
	Protocol     string            `cbor:"14,keyasint,omitempty" json:"protocol,omitempty"`
	Capabilities json.RawMessage   `cbor:"15,keyasint,omitempty" json:"capabilities,omitempty"` // a JSON object, at most 16 KiB
	Metadata     map[string]string `cbor:"16,keyasint,omitempty" json:"metadata,omitempty"`
	Transport    string            `cbor:"17,keyasint,omitempty" json:"transport,omitempty"`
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
	Time     Time   `cbor:"3,keyasint,omitempty" json:"time"`
}

// SessionsRequest lists the sessions that match all filters. A page can be short or empty and still
// have Next set.
type SessionsRequest struct {
	ReadOptions
	User   string `cbor:"10,keyasint,omitempty" query:"user"` // issuer#subject
	Client string `cbor:"11,keyasint,omitempty" query:"client"`
	State  string `cbor:"12,keyasint,omitempty" query:"state"`
	After  string `cbor:"13,keyasint,omitempty" query:"after"` // Next of the previous page
	Limit  uint64 `cbor:"14,keyasint,omitempty" query:"limit"` // 1 to 1000; 0 means 100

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
	ID string `cbor:"10,keyasint" path:"id"`
}

// KillSessionRequest ends a session immediately. A tombstone remains for
// SessionSettings.TombstoneTTL.
type KillSessionRequest struct {
	WriteOptions
	ID string `cbor:"10,keyasint" path:"id"` // as in SessionRequest
}

// SuspendSessionRequest suspends a session until a [ResumeSessionRequest] resumes it.
type SuspendSessionRequest struct {
	WriteOptions
	ID string `cbor:"10,keyasint" path:"id"` // as in SessionRequest
}

// ResumeSessionRequest makes a suspended session active again.
type ResumeSessionRequest struct {
	WriteOptions
	ID string `cbor:"10,keyasint" path:"id"` // as in SessionRequest
}

// SessionSettings are the cluster-wide session settings.
type SessionSettings struct {
	TTL             Duration `cbor:"10,keyasint,omitempty" json:"ttl"`               // default TTL of a session; 1s to 720h
	MaxTotal        uint64   `cbor:"11,keyasint,omitempty" json:"max_total"`         // maximum number of live sessions
	MaxPerPrincipal uint64   `cbor:"12,keyasint,omitempty" json:"max_per_principal"` // maximum number of live sessions per user
	CleanupInterval Duration `cbor:"13,keyasint,omitempty" json:"cleanup_interval"`  // interval between expiry scans; 100ms to 1h
	TombstoneTTL    Duration `cbor:"14,keyasint,omitempty" json:"tombstone_ttl"`     // how long a dead session is retained; 1s to 24h
	Backend         string   `cbor:"15,keyasint,omitempty" json:"backend,omitempty"` // for new sessions: memory, node or replicated; empty means replicated in a response and unchanged in a request
}

// SessionSettingsRequest reads the session settings.
type SessionSettingsRequest struct{ ReadOptions }

// PutSessionSettingsRequest replaces all session settings.
type PutSessionSettingsRequest struct {
	WriteOptions
	SessionSettings `body:"json"`
}

func (*CreateSessionRequest) op() Op      { return OpCreateSession }
func (*SessionsRequest) op() Op           { return OpSessions }
func (*SessionRequest) op() Op            { return OpSession }
func (*KillSessionRequest) op() Op        { return OpKillSession }
func (*SuspendSessionRequest) op() Op     { return OpSuspendSession }
func (*ResumeSessionRequest) op() Op      { return OpResumeSession }
func (*SessionSettingsRequest) op() Op    { return OpSessionSettings }
func (*PutSessionSettingsRequest) op() Op { return OpPutSessionSettings }

func (r *CreateSessionRequest) About() Resource    { return one(record.PatternSession, r.ID) }
func (*SessionsRequest) About() Resource           { return some(record.PatternSession) }
func (r *SessionRequest) About() Resource          { return one(record.PatternSession, r.ID) }
func (r *KillSessionRequest) About() Resource      { return one(record.PatternSession, r.ID) }
func (r *SuspendSessionRequest) About() Resource   { return one(record.PatternSession, r.ID) }
func (r *ResumeSessionRequest) About() Resource    { return one(record.PatternSession, r.ID) }
func (*SessionSettingsRequest) About() Resource    { return cluster }
func (*PutSessionSettingsRequest) About() Resource { return cluster }

// CreateSession creates a session.
func (c *Client) CreateSession(ctx context.Context, r *CreateSessionRequest) (CreatedSession, Info, error) {
	return call[CreatedSession](ctx, c, r)
}

// Sessions lists sessions.
func (c *Client) Sessions(ctx context.Context, r *SessionsRequest) (SessionPage, Info, error) {
	return call[SessionPage](ctx, c, r)
}

// Session returns one session.
func (c *Client) Session(ctx context.Context, r *SessionRequest) (Session, Info, error) {
	return call[Session](ctx, c, r)
}

// KillSession ends a session.
func (c *Client) KillSession(ctx context.Context, r *KillSessionRequest) (Receipt, Info, error) {
	return call[Receipt](ctx, c, r)
}

// SuspendSession suspends a session.
func (c *Client) SuspendSession(ctx context.Context, r *SuspendSessionRequest) (Receipt, Info, error) {
	return call[Receipt](ctx, c, r)
}

// ResumeSession makes a suspended session active again.
func (c *Client) ResumeSession(ctx context.Context, r *ResumeSessionRequest) (Receipt, Info, error) {
	return call[Receipt](ctx, c, r)
}

// SessionSettings returns the cluster-wide session settings.
func (c *Client) SessionSettings(ctx context.Context, r *SessionSettingsRequest) (SessionSettings, Info, error) {
	return call[SessionSettings](ctx, c, r)
}

// PutSessionSettings replaces the cluster-wide session settings.
func (c *Client) PutSessionSettings(ctx context.Context, r *PutSessionSettingsRequest) (Receipt, Info, error) {
	return call[Receipt](ctx, c, r)
}
