package adminapi

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A LimitSpec defines a rate limit or quota for calls from MCP clients. A call counts against every
// matching limit. If any limit rejects the call, it counts against none.
type LimitSpec struct {
	// A limit of 0 rejects all calls.
	Limit uint64 `cbor:"11,keyasint,omitempty" json:"limit" title:"Calls per window" schema:"minimum=0 maximum=1000000000"`

	// From 100ms to 31 days.
	//
	// Windows are aligned to the Unix epoch, so days start at 00:00 UTC.
	Window Duration `cbor:"12,keyasint" json:"window" title:"Window"`

	// Empty means token_bucket if a burst is set, and fixed_window otherwise.
	//
	// `fixed_window` makes the whole quota available at the start of each window, and is required for windows
	// longer than one hour. `token_bucket` replenishes the quota one call at a time.
	Algorithm string `cbor:"13,keyasint,omitempty" json:"algorithm,omitempty" title:"Algorithm" enum:"fixed_window,token_bucket"`

	// The capacity of the token bucket; empty means the calls per window.
	Burst uint64 `cbor:"14,keyasint,omitempty" json:"burst,omitempty" title:"Burst" schema:"minimum=0 maximum=1000000000"`

	// Each combination has a separate counter; empty means a single counter.
	//
	// A prompt or resource counts as a tool.
	Per []string `cbor:"15,keyasint,omitempty" json:"per,omitempty" title:"Count per" enum:"user,client,tool,server" schema:"maxItems=4"`

	// Users, groups or clients, such as user:corp#alice or group:corp#sales; empty matches everyone.
	//
	// The forms are those of a grant's subject. In a request, token/NAME means the user of an API token.
	Subjects []string `cbor:"16,keyasint,omitempty" json:"subjects,omitempty" title:"Subjects" schema:"maxItems=32"`

	// Patterns such as server/crm or tool/crm/search_*; empty matches everything.
	//
	// Other forms are prompt/SERVER/NAME, resource/SERVER/URI and `*`. A request can also use a tool's name at
	// /mcp, such as `crm__search_*`.
	Resources []string `cbor:"17,keyasint,omitempty" json:"resources,omitempty" title:"Resources" schema:"maxItems=32"`

	// Whether a node without a leader allows calls up to its share of the limit (the default) or rejects them.
	//
	// It applies after a second without contact with a leader.
	WhenUnsure string `cbor:"18,keyasint,omitempty" json:"when_unsure,omitempty" title:"Without a leader" default:"allow" enum:"allow,refuse"`

	// How long a call can wait for quota, at most 50s; a call whose turn is later is rejected at once.
	//
	// If absent or 0, no call waits. Invalid with a `limit` of 0.
	Wait Duration `cbor:"19,keyasint,omitempty" json:"wait,omitempty" since:"7" title:"Wait"`
}

// A Limit is a stored rate limit.
type Limit struct {
	Name      string `cbor:"10,keyasint" json:"name"`
	LimitSpec `required:"algorithm when_unsure"`
	Created   Time   `cbor:"20,keyasint,omitempty" json:"created,omitzero" schema:"required" clock:"log"`
	Updated   Time   `cbor:"21,keyasint,omitempty" json:"updated,omitzero" schema:"required" clock:"log"`
	Revision  uint64 `cbor:"22,keyasint,omitempty" json:"revision"`

	// Warnings about likely misconfiguration, such as a limit that can never be reached. Omitted in lists.
	Notes []string `cbor:"23,keyasint,omitempty" json:"notes,omitempty"`
}

// PutLimitRequest creates a rate limit, or replaces it if IfMatch is its current revision. Without
// IfMatch, an existing name is a conflict. Current usage carries over if the change affects neither
// the window nor what the limit counts.
type PutLimitRequest struct {
	WriteOptions
	Name      string `cbor:"10,keyasint" json:"-" path:"name" schema:"maxLength=128"`
	LimitSpec `body:"json"`
}

// LimitsRequest lists rate limits, sorted by name.
type LimitsRequest struct {
	ReadOptions
	After string `cbor:"10,keyasint,omitempty" query:"after"`                                             // start after this name
	Limit uint64 `cbor:"11,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100
}

// LimitRequest reads one rate limit.
type LimitRequest struct {
	ReadOptions
	Name string `cbor:"10,keyasint" path:"name" schema:"maxLength=128"`
}

// RemoveLimitRequest removes one rate limit. IfMatch is optional.
type RemoveLimitRequest struct {
	WriteOptions
	Name string `cbor:"10,keyasint" path:"name" schema:"maxLength=128"`
}

// LimitUsageRequest lists the counters of a rate limit with the highest current usage.
type LimitUsageRequest struct {
	ReadOptions
	Name  string `cbor:"10,keyasint" path:"name" schema:"maxLength=128"`
	Limit uint64 `cbor:"11,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100
}

// A LimitUse is the used and remaining quota of one counter of a rate limit.
type LimitUse struct {
	Of    []string `cbor:"1,keyasint,omitempty" json:"of"` // the counter's key, according to Per: user:…, client:…, server/…, tool/…; empty if the limit has a single counter
	Used  uint64   `cbor:"2,keyasint,omitempty" json:"used"`
	Left  uint64   `cbor:"3,keyasint,omitempty" json:"left"`
	Reset Duration `cbor:"4,keyasint,omitempty" json:"reset"` // time until the quota is partly or fully replenished

	// Calls that wait for this counter, on all reachable nodes. Absent if no call waits.
	Waiting uint64 `cbor:"5,keyasint,omitempty" json:"waiting,omitempty"`
}

func (r *PutLimitRequest) About() Resource    { return one(record.PatternLimit, r.Name) }
func (*LimitsRequest) About() Resource        { return some(record.PatternLimit) }
func (r *LimitRequest) About() Resource       { return one(record.PatternLimit, r.Name) }
func (r *RemoveLimitRequest) About() Resource { return one(record.PatternLimit, r.Name) }
func (r *LimitUsageRequest) About() Resource  { return one(record.PatternLimit, r.Name) }

// LimitOf converts a stored rate limit to its API form.
func LimitOf(l *record.Limit) Limit {
	shown := Limit{
		Name:  l.Name,
		Limit: l.Limit, Window: Duration(l.Window), Algorithm: l.Algorithm, Burst: l.Burst,
		Per: l.Per, Subjects: l.Subjects, Resources: l.Resources, WhenUnsure: LimitAllow, Wait: Duration(l.Wait),
		Created: TimeAt(l.Created), Updated: TimeAt(l.Updated), Revision: l.Revision,
	}
	if l.Refuse {
		shown.WhenUnsure = LimitRefuse
	}
	return shown
}

// Values of LimitSpec.WhenUnsure, which applies to matching calls on a node that has no contact
// with a leader.
const (
	LimitAllow  = "allow" // allow calls up to the node's share of the limit
	LimitRefuse = "refuse"
)

// Record converts s to a stored rate limit with the given name. It validates only WhenUnsure. Call
// Validate on the result to check the other fields.
func (s *LimitSpec) Record(name string) (record.Limit, error) {
	l := record.Limit{
		Name: name, Limit: s.Limit, Window: uint64(max(s.Window, 0)), Algorithm: s.Algorithm, Burst: s.Burst,
		Per: s.Per, Subjects: s.Subjects, Resources: s.Resources, Refuse: s.WhenUnsure == LimitRefuse, Wait: uint64(s.Wait),
	}
	switch {
	case l.Algorithm != "":
	case l.Burst > 0:
		l.Algorithm = record.TokenBucket
	default:
		l.Algorithm = record.FixedWindow
	}
	if s.WhenUnsure != "" && s.WhenUnsure != LimitAllow && s.WhenUnsure != LimitRefuse {
		return l, fault.InvalidValue("when_unsure", "%.40q: must be allow or refuse", s.WhenUnsure)
	}
	return l, nil
}
