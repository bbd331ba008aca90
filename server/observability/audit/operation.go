package audit

import (
	"cmp"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// adminEndpoint is the endpoint in the event of an Operation.
const adminEndpoint = "/v1"

// An Operation describes a completed admin API operation.
type Operation struct {
	Caller    *exchange.Caller // empty if the caller is unknown
	Name      string           // operation name, which is also its permission
	On        record.Pattern   // the target
	Role      string           // role that allowed the operation
	Address   string           // client address
	Agent     string           // client user agent
	Endpoint  string           // "" means the admin API
	RequestID string
	Began     time.Time
	Err       error // nil on success
}

// Operation records o. Do not call it for an operation that changed the configuration, because the
// change carries its own event. Do call it if the change was rejected.
func (l *Log) Operation(o *Operation) {
	r := l.rules.Load()
	if r != nil && !r.calls {
		return
	}
	outcome := exchange.OutcomeOf(nil, o.Err)
	if kind := fault.Of(o.Err); outcome.Result == exchange.Refused && kind != fault.Forbidden && kind != fault.Unauthenticated {
		outcome.Result = exchange.Failed // the operation was authorized
	}
	if r != nil && !r.wants(o, outcome) {
		return
	}
	now := time.Now()
	n := rawEvent{ended: now, row: &auditstore.Row{
		Time: now.UnixMicro(), User: UserOf(o.Caller.Principal), Action: o.Name, Address: safetext.Truncate(o.Address, record.MaxAddress, "…"), Agent: safetext.Truncate(o.Agent, record.MaxAgent, "…"),
		Details: auditstore.Details{
			Outcome: outcome.Result.String(), Error: outcome.Error, Role: o.Role, Endpoint: cmp.Or(o.Endpoint, adminEndpoint), RequestID: safetext.Truncate(o.RequestID, maxWord, "…"),
			Client: safetext.Truncate(o.Caller.ClientID, maxWord, "…"), Took: uint64(now.Sub(o.Began).Microseconds()),
			Arguments: rejectionArguments(exchange.RejectionOf(o.Err)),
		},
	}}
	if r == nil {
		kept := Operation{Caller: new(*o.Caller), Name: o.Name, On: o.On}
		n.wanted = func(r *rules) bool { return r.calls && r.wants(&kept, outcome) }
	}
	n.row.Type, n.row.Resource = resourceOf(o.On.String())
	n.row.Resource = resourceID(n.row.Type, n.row.Resource)
	if n.row.User == "" {
		n.request = &exchange.Request{Remote: o.Address}
		l.putUnauthenticated(&n, record.Principal{})
		return
	}
	l.queue.put(&n)
}

// wants reports whether o is recorded, assuming that requests are audited.
func (r *rules) wants(o *Operation, outcome exchange.Outcome) bool {
	if outcome.Result == exchange.Refused {
		return true
	}
	level := r.of(o.Caller, o.On).Level
	return level == record.AuditEverything || level != record.AuditNone && !polled[o.Name]
}

// polled lists the operations that API clients and open console pages call constantly and that
// reveal nothing about any user. Like MCP list requests, they are recorded only at
// record.AuditEverything.
var polled = map[string]bool{
	"status": true, "metrics": true, "digest": true, "workers": true, "leader.show": true, "access.whoami": true, "stream": true,
	"registry.whereis": true, "registry.list": true, "cluster.status": true, "metrics.show": true, "me.show": true, "pools.list": true,
	"backups.status": true, "cache.status": true, "kinds.list": true,
}
