package record

import (
	"slices"
	"time"
)

// Bounds on the fields of a Limit.
const (
	MinLimitWindow  = 100 * time.Millisecond
	MaxLimitWindow  = 31 * 24 * time.Hour
	MaxBucketWindow = time.Hour
	MaxLimitCount   = 1_000_000_000
	MaxLimitWait    = 50 * time.Second // below the usual timeout of MCP clients
	MaxUsageKey     = 4 << 10
)

// Algorithms of a Limit.
const (
	TokenBucket = "token_bucket" // calls are replenished one at a time, up to Burst
	FixedWindow = "fixed_window" // the count resets with each window; windows are aligned to the Unix epoch
)

// Values of Limit.Per.
const (
	PerUser   = "user"
	PerClient = "client"
	PerTool   = "tool" // also prompts and resources
	PerServer = "server"
)

// limited lists the pattern kinds that apply to MCP clients.
var limited = []PatternKind{PatternTool, PatternPrompt, PatternResource, PatternServer, PatternAll}

var limitPer = []string{PerUser, PerClient, PerTool, PerServer}

// A Limit is a rate limit or quota on calls. A call counts against every matching limit. If any
// limit rejects the call, it counts against none.
type Limit struct {
	Name      string   `cbor:"1,keyasint" merge:"rewound"`
	Window    uint64   `cbor:"2,keyasint" merge:"merged"`           // in ms
	Limit     uint64   `cbor:"3,keyasint,omitempty" merge:"merged"` // calls per window; 0 rejects all calls
	Burst     uint64   `cbor:"4,keyasint,omitempty" merge:"merged"` // token_bucket capacity; 0 means Limit
	Algorithm string   `cbor:"5,keyasint" merge:"merged"`
	Per       []string `cbor:"6,keyasint,omitempty" merge:"merged"`  // count each combination of these separately; empty means one counter
	Subjects  []string `cbor:"7,keyasint,omitempty" merge:"merged"`  // subjects that it applies to; empty means all
	Resources []string `cbor:"8,keyasint,omitempty" merge:"merged"`  // resources that it applies to; empty means all
	Refuse    bool     `cbor:"9,keyasint,omitempty" merge:"merged"`  // without a leader, a node admits nothing instead of its share
	Wait      uint64   `cbor:"13,keyasint,omitempty" merge:"merged"` // in ms; how long a call can wait for quota before it is rejected

	Created  LogTime `cbor:"10,keyasint,omitempty" merge:"rewound"` // set when applied
	Updated  LogTime `cbor:"11,keyasint,omitempty" merge:"rewound"` // set when applied
	Revision uint64  `cbor:"12,keyasint,omitempty" merge:"rewound"` // set when applied
}

// IsQuota reports whether usage of l is persisted across a restart of all nodes.
func (l *Limit) IsQuota() bool {
	return l.Algorithm == FixedWindow && l.Window >= uint64(time.Hour/time.Millisecond)
}

// Validate reports every error in l.
func (l *Limit) Validate() error {
	p := problems{noun: "limit"}
	p.name("name", l.Name, MaxName)
	if l.Window < uint64(MinLimitWindow/time.Millisecond) || l.Window > uint64(MaxLimitWindow/time.Millisecond) {
		p.add("window", "must be from 100ms to 31 days, not %v", time.Duration(min(l.Window, 1<<40))*time.Millisecond)
	}
	if l.Limit > MaxLimitCount || l.Burst > MaxLimitCount {
		p.add("limit", "limit and burst must be at most %d", MaxLimitCount)
	}
	if l.Wait > uint64(MaxLimitWait/time.Millisecond) {
		p.add("wait", "must be from 0 to %v, because clients time out soon after", MaxLimitWait)
	} else if l.Wait > 0 && l.Limit == 0 {
		p.add("wait", "cannot be used with a limit of 0, which never admits a call: set wait to 0")
	}
	switch l.Algorithm {
	case TokenBucket:
		if l.Window > uint64(MaxBucketWindow/time.Millisecond) {
			p.add("window", "must be at most one hour for token_bucket: use fixed_window for a quota")
		}
	case FixedWindow:
		if l.Burst != 0 {
			p.add("burst", "cannot be used with fixed_window, which already allows the whole limit in one burst")
		}
	default:
		p.add("algorithm", "%.40q is not token_bucket or fixed_window", l.Algorithm)
	}
	for i, per := range l.Per {
		if !slices.Contains(limitPer, per) || slices.Contains(l.Per[:i], per) {
			p.add("per", "%.40q is unknown or repeated: use user, client, tool or server, each at most once", per)
		}
	}
	p.subjects("subjects", l.Subjects)
	p.resources("resources", l.Resources)
	for _, text := range l.Resources {
		if of, err := ParseResource(text); err == nil && !slices.Contains(limited, of.What) {
			p.add("resources", "%.80q is an admin resource, which rate limits do not apply to: use server/NAME, tool/SERVER/NAME, prompt/SERVER/NAME, resource/SERVER/URI, or *", text)
		}
	}
	p.size("resources", l)
	return p.err()
}

// ValidLimitName returns an error if name is not a valid limit name.
func ValidLimitName(name string) error { return validName("limit", name) }

// A Usage is the last persisted count for one window of a quota.
type Usage struct {
	Limit  string `cbor:"1,keyasint" merge:"merged"`
	Key    string `cbor:"2,keyasint,omitempty" merge:"merged"` // identifies the combination of Per values; "" if there is one counter
	Window uint64 `cbor:"3,keyasint" merge:"merged"`           // window number, counted from the Unix epoch
	Used   uint64 `cbor:"4,keyasint" merge:"merged"`
}

// Validate reports every error in u.
func (u *Usage) Validate() error {
	p := problems{noun: "usage"}
	p.name("limit", u.Limit, MaxName)
	p.text("key", u.Key, MaxUsageKey, false)
	return p.err()
}
