package limit

import (
	"slices"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/exchange"
)

// plans caches the counts that each kind of call uses, for one set of limits.
type plans struct {
	rules []*rule // sorted by name

	mu         sync.RWMutex
	young, old map[planKey][]counted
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

// maxPlans is the capacity of each of the two cache generations, young and old.
const maxPlans = 20_000

func newPlans(rules map[string]*rule) *plans {
	p := new(plans)
	for _, r := range rules {
		p.rules = append(p.rules, r)
	}
	slices.SortFunc(p.rules, func(a, b *rule) int { return strings.Compare(a.Name, b.Name) })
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
	p.mu.RLock()
	list, ok := p.young[key]
	p.mu.RUnlock()
	if ok {
		return list
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if list, ok = p.old[key]; !ok {
		for _, r := range p.rules {
			if r.appliesTo(c, tool) {
				list = append(list, counted{r, r.Name + " " + r.countOf(c), nil})
			}
		}
	}
	if p.young == nil || len(p.young) >= maxPlans {
		p.young, p.old = make(map[planKey][]counted), p.young
	}
	p.young[key] = list
	return list
}
