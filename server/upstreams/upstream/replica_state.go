package upstream

import (
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

// MetaReplica is the _meta key that names the replica in a request about a task that was stored without an
// instance. The upstream never sees it.
const MetaReplica = "io.github.mcpraft/replica"

// mayNameReplica reports whether m must pass through bindNamedReplica.
func (up *upstream) mayNameReplica(m *mcp.Message) bool {
	return up.balancer != nil && concernsTask(m)
}

// bindNamedReplica binds d to the replica that its message names, if any, and removes that name.
func (up *upstream) bindNamedReplica(d *delivery) {
	if d.pending != nil || !up.mayNameReplica(d.message) {
		return
	}
	params := d.message.Params()
	name, _ := mcp.Text(mcp.Meta(params, MetaReplica))
	d.message = d.message.WithParams(mcp.WithoutField(params, "_meta", MetaReplica))
	if !d.bound() {
		d.caller.Instance = receipt.Instance{Replica: uint64(parseReplicaID(name))}.IfKnown()
	}
}
