package upstream

import (
	"encoding/base64"
	"strings"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

// Releases before 0.5 named the replica of a call inside its results. Clients and stored tasks can still hold
// such a name, and return it with the next request. The upstream never sees it.

// MetaReplica is the _meta key that names the replica in a request about a task that was stored without an
// instance.
const MetaReplica = "io.github.mcpraft/replica"

// The format of a request state that names a replica (docs/format/ids.md).
const (
	replicaStatePrefix  = "mcpraft-replica-1."
	replicaStatePurpose = "replica state"
)

var errReplicaState = mcp.InvalidParams("invalid params.requestState: it was not issued for this call; the tool may have run; to start again, send the call without requestState")

// mayNameReplica reports whether m must pass through bindNamedReplica.
func (p *path) mayNameReplica(m *mcp.Message) bool {
	return p.up.balancer != nil && (concernsTask(m) || p.modern() && mcp.IsRetry(m.Params()))
}

func (up *upstream) stateBinding(c *Caller, m *mcp.Message, state string) []byte {
	name, _ := mcp.Text(mcp.Field(m.Params(), "name"))
	uri, _ := mcp.Text(mcp.Field(m.Params(), "uri"))
	return appendTexts(nil, up.rec.Alias, c.Principal.Issuer, c.Principal.Subject, m.Method(), name, uri, state)
}

// namedReplica returns the replica that m names, if any, and m without that name. It returns a nil
// message if the request state is forged.
func (up *upstream) namedReplica(c *Caller, m *mcp.Message) (replicaID, *mcp.Message) {
	if concernsTask(m) {
		id, _ := mcp.Text(mcp.Meta(m.Params(), MetaReplica))
		return parseReplicaID(id), m.WithParams(mcp.WithoutField(m.Params(), "_meta", MetaReplica))
	}
	wrapped, _ := mcp.RequestState(m.Params())
	wrapped, ok := strings.CutPrefix(wrapped, replicaStatePrefix)
	if !ok {
		return 0, m
	}
	encoded, state, hasState := strings.Cut(wrapped, ".")
	sealed, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil {
		return 0, nil
	}
	id, err := up.ups.keys.Open(replicaStatePurpose, up.stateBinding(c, m, state), sealed)
	if err != nil {
		return 0, nil
	}
	params := mcp.WithoutField(m.Params(), "requestState")
	if hasState {
		params = mcp.WithField(params, mcp.Quote(state), "requestState")
	}
	return parseReplicaID(string(id)), m.WithParams(params)
}

// bindNamedReplica binds d to the replica that its message names, if any. It returns false if the name is
// forged.
func (up *upstream) bindNamedReplica(d *delivery) bool {
	if up.balancer == nil || d.pending != nil {
		return true
	}
	id, request := up.namedReplica(&d.caller, d.message)
	if request == nil {
		return d.bound() // the state is then the server's own
	}
	if d.message = request; !d.bound() {
		d.caller.Instance = receipt.Instance{Replica: uint64(id)}.IfKnown()
	}
	return true
}
