package ratelimit

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/bytecache"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// plans caches the counts that each kind of call uses, for one set of limits.
type plans struct {
	rules []*rule // sorted by wait and name, so that a call waits only after the limits with a shorter wait have quota
	known bytecache.Cache[planKey, []counted]
}

// A planKey is the cache key of plans. Calls with the same key use the same counts.
type planKey struct {
	caller exchange.CallerKey
	on     record.Pattern
	via    string
	listed string // listed name of a rewritten tool, which can change with the upstream's list
}

// A counted identifies one count that a call uses.
type counted struct {
	rule  *rule
	id    string
	lease *lease // result of the last lookup; guarded by Limits.mu
}

// Sizes in bytes.
const (
	maxPlanBytes = 8 << 20 // of the cache
	planKeyBytes = 64      // beyond the strings of a key
	countedBytes = 48
)

func newPlans(rules map[string]*rule) *plans {
	p := new(plans)
	p.known.Limit = maxPlanBytes
	for _, r := range rules {
		p.rules = append(p.rules, r)
	}
	slices.SortFunc(p.rules, func(a, b *rule) int { return cmp.Or(cmp.Compare(a.Wait, b.Wait), strings.Compare(a.Name, b.Name)) })
	return p
}

// of returns the counts that c uses.
func (p *plans) of(c *Call, names record.NameLookup) []counted {
	key := planKey{caller: c.Caller.Key(), on: c.On, via: c.Via}
	var tool record.ToolName
	if c.On.What == record.PatternTool {
		if tool = names.Tool(c.On.Server, c.On.Name); tool.Rewritten() {
			key.listed = tool.Listed()
		}
	}
	list, ok := p.known.Get(key)
	if ok {
		return list
	}
	// The names can be parts of a request, which the key must not retain.
	key.on.Server, key.on.Name, key.via = strings.Clone(c.On.Server), strings.Clone(c.On.Name), strings.Clone(c.Via)
	size := planKeyBytes + bytecache.Strings(c.On.Server, c.On.Name, c.Via, key.listed)
	for _, r := range p.rules {
		if r.appliesTo(c, tool) {
			id := r.Name + " " + r.countOf(c)
			list, size = append(list, counted{r, id, nil}), size+countedBytes+len(id)
		}
	}
	return p.known.Put(key, list, size)
}
