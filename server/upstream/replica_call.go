package upstream

import (
	"context"
	"encoding/base64"
	"errors"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/cause"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/upstream/internal/httpclient"
)

// A call can span several requests: the polls of its task, or retries with input. Another replica would
// not know the call, or would start the tool again. Each intermediate result therefore names its replica,
// and the next request returns that name, to any node. The upstream never sees it.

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

var (
	errReplicaLost  = errors.New("the replica that began the call is no longer in use")
	errReplicaHeld  = errors.New("a pin holds the replica that began the call")
	errReplicaState = mcp.InvalidParams("invalid params.requestState: it was not issued for this call; the tool may have run; to start again, send the call without requestState")
)

// concernsTask reports whether m is a request of the gateway about a task. Other methods with the same
// prefix come from clients, which must not select a replica.
func concernsTask(m *mcp.Message) bool {
	switch m.Method() {
	case mcp.TasksGet, mcp.TasksUpdate, mcp.TasksResult, mcp.TasksCancel:
		return true
	}
	return false
}

// mayNameReplica reports whether m must pass through callBalanced.
func (p *path) mayNameReplica(m *mcp.Message) bool {
	return p.up.balancer != nil && (concernsTask(m) || p.modern() && mcp.IsRetry(m.Params()))
}

// nameReplica adds the replica of p to reply, if the call m continues in another request.
func (p *path) nameReplica(c *Caller, m, reply *mcp.Message) *mcp.Message {
	id := p.site().replicaID()
	switch {
	case id == 0 || !mcp.TakesInput(m.Method()):
	case p.modern() && reply.NeedsInput():
		state, err := p.up.wrapState(c, m, id, reply.Result())
		if err != nil {
			return mcp.Failed(m.ID(), mcp.FromFault(p.up.cannotContinue(err), ""))
		}
		return reply.WithResult(mcp.WithField(reply.Result(), mcp.Quote(state), "requestState"))
	case p.modern() && mcp.ResultType(reply.ResultSummary()) == mcp.ResultTask,
		!p.modern() && mcp.Field(m.Params(), "task") != nil && mcp.Field(reply.Result(), "content") == nil:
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

// callBalanced is like callAnySite, but a request that continues a call goes only to that call's replica.
func (up *upstream) callBalanced(ctx context.Context, c *Caller, m *mcp.Message, sink Sink, sent *call) (*mcp.Message, error) {
	if sent != nil {
		return up.callAnySite(ctx, c, m, sink, sent)
	}
	id, request := up.namedReplica(c, m)
	switch {
	case request == nil:
		return mcp.Failed(m.ID(), errReplicaState), nil
	case id == 0:
		return up.callAnySite(ctx, c, request, sink, nil)
	case c.NewCall && !concernsTask(m) && up.balancer.holds(id):
		return nil, up.cannotContinue(errReplicaHeld)
	}
	if _, err := withFailover(ctx, up, func() (*era, error) { return up.eraFor(ctx, c) }); err != nil {
		return nil, err
	}
	reply, err := up.transport.call(ctx, up, c.at(id), request, sink, nil)
	switch {
	case !errors.Is(err, errReplicaLost):
		return reply, err
	case concernsTask(m):
		return nil, fault.New(fault.Conflict, "%v", err).WithDetail(cause.Detail, cause.Unavailable) // ends the polling
	}
	return nil, up.cannotContinue(err)
}

func (up *upstream) cannotContinue(reason error) error {
	return fault.New(fault.OutcomeUnknown, "cannot continue the call to upstream %q: %v; the tool may have partly run", up.rec.Alias, reason).
		WithDetail(cause.Detail, cause.Unavailable).WithDetail("upstream", up.rec.Alias).
		WithHint("check whether it took effect before you call it again")
}

// withOtherReplicas implements withFailover for a balanced upstream.
func withOtherReplicas[T any](ctx context.Context, up *upstream, do func() (T, error)) (T, error) {
	for started := time.Now(); ; {
		done, err := do()
		if err == nil {
			return done, nil
		}
		_, unsent := errors.AsType[*httpclient.NotSentError](err)
		if errors.Is(err, errReplicaLost) { // just after it was chosen
			unsent, err = true, &httpclient.NotSentError{Err: errReplicaRemoved}
		}
		set := up.balancer.current.Load()
		if !unsent || !set.hasHealthy() && !set.pending || time.Since(started) >= up.failoverTimeout() || sleep(ctx, routeRetryDelay) != nil {
			return done, err
		}
	}
}
