package record

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Limits on cache rules.
const (
	MaxCacheRules = 32 // per upstream
	MaxCacheTTL   = 24 * time.Hour

	maxCacheName = 1024
	maxCacheSize = 10_000_000
)

// Values of CacheRule.What.
const (
	CacheTool     = "tool"
	CacheResource = "resource"
	CacheLists    = "lists" // the upstream's own lists of tools, prompts and resources
)

// A CacheRule enables caching for an upstream's results.
type CacheRule struct {
	What    string `cbor:"1,keyasint" merge:"merged"`
	Name    string `cbor:"2,keyasint,omitempty" merge:"merged"`  // the upstream's name or URI, optionally ending in a wildcard; for tools, see FitTool
	TTL     uint64 `cbor:"3,keyasint" merge:"merged"`            // in ms
	MaxSize uint32 `cbor:"4,keyasint,omitempty" merge:"rewound"` // results per node; 0 means limited only by space

	Public         bool `cbor:"5,keyasint,omitempty" merge:"merged"`  // share results between principals
	IgnoreEvents   bool `cbor:"6,keyasint,omitempty" merge:"merged"`  // do not invalidate when the upstream reports a change
	IgnoreWrites   bool `cbor:"7,keyasint,omitempty" merge:"merged"`  // do not invalidate when a tool that writes is called
	WriteThrough   bool `cbor:"8,keyasint,omitempty" merge:"rewound"` // store the result on disk and in Redis before responding
	EvenIfItWrites bool `cbor:"9,keyasint,omitempty" merge:"merged"`  // treat the tools as read-only, whatever the upstream declares
}

// Fit returns how specifically r matches an item: 0 for no match, and a higher score for a longer
// match.
func (r *CacheRule) Fit(what, name string) int {
	if what == CacheTool {
		return r.FitTool(NameLookup(nil).Tool("", name))
	}
	begin, starred := strings.CutSuffix(r.Name, "*")
	switch {
	case r.What != what:
		return 0
	case starred && strings.HasPrefix(name, begin):
		return len(begin) + 1
	case name == r.Name:
		return len(name) + 2
	default:
		return 0
	}
}

// FitTool is like Fit for a tool. The rule can have wildcards anywhere, and matches listed names if
// it begins with "*__". A rule without wildcards scores highest, followed by the rule with the most
// literal text.
func (r *CacheRule) FitTool(t ToolName) int {
	p := r.toolPattern()
	switch {
	case r.What != CacheTool || !p.MatchTool(t):
		return 0
	case !p.Prefix && !p.Glob:
		return len(p.Name) + 2
	default:
		return len(p.Name) - strings.Count(p.Name, "*") + 1
	}
}

// Extended reports whether r has a pattern that nodes at cluster version 2 cannot read.
func (r *CacheRule) Extended() bool { return r.What == CacheTool && r.toolPattern().Extended() }

func (r *CacheRule) toolPattern() Pattern {
	name, listed := strings.CutPrefix(r.Name, AnyServer+NameSeparator)
	return Pattern{What: PatternTool, Server: AnyServer, Listed: listed}.named(name)
}

// KeepsApart reports whether a session mode gives each caller a separate upstream session. The
// upstream may then respond differently to each caller, so its results cannot be public.
func KeepsApart(mode string) bool { return mode == ModePerPrincipal || mode == ModePerSession }

func (u *Upstream) validateCache(p *problems) {
	if len(u.Cache) > MaxCacheRules {
		p.add("cache", "%d rules exceed the limit of %d", len(u.Cache), MaxCacheRules)
		return
	}
	for i, r := range u.Cache {
		field := fmt.Sprintf("cache[%d]", i)
		r.validate(p, field)
		if slices.ContainsFunc(u.Cache[:i], func(o CacheRule) bool { return o.What == r.What && o.Name == r.Name }) {
			p.add(field, "has the same target as an earlier rule")
		}
		if r.Public && KeepsApart(u.SessionMode) {
			p.add(field+".public", "cannot be used with session_mode %s, in which the upstream distinguishes between callers", u.SessionMode)
		}
	}
}

func (r *CacheRule) validate(p *problems, field string) {
	switch r.What {
	case CacheTool, CacheResource:
		p.text(field+".name", r.Name, maxCacheName, true)
	case CacheLists:
		if r.Name != "" {
			p.add(field+".name", "cannot be used with lists: the rule applies to all lists")
		}
	default:
		p.add(field+".what", "%.20q is not one of tool, resource, lists", r.What)
	}
	if r.TTL == 0 || r.TTL > uint64(MaxCacheTTL/time.Millisecond) {
		p.add(field+".ttl", "must be from 1 ms to 24 hours")
	}
	if r.MaxSize > maxCacheSize {
		p.add(field+".max_size", "%d exceeds the limit of %d", r.MaxSize, maxCacheSize)
	}
	if r.EvenIfItWrites && r.What != CacheTool {
		p.add(field+".even_if_it_writes", "applies only to tools")
	}
}
