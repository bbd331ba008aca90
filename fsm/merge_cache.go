package fsm

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// mergeCacheRules returns rules that cache a result only if both versions do, and no longer and no more widely
// than either. changes describes how they differ from own.
func mergeCacheRules(own, later []record.CacheRule) (rules []record.CacheRule, changes []string) {
	index := func(rules []record.CacheRule, r record.CacheRule) int {
		return slices.IndexFunc(rules, func(other record.CacheRule) bool { return other.What == r.What && other.Name == r.Name })
	}
	report := func(change string, r record.CacheRule) {
		changes = append(changes, change+": "+strings.TrimSpace(r.What+" "+r.Name))
	}
	removed := slices.DeleteFunc(slices.Clone(own), func(r record.CacheRule) bool { return index(later, r) >= 0 })
	added := slices.DeleteFunc(slices.Clone(later), func(r record.CacheRule) bool { return index(own, r) >= 0 })
	for _, r := range own {
		at := index(later, r)
		if at < 0 {
			report("shares fewer cached results, because it lost a rule", r)
			continue
		}
		both := intersectCacheRules(r, later[at])
		for _, other := range slices.Concat(removed, added) { // r would take over the results of these rules
			if mayOverride(other, r) {
				both = intersectCacheRules(both, other)
			}
		}
		rules = append(rules, both)
		if both.Public != r.Public {
			report("shares fewer cached results between users", r)
		} else if both != r {
			report("caches fewer results, or for a shorter time", r)
		}
	}
	return rules, changes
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
