package record

import (
	"fmt"
	"slices"
	"time"
)

// SessionState is a stage in a session's lifecycle. The numbers are permanent.
type SessionState uint8

const (
	Initializing SessionState = 1 // committed, but no client message since initialize
	Active       SessionState = 2
	Suspended    SessionState = 3 // idle, or suspended by an administrator
	Terminating  SessionState = 4 // closing streams and releasing upstream sessions
	Dead         SessionState = 5 // a tombstone, retained to distinguish ended from unknown sessions
)

// EndedByAdmin is the Reason of a session that an administrator has ended. It is stored.
const EndedByAdmin = "ended by an administrator"

var sessionStates = [...]string{
	Initializing: "initializing",
	Active:       "active",
	Suspended:    "suspended",
	Terminating:  "terminating",
	Dead:         "dead",
}

// sessionMoves lists the legal transitions. Any other transition is a conflict.
var sessionMoves = map[SessionState][]SessionState{
	Initializing: {Active, Terminating, Dead},
	Active:       {Suspended, Terminating, Dead},
	Suspended:    {Active, Terminating, Dead},
	Terminating:  {Dead},
	Dead:         nil,
}

// SessionStates lists the states in lifecycle order.
func SessionStates() []SessionState {
	return []SessionState{Initializing, Active, Suspended, Terminating, Dead}
}

// Valid reports whether s is a known state.
func (s SessionState) Valid() bool { return s >= Initializing && s <= Dead }

// Live reports whether s is a valid state other than Dead. Live sessions count against the limits.
func (s SessionState) Live() bool { return s.Valid() && s != Dead }

// CanMove reports whether a session can transition from s to next.
func (s SessionState) CanMove(next SessionState) bool {
	return slices.Contains(sessionMoves[s], next)
}

func (s SessionState) String() string {
	if s.Valid() {
		return sessionStates[s]
	}
	return fmt.Sprintf("state(%d)", uint8(s))
}

// ParseSessionState parses the name of a state.
func ParseSessionState(name string) (SessionState, error) {
	for _, s := range SessionStates() {
		if s.String() == name {
			return s, nil
		}
	}
	p := problems{noun: "session state"}
	p.add("state", "%q is not one of initializing, active, suspended, terminating, dead", name)
	return 0, p.err()
}

// Limits on a session's fields.
const (
	MinSessionTTL   = time.Second
	MaxSessionTTL   = 30 * 24 * time.Hour
	MaxCapabilities = 16 << 10 // bytes of JSON
	MaxClientInfo   = 4 << 10  // bytes of JSON
	MaxLogLevel     = 16
)

// A Session is the replicated record of a legacy-era MCP session. The node that opens the session
// chooses its ID (see server/calls/session). The ID is visible ASCII and is opaque to this package.
type Session struct {
	ID           string            `cbor:"1,keyasint" merge:"rewound"` // 1 to MaxSessionID visible ASCII characters
	Principal    Principal         `cbor:"2,keyasint" merge:"rewound"` // the user that it is permanently bound to
	ClientID     string            `cbor:"3,keyasint,omitempty" merge:"rewound"`
	State        SessionState      `cbor:"4,keyasint" merge:"merged"`
	Created      LogTime           `cbor:"5,keyasint,omitempty" merge:"rewound"` // set when applied
	LastActive   LogTime           `cbor:"6,keyasint,omitempty" merge:"rewound"` // latest activity recorded in the log; never decreases
	TTL          uint64            `cbor:"7,keyasint" merge:"rewound"`           // idle time in ms after which it may expire
	Protocol     string            `cbor:"8,keyasint,omitempty" merge:"rewound"` // negotiated MCP protocol version
	Capabilities []byte            `cbor:"9,keyasint,omitempty" merge:"rewound"` // the client's capabilities, as raw JSON
	Metadata     map[string]string `cbor:"10,keyasint,omitempty" merge:"rewound"`
	OwnerNode    string            `cbor:"11,keyasint,omitempty" merge:"rewound"` // node that handled initialize; calls and streams may be on any node
	Transport    string            `cbor:"12,keyasint,omitempty" merge:"rewound"` // "streamable-http", or "shared" if it has no client (docs/adr/0016)
	AuthMethod   string            `cbor:"13,keyasint,omitempty" merge:"rewound"` // "jwt", "token", "dev"
	ByAdmin      bool              `cbor:"14,keyasint,omitempty" merge:"merged"`  // suspended by an administrator; activity does not resume it
	Reason       string            `cbor:"15,keyasint,omitempty" merge:"merged"`  // why it is suspended, terminating or dead
	Ended        LogTime           `cbor:"16,keyasint,omitempty" merge:"rewound"` // when it became dead
	Revision     uint64            `cbor:"17,keyasint,omitempty" merge:"rewound"` // set when applied
	Endpoint     string            `cbor:"18,keyasint,omitempty" merge:"rewound"` // alias of its single upstream; empty for the aggregate endpoint
	ClientInfo   []byte            `cbor:"19,keyasint,omitempty" merge:"rewound"` // raw JSON; informational, never used for decisions
	LogLevel     string            `cbor:"20,keyasint,omitempty" merge:"rewound"` // from logging/setLevel; empty if never set
	Attachments  []Attachment      `cbor:"21,keyasint,omitempty" merge:"rewound"` // upstream session state, sorted by alias
	Tasks        bool              `cbor:"22,keyasint,omitempty" merge:"rewound"` // the gateway offered tasks to its client
	Holder       Holder            `cbor:"23,keyasint,omitzero" merge:"rewound"`  // whose callers use a shared session
}

// Expires returns the earliest time at which s can expire without further activity: LastActive +
// TTL.
func (s *Session) Expires() LogTime {
	return s.LastActive.Add(time.Duration(s.TTL) * time.Millisecond)
}

// Validate reports every error in s.
func (s *Session) Validate() error {
	p := problems{noun: "session"}
	p.sessionID("id", s.ID)
	p.principal("principal", s.Principal)
	p.text("client_id", s.ClientID, MaxClientID, false)
	if !s.State.Valid() {
		p.add("state", "%d is unknown", uint8(s.State))
	}
	if ttl := time.Duration(s.TTL) * time.Millisecond; s.TTL > uint64(MaxSessionTTL/time.Millisecond) || ttl < MinSessionTTL {
		p.add("ttl", "%d ms is out of range: must be from %v to %v", s.TTL, MinSessionTTL, MaxSessionTTL)
	}
	p.text("protocol", s.Protocol, 32, false)
	if len(s.Capabilities) > MaxCapabilities {
		p.tooLong("capabilities", len(s.Capabilities), MaxCapabilities)
	}
	p.metadata("metadata", s.Metadata)
	if s.OwnerNode != "" {
		p.name("owner_node", s.OwnerNode, MaxName)
	}
	p.text("transport", s.Transport, 32, false)
	p.text("auth_method", s.AuthMethod, 32, false)
	p.text("reason", s.Reason, MaxReason, false)
	if s.Endpoint != "" {
		p.name("endpoint", s.Endpoint, MaxAlias)
	}
	if len(s.ClientInfo) > MaxClientInfo {
		p.tooLong("client_info", len(s.ClientInfo), MaxClientInfo)
	}
	p.text("log_level", s.LogLevel, MaxLogLevel, false)
	p.attachments(s.Attachments)
	return p.err()
}

func (p *problems) sessionID(field, id string) {
	if id == "" || len(id) > MaxSessionID {
		p.add(field, "has %d characters, must have 1 to %d", len(id), MaxSessionID)
		return
	}
	for i := range len(id) {
		if id[i] < 0x21 || id[i] > 0x7e {
			p.add(field, "has a character outside visible ASCII at position %d", i)
			return
		}
	}
}

// SessionSettings holds the cluster-wide session settings, which are changed by a command.
type SessionSettings struct {
	TTL             uint64 `cbor:"1,keyasint" merge:"merged"`  // default session TTL, in ms
	MaxTotal        uint64 `cbor:"2,keyasint" merge:"merged"`  // live sessions per scope
	MaxPerPrincipal uint64 `cbor:"3,keyasint" merge:"merged"`  // live sessions per principal
	CleanupInterval uint64 `cbor:"4,keyasint" merge:"rewound"` // ms between the leader's expiry passes
	TombstoneTTL    uint64 `cbor:"5,keyasint" merge:"rewound"` // ms for which a dead session is retained

	Backend Backend `cbor:"6,keyasint,omitempty" merge:"rewound"` // for new sessions; zero means replicated
}

// SessionsPerPrincipal is the MaxPerPrincipal with which new clusters are seeded.
const SessionsPerPrincipal = 1024

// DefaultSessionSettings returns the settings that apply until a command changes them.
func DefaultSessionSettings() SessionSettings {
	return SessionSettings{
		TTL:             uint64(30 * time.Minute / time.Millisecond),
		MaxTotal:        1_000_000,
		MaxPerPrincipal: 64,
		CleanupInterval: uint64(15 * time.Second / time.Millisecond),
		TombstoneTTL:    uint64(10 * time.Minute / time.Millisecond),
	}
}

// Validate reports every error in s.
func (s *SessionSettings) Validate() error {
	p := problems{noun: "session settings"}
	ms := func(field string, v uint64, low, high time.Duration) {
		if v < uint64(low/time.Millisecond) || v > uint64(high/time.Millisecond) {
			p.add(field, "%d ms is out of range: must be from %v to %v", v, low, high)
		}
	}
	ms("ttl", s.TTL, MinSessionTTL, MaxSessionTTL)
	ms("cleanup_interval", s.CleanupInterval, 100*time.Millisecond, time.Hour)
	ms("tombstone_ttl", s.TombstoneTTL, time.Second, 24*time.Hour)
	p.backend("backend", s.Backend)
	if s.MaxTotal == 0 || s.MaxTotal > 100_000_000 {
		p.add("max_total", "must be from 1 to 100000000, not %d", s.MaxTotal)
	}
	if s.MaxPerPrincipal == 0 || s.MaxPerPrincipal > s.MaxTotal {
		p.add("max_per_principal", "%d is out of range: must be from 1 to max_total (%d)", s.MaxPerPrincipal, s.MaxTotal)
	}
	return p.err()
}
