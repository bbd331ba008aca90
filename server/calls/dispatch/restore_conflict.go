package dispatch

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// WithheldByRestore returns the text to append to the error for a tool that v lacks, if a restore has hidden
// the tool and the sender of q would be allowed to call it. Otherwise it returns "".
func (d *Dispatcher) WithheldByRestore(q *exchange.Request, v *catalog.View, name string) string {
	snapshot, via := d.snapshot(), ""
	if v.Virtual != nil {
		via = v.Virtual.Name
	}
	alias, own, _ := snapshot.Origin(v, record.PatternTool, name)
	return d.withheldByRestore(q, via, alias, own)
}

func (d *Dispatcher) withheldByRestore(q *exchange.Request, via, alias, name string) string {
	snapshot := d.snapshot()
	rule := snapshot.Hidden(alias, name)
	listed, ok := snapshot.All.Slice(alias)
	if rule == nil || rule.By != record.RestoreActor || !ok || listed.Tool(name) == nil {
		return ""
	}
	act := use(record.PatternTool, alias, name, listed.Tool(name).Hints)
	act.Via, act.Remote = via, q.Remote
	if visibility := VisibilityOf(d.access.Now(), &q.Caller, via); !visibility.Whole() && !visibility.rights.May(act).OK {
		return ""
	}
	return "; " + rule.Conflict()
}
