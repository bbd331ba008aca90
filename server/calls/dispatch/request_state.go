package dispatch

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/handoff"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/requeststate"
	"github.com/mcpraft/mcpraft/server/calls/task"
)

var errRequestState = mcp.InvalidParams("invalid params.requestState: it has expired, or was not issued for this call; the tool may have run; to start again, send the call without requestState")

// hasRounds reports whether t is a client's request that an input_required result can interrupt.
func (t *Target) hasRounds() bool { return t.of != nil && mcp.TakesInput(t.request.Method()) }

// stateBinding identifies t's call for an envelope. It includes the virtual server, which can have other
// rules and change the arguments. Otherwise a repeat under the action once has the binding of the first call.
// Only the client's own process, if it has one, can continue the call.
func (t *Target) stateBinding() record.ID {
	parts := [][]byte{[]byte(t.via), []byte(t.server), []byte(t.request.Method()), []byte(t.item), task.CanonicalArguments(t.request.Params())}
	if process := t.of.Request.Process; process != "" {
		parts = append(parts, []byte(process))
	}
	return handoff.Key(&t.of.Request.Caller, parts...)
}

// StateIdentity returns a value that is equal for envelopes of t's call with equal contents. It returns nil if
// state is no such envelope.
func (d *Dispatcher) StateIdentity(t *Target, state string) []byte {
	contents, ok := d.envelopes.Open(t.stateBinding(), state)
	if !ok {
		return nil
	}
	encoded, _ := record.Encode(&contents) // it was just decoded
	return encoded
}

// openState opens the envelope in the request, if it has one, and selects the instance for the round.
func (r *round) openState() error {
	t := r.target
	if r.from == awaitingInput {
		r.by.Instance = t.call.instance
	}
	state := mcp.Field(t.request.Params(), "requestState")
	if state == nil || !t.hasRounds() || string(state) == "null" || string(state) == `""` {
		return nil
	}
	text, _ := mcp.Text(state)
	if contents, ok := r.dispatcher.envelopes.Open(t.stateBinding(), text); ok {
		r.opened, r.by.Instance = &contents, contents.Instance
		return nil
	}
	// A call that awaits input has received this state itself. Tasks stored before cluster version 5 have no envelope.
	if requeststate.Is(text) || r.from != awaitingInput {
		return errRequestState
	}
	return nil
}

// unsealed returns request with the contents of its envelope.
func (r *round) unsealed(request *mcp.Message) *mcp.Message {
	switch {
	case r.opened == nil:
		return request
	case r.opened.State == nil:
		return request.WithParams(mcp.WithoutField(request.Params(), "requestState"))
	}
	return request.WithParams(mcp.WithField(request.Params(), r.opened.State, "requestState"))
}

// sealed returns an input_required result with an envelope as its request state.
func (r *round) sealed(answer *mcp.Message) (*mcp.Message, error) {
	t := r.target
	if !t.hasRounds() {
		return answer, nil
	}
	contents := requeststate.Contents{State: mcp.Field(answer.Result(), "requestState"), Instance: t.call.instance, Claimed: r.claim != nil}
	if r.continuesClaim() {
		contents.Rounds = r.opened.Rounds + 1
	}
	if contents.State == nil && mcp.Field(answer.Result(), "inputRequests") == nil {
		return answer, nil // the result is invalid, and an envelope would invite a retry
	}
	text, err := r.dispatcher.envelopes.Seal(t.stateBinding(), &contents)
	if err != nil {
		return nil, fault.New(fault.OutcomeUnknown, "cannot ask for input: %v; the tool may have partly run", err).
			WithDetail(callcause.Detail, callcause.Unavailable).WithHint("check whether it took effect before you call it again")
	}
	if r.claim != nil && contents.Instance != nil {
		r.claim.Instance = *contents.Instance
	}
	return answer.WithResult(mcp.WithField(answer.Result(), mcp.Quote(text), "requestState")), nil
}
