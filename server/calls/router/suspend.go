package router

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/handoff"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A modern upstream's input_required result reaches a modern client with a sealed state. The call is suspended
// until the client's retry, which continues it: the retry is authorized and inspected, but is not counted,
// approved or audited again. Each result admits one such retry. A replay is a new call, and so is a retry
// after the loss of the node that suspended the call.

// A suspendedCall is what a retry takes over from the previous round (docs/format/peer.md).
type suspendedCall struct {
	RequestID  string `cbor:"1,keyasint"` // of the first round, which identifies the call in the audit log
	Rounds     int    `cbor:"2,keyasint"`
	Guardrails string `cbor:"3,keyasint,omitempty"` // see exchange.Message

	Destination record.ID `cbor:"4,keyasint"`
}

// suspensionKey returns the key for the request state in object, which is a result or the params of a retry.
func (c *modernCall) suspensionKey(object []byte) record.ID {
	state, _ := mcp.RequestState(object)
	if identity := c.r.dispatcher.StateIdentity(c.to, state); identity != nil { // the server cannot tell such calls apart
		return handoff.Key(&c.q.Caller, []byte("sealed round"), stateBinding(c.q, c.to), identity)
	}
	return handoff.Key(&c.q.Caller, []byte("round"), stateBinding(c.q, c.to), []byte(state))
}

// suspend keeps the call open after its input_required result answer. If that is not possible, the call
// ends with this request.
func (c *modernCall) suspend(answer *mcp.Message, rounds int) {
	value, err := record.Encode(&suspendedCall{c.q.ID, rounds, c.m.Guardrails, c.to.Destination()})
	if err != nil || rounds > maxAsks {
		return
	}
	r, m, done := c.r, new(*c.m), func() {}
	if len(r.sessions.OtherNodes()) > 0 { // a drain waits for the retry, which only another node can still accept
		done = r.sessions.ExpectCall()
	}
	entry := r.handoffs.Add(handoff.Offer{Key: c.suspensionKey(answer.Result()), User: c.q.Caller.Principal, Bytes: len(m.Bytes()), Ended: func(taken bool) {
		defer done()
		if m.Continued = taken; !taken {
			m.Ended(nil, fault.New(fault.OutcomeUnknown, "the client did not send the input for the call").
				WithDetail(callcause.Detail, callcause.Canceled))
		}
		r.host.Outlived(m)
	}})
	if entry.Fill(value, r.inputTimeout) {
		c.m.Continued, c.m.Noted = true, nil // the audit log still lists the call as running
	} else {
		done()
	}
}

// rejoin makes a retry continue its suspended call, and returns the number of earlier rounds.
func (c *modernCall) rejoin() (rounds int, err error) {
	params := c.to.Request().Params()
	if !c.profile.modern() || !mcp.IsRetry(params) {
		return 0, nil
	}
	if err := c.m.Ticket.Check(); err != nil { // the call can be taken only once
		return 0, err
	}
	var s suspendedCall
	if found := c.r.handoffs.Get(c.ctx, handoff.Query{Key: c.suspensionKey(params), Take: true}); record.DecodeMessage(found.Value, &s) == nil {
		c.q = new(*c.q)
		c.q.ID, c.m.Request, c.m.Guardrails = s.RequestID, c.q, s.Guardrails
		c.to = c.r.dispatcher.ContinuingAt(c.to, s.Destination)
	}
	return s.Rounds, nil
}
