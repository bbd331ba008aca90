package roles

import (
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// throughVirtual returns a virtual server through which c is allowed the otherwise denied action,
// or "".
func (q *permissionQuery) throughVirtual(c *exchange.Caller) string {
	for act := range q.atVirtuals {
		if q.policy.ExplainHeld(c, act).OK {
			return act.Via
		}
	}
	return ""
}

// atVirtuals yields the action of q at each virtual server that has its item.
func (q *permissionQuery) atVirtuals(yield func(*access.Act) bool) {
	if q.act.Operation != "" {
		return
	}
	for _, name := range q.virtuals()[record.Pattern{What: q.act.On.What, Server: q.act.On.Server, Name: q.act.On.Name}] {
		act := *q.act
		if act.Via = name; !yield(&act) {
			return
		}
	}
}

// virtualsByItem returns the sorted names of the virtual servers that have each item.
func (q *permissionQuery) virtualsByItem() map[record.Pattern][]string {
	names := make(map[record.Pattern][]string)
	for _, name := range slices.Sorted(maps.Keys(q.Servers)) {
		view, ok := q.Snapshot.Virtual(name)
		if !ok {
			continue
		}
		for _, k := range catalog.AllKinds() {
			for _, i := range view.Items(k) {
				item := record.Pattern{What: record.PatternOf(k), Server: i.Alias, Name: i.Name}
				names[item] = append(names[item], name)
			}
		}
	}
	return names
}
