package record

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Maximum lengths of the request details in the audit log, in bytes.
const (
	MaxAddress = 64
	MaxAgent   = 256
	MaxAction  = 64
)

// An Origin describes the source of a request that changes the state.
type Origin struct {
	Address string `cbor:"1,keyasint,omitempty"` // client address, resolved through trusted proxies
	Agent   string `cbor:"2,keyasint,omitempty"` // the client's user agent
	Action  string `cbor:"3,keyasint,omitempty"` // requested permission; empty means the command's default
	Plan    string `cbor:"4,keyasint,omitempty"` // digest of the plan that the change is part of
	Forced  bool   `cbor:"5,keyasint,omitempty"` // the request overrode the owner of an object
}

// Validate reports every error in o.
func (o *Origin) Validate() error {
	p := problems{noun: "origin"}
	p.text("address", o.Address, MaxAddress, false)
	p.text("agent", o.Agent, MaxAgent, false)
	p.text("action", o.Action, MaxAction, false)
	p.text("plan", o.Plan, MaxAction, false)
	return p.err()
}

// A ChangeRow is a change event: an audit event for a configuration change. It is part of the state
// and is written atomically with the change, so neither exists without the other.
type ChangeRow struct {
	Number    uint64    `cbor:"1,keyasint"` // starts at 1; only a recovery skips numbers (see AuditNumbering)
	At        LogTime   `cbor:"2,keyasint,omitempty"`
	Actor     Principal `cbor:"3,keyasint,omitzero"`
	Origin    Origin    `cbor:"4,keyasint,omitzero"`
	On        string    `cbor:"5,keyasint,omitempty"` // changed resource; see ParseResource
	RequestID string    `cbor:"6,keyasint,omitempty"`
	Revision  uint64    `cbor:"7,keyasint,omitempty"` // revision that the change assigned

	// Before and After hold the record without its secrets, as encoded by Encode. Either is nil if
	// the record did not exist. If they are too large, both are nil and Bytes is their combined
	// size. Table is the number of the record's table.
	Table  uint8  `cbor:"8,keyasint,omitempty"`
	Before Raw    `cbor:"9,keyasint,omitempty"`
	After  Raw    `cbor:"10,keyasint,omitempty"`
	Bytes  uint64 `cbor:"11,keyasint,omitempty"`

	Former Hash  `cbor:"12,keyasint,omitzero"`  // hash of the previous event as originally written
	Erased *Hash `cbor:"13,keyasint,omitempty"` // if the event was erased, its original hash

	Offset ClockOffset `cbor:"14,keyasint,omitzero"` // in effect at At, so that the date of the event never changes
}

// Date returns the date of the event.
func (r *ChangeRow) Date() LogTime { return r.At.Add(-r.Offset.Ahead()) }

// A ChangeLog summarizes all change events.
type ChangeLog struct {
	First uint64 `cbor:"1,keyasint"` // number of the oldest retained event
	Next  uint64 `cbor:"2,keyasint"` // number to assign to the next event
	Bytes uint64 `cbor:"3,keyasint,omitempty"`
	Last  Hash   `cbor:"4,keyasint,omitzero"`  // hash of the latest event
	Moved uint64 `cbor:"5,keyasint,omitempty"` // number of the latest event copied to a node's chain
	Lost  uint64 `cbor:"6,keyasint,omitempty"` // events after Moved that were removed; from cluster version 4
}

// AuditLevel selects the requests that produce audit events.
type AuditLevel string

const (
	AuditCalls      AuditLevel = ""           // calls, reads, sessions, administration and all denials
	AuditNone       AuditLevel = "none"       // denials only
	AuditEverything AuditLevel = "everything" // also lists, pings and notifications
)

// AuditArguments selects how call arguments are recorded.
type AuditArguments string

const (
	ArgumentNames   AuditArguments = ""       // top-level argument names only
	ArgumentsNone   AuditArguments = "none"   // nothing
	ArgumentsHashed AuditArguments = "hashed" // a keyed hash of each value, which allows searching
	ArgumentsPlain  AuditArguments = "plain"  // the values, except those that look like secrets
)

var (
	auditLevels    = []AuditLevel{AuditCalls, AuditNone, AuditEverything}
	auditArguments = []AuditArguments{ArgumentNames, ArgumentsNone, ArgumentsHashed, ArgumentsPlain}
)

// SCIMIssuer is the issuer of the actor in the audit events of SCIM changes. Its subject is the name of the
// identity provider.
const SCIMIssuer = "scim"

// ErrorsText is the value of AuditRule.Errors that also records an upstream's error message.
const ErrorsText = "text"

// Limits on AuditSettings.
const (
	MaxAuditRules    = 100
	MaxAuditSubjects = 32 // per rule; also applies to a Limit
	MaxAuditFields   = 32
	MinAuditBytes    = 64 << 20
	MaxAuditAge      = 10 * 366 * 24 * time.Hour
)

// An AuditRule determines what is recorded for matching requests.
type AuditRule struct {
	Subjects  []string       `cbor:"1,keyasint,omitempty" merge:"merged"` // see ParseSubject; empty matches all callers, even unauthenticated
	On        []string       `cbor:"2,keyasint,omitempty" merge:"merged"` // see ParseResource; empty matches everything
	Level     AuditLevel     `cbor:"3,keyasint,omitempty" merge:"merged"`
	Arguments AuditArguments `cbor:"4,keyasint,omitempty" merge:"merged"`
	Fields    []string       `cbor:"5,keyasint,omitempty" merge:"merged"` // with ArgumentsPlain, record only these arguments
	Before    bool           `cbor:"6,keyasint,omitempty" merge:"merged"` // persist the event before sending the call
	Errors    string         `cbor:"7,keyasint,omitempty" merge:"merged"` // ErrorsText, or "" to record only the cause of a failure
}

// AuditSettings controls what the audit log records in addition to changes, and for how long.
type AuditSettings struct {
	Calls    bool        `cbor:"1,keyasint,omitempty" merge:"merged"`   // record requests as well as changes
	Rules    []AuditRule `cbor:"2,keyasint,omitempty" merge:"merged"`   // the first matching rule applies
	MaxAge   uint64      `cbor:"3,keyasint,omitempty" merge:"reported"` // in ms; 0 means DefaultAuditAge
	MaxBytes uint64      `cbor:"4,keyasint,omitempty" merge:"reported"` // per node; 0 means DefaultAuditBytes
	Drop     bool        `cbor:"5,keyasint,omitempty" merge:"merged"`   // drop and count unwritable events instead of rejecting requests
	Revision uint64      `cbor:"6,keyasint,omitempty" merge:"rewound"`  // set when applied

	Usage UsageMode `cbor:"7,keyasint,omitempty" merge:"merged"`

	// TotalsByDefault is set by an upgrade from a version without usage history, whose administrators
	// could not decline the recording of users. It lasts until Usage is set.
	TotalsByDefault bool `cbor:"8,keyasint,omitempty" merge:"merged"`
}

// Default retention of audit events. The limit that is reached first applies.
const (
	DefaultAuditAge   = 90 * 24 * time.Hour
	DefaultAuditBytes = 10 << 30
)

// Validate reports every error in s.
func (s *AuditSettings) Validate() error {
	p := problems{noun: "audit settings"}
	if len(s.Rules) > MaxAuditRules {
		p.add("rules", "%d rules exceed the limit of %d", len(s.Rules), MaxAuditRules)
	}
	for i := range s.Rules {
		s.Rules[i].validate(&p, fmt.Sprintf("rules[%d].", i))
	}
	if s.MaxAge != 0 && (s.MaxAge < uint64(time.Hour/time.Millisecond) || s.MaxAge > uint64(MaxAuditAge/time.Millisecond)) {
		p.add("keep_for", "must be from one hour to ten years, not %v", time.Duration(min(s.MaxAge, 1<<43))*time.Millisecond)
	}
	if s.MaxBytes != 0 && s.MaxBytes < MinAuditBytes {
		problem := fmt.Sprintf("%d is below the minimum of %d, which a busy node can write in minutes", s.MaxBytes, MinAuditBytes)
		p.list = append(p.list, fault.FieldError{Path: "keep_bytes", Problem: problem, Reason: fault.ReasonTooSmall, Limit: MinAuditBytes})
	}
	if !slices.Contains([]UsageMode{UsageDefault, UsageUsers, UsageTotals, UsageOff}, s.Usage) {
		p.add("usage", "unknown value %.40q: use users, totals or off", s.Usage)
	}
	p.size("rules", s)
	return p.err()
}

func (r *AuditRule) validate(p *problems, at string) {
	p.subjects(at+"subjects", r.Subjects)
	p.resources(at+"on", r.On)
	if !slices.Contains(auditLevels, r.Level) {
		p.add(at+"level", "unknown value %.40q: use none or everything, or omit it", r.Level)
	}
	if !slices.Contains(auditArguments, r.Arguments) {
		p.add(at+"arguments", "unknown value %.40q: use none, hashed or plain, or omit it to record only argument names", r.Arguments)
	}
	if len(r.Fields) > 0 && r.Arguments != ArgumentsPlain {
		p.add(at+"fields", "can be used only when arguments is plain")
	}
	if len(r.Fields) > MaxAuditFields {
		p.add(at+"fields", "%d rules exceed the limit of %d", len(r.Fields), MaxAuditFields)
	}
	for _, field := range r.Fields {
		p.text(at+"fields", field, MaxName, true)
	}
	if r.Errors != "" && r.Errors != ErrorsText {
		p.add(at+"errors", "unknown value %.40q: use text, or omit it to record only the cause", r.Errors)
	}
	if r.Before && r.Level == AuditNone {
		p.add(at+"before", "cannot be used with level none, which records no audit event to wait for")
	}
}

// subjects validates a rule's subjects, of which there can be at most MaxAuditSubjects.
func (p *problems) subjects(field string, list []string) {
	if len(list) > MaxAuditSubjects {
		p.add(field, "%d entries exceed the limit of %d: use a group instead", len(list), MaxAuditSubjects)
		return
	}
	for _, text := range list {
		if _, err := ParseSubject(text); err != nil {
			p.add(field, "%v", err)
		}
	}
}

// resources validates a rule's resources, of which there can be at most MaxAuditSubjects.
func (p *problems) resources(field string, list []string) {
	if len(list) > MaxAuditSubjects {
		p.add(field, "%d entries exceed the limit of %d: use a pattern instead", len(list), MaxAuditSubjects)
		return
	}
	for _, text := range list {
		if _, err := ParseResource(text); err != nil {
			p.add(field, "%v", err)
		}
	}
}

// An AuditHead is the head of a node's audit chain as last recorded by the cluster. Events up to
// Block cannot be altered or removed without detection.
type AuditHead struct {
	Chain  string  `cbor:"1,keyasint"`           // node name, plus a number if the node starts a new chain: n1.2
	Block  uint64  `cbor:"2,keyasint"`           // number of the latest block, starting at 1
	Hash   Hash    `cbor:"3,keyasint"`           // hash of that block
	Row    uint64  `cbor:"4,keyasint"`           // number of that block's last event
	Floor  uint64  `cbor:"5,keyasint,omitempty"` // oldest block that must exist; 0 and 1 both mean the first
	Former Hash    `cbor:"6,keyasint,omitzero"`  // hash of the block before Floor
	Copy   string  `cbor:"7,keyasint,omitempty"` // node that stores a copy
	At     LogTime `cbor:"8,keyasint,omitempty"` // set when applied
	Copied uint64  `cbor:"9,keyasint,omitempty"` // number of the last event in the copy
}

// ValidChain returns an error if name is not a valid audit chain name.
func ValidChain(name string) error {
	node, number, numbered := strings.Cut(name, ".")
	p := problems{noun: "chain"}
	p.name("name", node, MaxName)
	if numbered && (number == "" || len(number) > 9 || number[0] == '0' || strings.Trim(number, "0123456789") != "") {
		p.add("name", "the suffix of %.80q must be a number", name)
	}
	return p.err()
}

// Validate reports every error in h.
func (h *AuditHead) Validate() error {
	p := problems{noun: "audit head"}
	if err := ValidChain(h.Chain); err != nil {
		p.add("chain", "%v", err)
	}
	if h.Block == 0 || h.Hash.IsZero() {
		p.missing("block")
	}
	if h.Floor > h.Block+1 {
		p.add("floor", "%d is after the latest block, %d", h.Floor, h.Block)
	}
	if h.Copy != "" {
		p.name("copy", h.Copy, MaxName)
	}
	return p.err()
}

// An Erasure requires the audit events for a user's requests up to At to be erased. Every node
// applies it to its own events and to its copies, including a node that was unavailable at the
// time.
type Erasure struct {
	Of       Hash      `cbor:"1,keyasint" merge:"merged"`            // see ErasureOf; a hash, so the state does not name the user
	At       LogTime   `cbor:"2,keyasint,omitempty" merge:"merged"`  // set when applied
	By       Principal `cbor:"3,keyasint,omitzero" merge:"rewound"`  // set when applied
	Revision uint64    `cbor:"4,keyasint,omitempty" merge:"rewound"` // set when applied
}

// ErasureOf returns the hash that identifies a user in an Erasure, given the text form of the
// user's Subject.
func ErasureOf(user string) Hash { return sha256.Sum256([]byte(user)) }

// Validate reports every error in e.
func (e *Erasure) Validate() error {
	p := problems{noun: "erasure"}
	if e.Of.IsZero() {
		p.missing("of")
	}
	return p.err()
}
