package fsm

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// mergeCacheRules caches a result only if both versions do, and no longer and no more widely than either.
func (m *merging) mergeCacheRules(own *record.Upstream, later []record.CacheRule, put func() *PutUpstream) {
	index := func(rules []record.CacheRule, r record.CacheRule) int {
		return slices.IndexFunc(rules, func(other record.CacheRule) bool { return other.What == r.What && other.Name == r.Name })
	}
	restrict := func(change string, r record.CacheRule) {
		selector := slices.DeleteFunc([]string{"--" + r.What, r.Name}, func(arg string) bool { return arg == "" })
		m.restrict(change+": "+strings.TrimSpace(r.What+" "+r.Name), put(), slices.Concat([]string{"upstreams", "cache", own.Alias}, selector, cacheFlags(r))...)
	}
	removed := slices.DeleteFunc(slices.Clone(own.Cache), func(r record.CacheRule) bool { return index(later, r) >= 0 })
	added := slices.DeleteFunc(slices.Clone(later), func(r record.CacheRule) bool { return index(own.Cache, r) >= 0 })
	for i, r := range own.Cache {
		at := index(later, r)
		if at < 0 {
			continue
		}
		both := intersectCacheRules(r, later[at])
		for _, other := range slices.Concat(removed, added) { // r would take over the results of these rules
			if mayOverride(other, r) {
				both = intersectCacheRules(both, other)
			}
		}
		if own.Cache[i] = both; both.Public != r.Public {
			restrict("shares fewer cached results between users", r)
		} else if both != r {
			restrict("caches fewer results, or for a shorter time", r)
		}
	}
	for _, r := range removed {
		at := index(own.Cache, r)
		own.Cache = slices.Delete(own.Cache, at, at+1)
		restrict("shares fewer cached results, because it lost a rule", r)
	}
}

func intersectCacheRules(r, other record.CacheRule) record.CacheRule {
	r.TTL, r.Public, r.EvenIfItWrites = min(r.TTL, other.TTL), r.Public && other.Public, r.EvenIfItWrites && other.EvenIfItWrites
	r.IgnoreEvents, r.IgnoreWrites = r.IgnoreEvents && other.IgnoreEvents, r.IgnoreWrites && other.IgnoreWrites
	return r
}

// mayOverride reports whether a can be the closer rule for an item that b matches.
func mayOverride(a, b record.CacheRule) bool {
	x, _, _ := strings.Cut(a.Name, "*")
	y, _, isPattern := strings.Cut(b.Name, "*")
	literal := func(r record.CacheRule) int { return len(r.Name) - strings.Count(r.Name, "*") }
	listed := func(r record.CacheRule) bool { return strings.HasPrefix(r.Name, record.AnyServer+record.NameSeparator) }
	meets := strings.HasPrefix(x, y) || strings.HasPrefix(y, x)
	return a.What == b.What && (listed(a) || listed(b) || isPattern && meets && literal(a) >= literal(b))
}

// cacheFlags returns the flags of upstreams cache that set r.
func cacheFlags(r record.CacheRule) []string {
	flags := []string{"--ttl", (time.Duration(r.TTL) * time.Millisecond).String()}
	add := func(set bool, flag ...string) {
		if set {
			flags = append(flags, flag...)
		}
	}
	add(r.MaxSize != 0, "--max-size", fmt.Sprint(r.MaxSize))
	add(r.Public, "--public")
	add(r.IgnoreEvents, "--ignore-events")
	add(r.IgnoreWrites, "--ignore-writes")
	add(r.WriteThrough, "--write", "through")
	add(r.EvenIfItWrites, "--allow-mutating")
	return flags
}
