package audit

import (
	"cmp"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// sandboxConnect is the action recorded for connections that a sandbox denied.
const sandboxConnect = "sandbox.connect"

// DeniedConnections records that the sandbox of an upstream's process denied a number of connections
// to host. user is the owner of the process, or zero if all users share it. It does not block.
func (l *Log) DeniedConnections(alias string, user record.Principal, host, reason string, count uint64) {
	r := l.rules.Load()
	if r != nil && !r.calls {
		return
	}
	arguments, _ := strictjson.Marshal(struct { // strings always encode
		Host   string `json:"host"`
		Reason string `json:"reason"`
	}{host, reason})
	now := time.Now()
	n := rawEvent{ended: now, row: &auditstore.Row{
		Time: now.UnixMicro(), User: UserOf(cmp.Or(user, l.c.Actor)), Action: sandboxConnect,
		Type: string(record.PatternUpstream), Resource: alias,
		Details: auditstore.Details{Outcome: exchange.Refused.String(), Error: fault.Forbidden.String(), Arguments: arguments},
	}}
	if count > 1 {
		n.row.Details.Times = count
	}
	if r == nil {
		n.wanted = func(r *rules) bool { return r.calls }
	}
	l.queue.put(&n)
}
