package dispatch

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// WithheldByRestore returns the text to append to the error for a tool that v lacks, if a restore has hidden
// the tool and the sender of q would be allowed to call it. Otherwise it returns "".
func (d *Door) WithheldByRestore(q *exchange.Request, v *catalog.View, name string) string {
	edition, via := d.currentEdition(), ""
	if edition == nil {
		return ""
	}
	if v.Virtual != nil {
		via = v.Virtual.Name
	}
	alias, own, _ := edition.Origin(v, record.PatternTool, name)
	return d.withheldByRestore(q, via, alias, own)
}

func (d *Door) withheldByRestore(q *exchange.Request, via, alias, name string) string {
	edition := d.currentEdition()
	if edition == nil {
		return ""
	}
	rule := edition.Hidden(alias, name)
	listed, ok := edition.All.Slice(alias)
	if rule == nil || rule.By != record.RestoreActor || !ok || listed.Tool(name) == nil {
		return ""
	}
	act := use(record.PatternTool, alias, name, listed.Tool(name).Hints)
	act.Via, act.Remote = via, q.Remote
	if sight := SightOf(d.access.Now(), &q.Caller, via); !sight.Whole() && !sight.rights.May(act).OK {
		return ""
	}
	return "; " + rule.Conflict()
}

func (d *Door) currentEdition() *catalog.Edition {
	if d.edition == nil {
		return nil
	}
	return d.edition()
}
