package adminapi

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A LimitSpec defines a rate limit or quota for calls from MCP clients. A call counts against every
// matching limit. If any limit rejects the call, it counts against none.
type LimitSpec struct {
	Limit      uint64   `cbor:"11,keyasint,omitempty" json:"limit"`                 // calls per window; 0 rejects all calls
	Window     Duration `cbor:"12,keyasint" json:"window"`                          // 100ms to 31 days
	Algorithm  string   `cbor:"13,keyasint,omitempty" json:"algorithm,omitempty"`   // fixed_window or token_bucket; if empty, token_bucket when Burst is set, else fixed_window
	Burst      uint64   `cbor:"14,keyasint,omitempty" json:"burst,omitempty"`       // capacity of the token bucket; 0 means Limit
	Per        []string `cbor:"15,keyasint,omitempty" json:"per,omitempty"`         // any of user, client, tool, server: one counter per combination; empty means a single counter
	Subjects   []string `cbor:"16,keyasint,omitempty" json:"subjects,omitempty"`    // as in GrantSpec, or token/NAME for the user of an API token; empty matches all; at most 32
	Resources  []string `cbor:"17,keyasint,omitempty" json:"resources,omitempty"`   // server/crm, tool/crm/search_*, or a tool name at /mcp; empty matches all; at most 32
	WhenUnsure string   `cbor:"18,keyasint,omitempty" json:"when_unsure,omitempty"` // behavior of a node without a leader: allow (up to its share; the default) or refuse

	Wait Duration `cbor:"19,keyasint,omitempty" json:"wait,omitempty" since:"7"` // how long a call can wait for quota, at most 50s; 0 rejects it at once
}

// A Limit is a stored rate limit.
type Limit struct {
	Name string `cbor:"10,keyasint" json:"name"`
	LimitSpec
	Created  Time     `cbor:"20,keyasint,omitempty" json:"created,omitzero"`
	Updated  Time     `cbor:"21,keyasint,omitempty" json:"updated,omitzero"`
	Revision uint64   `cbor:"22,keyasint,omitempty" json:"revision"`
	Notes    []string `cbor:"23,keyasint,omitempty" json:"notes,omitempty"` // warnings about possibly unintended effects; omitted in lists
}

// PutLimitRequest creates a rate limit, or replaces it if IfMatch is its current revision. Without
// IfMatch, an existing name is a conflict. Current usage carries over if the change affects neither
// the window nor what the limit counts.
type PutLimitRequest struct {
	WriteOptions
	Name      string `cbor:"10,keyasint" json:"-" path:"name"`
	LimitSpec `body:"json"`
}

// LimitsRequest lists rate limits, sorted by name.
type LimitsRequest struct {
	ReadOptions
	After string `cbor:"10,keyasint,omitempty" query:"after"`
	Limit uint64 `cbor:"11,keyasint,omitempty" query:"limit"` // 1 to 1000; 0 means 100
}

// LimitRequest reads one rate limit.
type LimitRequest struct {
	ReadOptions
	Name string `cbor:"10,keyasint" path:"name"`
}

// RemoveLimitRequest removes one rate limit. IfMatch is optional.
type RemoveLimitRequest struct {
	WriteOptions
	Name string `cbor:"10,keyasint" path:"name"`
}

// LimitUsageRequest lists the counters of a rate limit with the highest current usage.
type LimitUsageRequest struct {
	ReadOptions
	Name  string `cbor:"10,keyasint" path:"name"`
	Limit uint64 `cbor:"11,keyasint,omitempty" query:"limit"` // 1 to 1000; 0 means 100
}

// A LimitUse is the used and remaining quota of one counter of a rate limit.
type LimitUse struct {
	Of    []string `cbor:"1,keyasint,omitempty" json:"of"` // the counter's key, according to Per: user:…, client:…, server/…, tool/…; empty if the limit has a single counter
	Used  uint64   `cbor:"2,keyasint,omitempty" json:"used"`
	Left  uint64   `cbor:"3,keyasint,omitempty" json:"left"`
	Reset Duration `cbor:"4,keyasint,omitempty" json:"reset"` // time until the quota is partly or fully replenished

	Waiting uint64 `cbor:"5,keyasint,omitempty" json:"waiting,omitempty"` // calls that wait for quota, on all reachable nodes
}

func (*PutLimitRequest) op() Op    { return OpPutLimit }
func (*LimitsRequest) op() Op      { return OpLimits }
func (*LimitRequest) op() Op       { return OpLimit }
func (*RemoveLimitRequest) op() Op { return OpRemoveLimit }
func (*LimitUsageRequest) op() Op  { return OpLimitUsage }

func (r *PutLimitRequest) About() Resource    { return one(record.PatternLimit, r.Name) }
func (*LimitsRequest) About() Resource        { return some(record.PatternLimit) }
func (r *LimitRequest) About() Resource       { return one(record.PatternLimit, r.Name) }
func (r *RemoveLimitRequest) About() Resource { return one(record.PatternLimit, r.Name) }
func (r *LimitUsageRequest) About() Resource  { return one(record.PatternLimit, r.Name) }

// PutLimit creates or replaces a rate limit.
func (c *Client) PutLimit(ctx context.Context, r *PutLimitRequest) (Receipt, Info, error) {
	return call[Receipt](ctx, c, r)
}

// Limits lists rate limits.
func (c *Client) Limits(ctx context.Context, r *LimitsRequest) (Page[Limit], Info, error) {
	return call[Page[Limit]](ctx, c, r)
}

// Limit returns one rate limit.
func (c *Client) Limit(ctx context.Context, r *LimitRequest) (Limit, Info, error) {
	return call[Limit](ctx, c, r)
}

// RemoveLimit removes one rate limit.
func (c *Client) RemoveLimit(ctx context.Context, r *RemoveLimitRequest) (Receipt, Info, error) {
	return call[Receipt](ctx, c, r)
}

// LimitUsage returns the counters of a rate limit with the highest usage.
func (c *Client) LimitUsage(ctx context.Context, r *LimitUsageRequest) (Page[LimitUse], Info, error) {
	return call[Page[LimitUse]](ctx, c, r)
}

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
		return l, fault.New(fault.Invalid, "invalid when_unsure %.40q: must be allow or refuse", s.WhenUnsure)
	}
	return l, nil
}
