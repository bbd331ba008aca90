package upstream

import (
	"encoding/base64"
	"errors"
	"strings"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

// Nodes before cluster version 5 have no receipts. They name the replica of a call inside its messages: each
// intermediate result has the name, and the next request returns it. The upstream never sees it.

// MetaReplica is the _meta key that names the replica in a result that announces a task. The caller must
// copy it to each request about that task.
const MetaReplica = "io.github.mcpraft/replica"

// The format of a request state that names a replica (docs/format/ids.md).
const (
	replicaStatePrefix  = "mcpraft-replica-1."
	replicaStatePurpose = "replica state"
)

// A Sealer encrypts and authenticates values for all nodes.
type Sealer interface {
	Seal(purpose string, aad, plain []byte) ([]byte, error)
	Open(purpose string, aad, sealed []byte) ([]byte, error)
}

var errReplicaState = mcp.InvalidParams("invalid params.requestState: it was not issued for this call; the tool may have run; to start again, send the call without requestState")

// mayNameReplica reports whether m must pass through bindNamedReplica.
func (p *path) mayNameReplica(m *mcp.Message) bool {
	return p.up.balancer != nil && (concernsTask(m) || p.modern() && mcp.IsRetry(m.Params()))
}

// nameReplica adds the replica of p to reply, if the call m continues in another request.
func (p *path) nameReplica(c *Caller, m, reply *mcp.Message) *mcp.Message {
	id := p.site().replicaID()
	switch {
	case id == 0 || p.up.ups.config.Receipts() || !mcp.TakesInput(m.Method()):
	case p.modern() && reply.NeedsInput():
		state, err := p.up.wrapState(c, m, id, reply.Result())
		if err != nil {
			return mcp.Failed(m.ID(), mcp.FromFault(cannotContinue(p.up.rec.Alias, err), ""))
		}
		return reply.WithResult(mcp.WithField(reply.Result(), mcp.Quote(state), "requestState"))
	case announcesTask(m, reply):
		return reply.WithResult(mcp.WithField(reply.Result(), mcp.Quote(id.String()), "_meta", MetaReplica))
	}
	return reply
}

// wrapState returns the request state for an input_required result of m. The ID is sealed, so that a
// client cannot call another tool at a replica that is held or drained.
func (up *upstream) wrapState(c *Caller, m *mcp.Message, id replicaID, result []byte) (string, error) {
	if up.ups.config.Keys == nil {
		return "", errors.New("this node has no keys")
	}
	state, hasState := mcp.RequestState(result)
	sealed, err := up.ups.config.Keys.Seal(replicaStatePurpose, up.stateBinding(c, m, state), []byte(id.String()))
	wrapped := replicaStatePrefix + base64.RawURLEncoding.EncodeToString(sealed)
	if hasState {
		wrapped += "." + state
	}
	return wrapped, err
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
	if err != nil || up.ups.config.Keys == nil {
		return 0, nil
	}
	id, err := up.ups.config.Keys.Open(replicaStatePurpose, up.stateBinding(c, m, state), sealed)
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
