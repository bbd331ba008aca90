package dispatch

import (
	"cmp"
	"context"
	"strings"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
	"github.com/mcpraft/mcpraft/server/calls/task"
	"github.com/mcpraft/mcpraft/server/policy/approval"
	"github.com/mcpraft/mcpraft/server/policy/condition"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/policy/ratelimit"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A callState holds the facts of one call, from its admission to its response. Only the goroutine that
// sends the call can use the fields that are not safe for concurrent use.
type callState struct {
	driver   Driver   // nil for the gateway's own requests
	abridged []string // see exchange.Message

	sends   int              // calls of Dispatcher.Send
	counted bool             // rate limits apply once
	canWait bool             // for a rate limit
	queued  bool             // it has waited for a rate limit
	charge  *ratelimit.Taken // nil if there is nothing to refund

	phase     phase // only callState.enter changes it
	relayed   bool  // the latest response has content from the upstream
	rewritten bool  // a webhook has changed the arguments of the latest request

	destination  destination       // of the first round
	instance     *receipt.Instance // that awaits the next round; nil if unknown
	secrets      []string          // see Dispatcher.retainSecrets
	secretsKnown bool              // secrets covers every round of the call

	streamsFrom atomic.Pointer[receipt.Instance] // see Target.StreamsFrom

	awaited  record.ApprovalID // the approval that has held the call
	grant    atomic.Pointer[approval.Grant]
	detached atomic.Bool // see Target.Detach
	stored   atomic.Bool // see Target.TaintOnRead

	followsTask atomic.Bool  // the upstream runs the call as a task
	heard       atomic.Int64 // when the upstream last sent a message or received a reply, in Unix ms; see round.wasSilent

	claim     atomic.Pointer[task.Claim] // of the latest request under the guardrail action once
	abandoned atomic.Bool                // its client has left, so it must not be sent anymore
	writing   atomic.Bool                // the latest request may have been written
	login     uint64                     // of the latest request; see Dispatcher.sender
	repeats   *task.Task                 // the claim that the latest response comes from, or nil

	sent    atomic.Pointer[mcp.Message] // the latest request that passed the guardrails on this node
	history guardrail.History

	inspection *guardrail.Inspection // of the latest request; nil if no guardrail applies

	decoded condition.Decoded // from the authorization of a request to its inspection, but not during a wait for quota

	round round // the current request

	reportedCredentials atomic.Value // a string; see Dispatcher.RecordCredentials
}

// A Driver runs a client's call, and authorizes it again when time has passed.
type Driver interface {
	// Await implements upstream.Await.
	Await() (context.Context, upstream.Sink, error)

	// BeforeSend and BeforeReply are the last checks before the upstream receives a request, or the
	// client's reply to a server-to-client request. An error stops the message. BeforeReply can be called
	// concurrently.
	BeforeSend(context.Context) error
	BeforeReply(context.Context) error

	// Canceled returns the reason why the call has ended, or nil. No request is written after an error.
	Canceled() error

	// Allowed reports whether BeforeSend would still succeed. It can be called concurrently.
	Allowed(context.Context) bool
}

// SetDriver sets the Driver of t's call. Call it before Send, Resume or ResumeTask.
func (t *Target) SetDriver(d Driver) {
	t.call.driver = d
	t.call.canWait = t.request != nil && t.request.Method() != mcp.ResourcesSub && t.request.Method() != mcp.EventsStream
}

// Started reports whether the upstream may have run the call, or a part of it.
func (t *Target) Started() bool { return t.call.phase != unsent }

// CanSend reports whether the call can send a request, which is false after a round that may have run.
func (t *Target) CanSend() bool { return t.call.phase.leadsTo(sent) }

// AwaitsInput reports whether the upstream has ended the latest round with an input_required result.
func (t *Target) AwaitsInput() bool { return t.call.phase == awaitingInput }

// MustFinish reports whether the call is an upstream's task, or uses an approval or a claim. It is safe
// for concurrent use.
func (t *Target) MustFinish() bool {
	return t.call.followsTask.Load() || t.call.grant.Load() != nil || t.call.claim.Load() != nil
}

// Relayed reports whether the latest response comes from the upstream, and not from the gateway.
func (t *Target) Relayed() bool { return t.call.relayed }

// Detach records that the client fetches the response with later requests, and so cannot miss it. It is
// safe for concurrent use.
func (t *Target) Detach() {
	t.call.detached.Store(true)
	if grant := t.call.grant.Load(); grant != nil {
		grant.DropResult()
	}
}

// SetAwaitsClient records whether the call waits for its client. That client may have left, so a retry
// does not wait for the call meanwhile. It is safe for concurrent use.
func (t *Target) SetAwaitsClient(awaits bool) {
	if grant := t.call.grant.Load(); grant != nil {
		grant.HoldRetries(!awaits)
	}
}

// Credentials returns the latest of the upstream's credentials that guardrails look for in this call, one
// per line and in at most limit bytes. It is safe for concurrent use.
func (t *Target) Credentials(limit int) string { return t.call.history.LatestCredentials(limit) }

// AddCredentials passes on the Credentials of an earlier part of the call, which may have been replaced
// since.
func (t *Target) AddCredentials(lines string) {
	t.call.history.AddCredentials(strings.FieldsFunc(lines, func(r rune) bool { return r == '\n' }))
}

// StreamsFrom returns the server of the call's resumable stream, or zero if it is unknown. It is safe for
// concurrent use.
func (t *Target) StreamsFrom() receipt.Instance {
	return *cmp.Or(t.call.streamsFrom.Load(), new(receipt.Instance))
}

// ResumeFrom passes on the StreamsFrom of an earlier part of the call. Resume then uses no other server.
func (t *Target) ResumeFrom(in receipt.Instance) { t.call.streamsFrom.Store(in.IfKnown()) }

// ApprovedAndLate reports whether the call uses an approval, and its client may have stopped waiting. It
// is safe for concurrent use.
func (t *Target) ApprovedAndLate() bool {
	grant := t.call.grant.Load()
	return grant != nil && grant.Late()
}

// TaintOnRead records that the client receives all further messages through Dispatcher.CheckStored, which
// then sets their taints. Otherwise a result would activate guardrails for its own delivery. It is safe
// for concurrent use.
func (t *Target) TaintOnRead() { t.call.stored.Store(true) }

// arguments returns the arguments of a tool or prompt as the upstream has received them. If this node has
// not sent the call, it returns the client's arguments.
func (t *Target) arguments() []byte {
	if !t.hasArguments() {
		return nil
	}
	return mcp.Field(cmp.Or(t.call.sent.Load(), t.request).Params(), "arguments")
}

// refund returns the call's charge to its rate limits.
func (c *callState) refund() {
	if c.charge != nil {
		c.charge.GiveBack()
	}
	c.charge, c.counted = nil, false
}
