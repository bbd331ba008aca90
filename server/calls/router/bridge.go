package router

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/task"
)

// A server can ask its client for input during a call in two ways: with a request on the call's stream
// (legacy), or with an input_required result (modern). This file converts the result to requests, for
// a session or a task. retry.go converts in the other direction.

// The attempt limit for a modern upstream, and the backoff if it needs no new input.
const (
	maxRounds  = 10
	firstPause = 100 * time.Millisecond
	maxPause   = 2 * time.Second

	urlPauses = 5 // factor for the backoff while the user visits a URL
)

// An asker sends a server-to-client request and returns the response.
type asker func(ctx context.Context, m *mcp.Message) (*mcp.Message, error)

// limitInput returns a timer that cancels a call whose client does not respond to m in time.
func (r *Router) limitInput(m *mcp.Message, cancel context.CancelCauseFunc) *time.Timer {
	return time.AfterFunc(r.inputTimeout, func() {
		cancel(fault.New(fault.OutcomeUnknown, "the call was canceled, because the client did not respond to %s within %v; the tool may have partly run", m.Method(), r.inputTimeout).
			WithDetail(callcause.Detail, callcause.Canceled))
	})
}

// elicitWith sends the gateway's own elicitation, and returns the client's result or nil.
func elicitWith(ctx context.Context, ask asker, params []byte) []byte {
	reply, err := ask(ctx, mcp.Request(mcp.NumberID(0), mcp.ElicitationCreate, params))
	if err != nil {
		return nil
	}
	return reply.Result()
}

// awaitInput collects the input for answer, the input_required result of to, and returns the next round.
// If there is none, it returns the outcome for the client instead.
func (c *callLoop) awaitInput(to *dispatch.Target, answer *mcp.Message) (retry *dispatch.Target, instead *mcp.Message, err error) {
	ask, ok := c.client.inputAsker(answer.Result())
	if !ok {
		return nil, answer, nil
	}
	ctx, _, err := c.Await()
	if err != nil {
		return nil, nil, err
	}
	if c.rounds == nil {
		c.rounds = &inputRounds{ask: ask, timeout: c.r.inputTimeout}
	}
	if retry, instead, err = c.rounds.next(ctx, to, answer.Result()); err != nil && ctx.Err() != nil && to.Message() != nil {
		to.Message().Outcome = c.interruption(err)
	} else if c.rounds.timedOut && to.Message() != nil { // the tool error comes from the gateway
		to.Message().Outcome = exchange.Outcome{Result: exchange.Lost, Error: fault.OutcomeUnknown.String(), Cause: callcause.Canceled}
	}
	return retry, instead, err
}

// interruption returns the outcome of a call that err has stopped between two rounds.
func (c *callLoop) interruption(err error) exchange.Outcome {
	o := exchange.OutcomeOf(nil, err)
	o.Result = exchange.Lost
	if c.continuesLater(err) {
		o.Cause = callcause.NodeLost
	} else if o.Cause == callcause.InvalidRequest || o.Cause == callcause.Internal { // its request, session or task was ended
		o.Cause = callcause.Canceled
	}
	return o
}

// inputRounds answers the input_required results of one call.
type inputRounds struct {
	ask     asker // nil if the client cannot receive requests
	timeout time.Duration

	round    int
	timedOut bool     // the client has not responded in time
	accepted []string // URLs that the user has agreed to open
}

// next returns the retry for the input_required result of to. If the call cannot continue, it returns
// the response for the client instead.
func (x *inputRounds) next(ctx context.Context, to *dispatch.Target, result []byte) (retry *dispatch.Target, instead *mcp.Message, err error) {
	x.round++
	m, state := to.Request(), mcp.Field(result, "requestState")
	requests := slices.Collect(mcp.InputRequests(result))
	repeated := !slices.ContainsFunc(requests, func(in mcp.InputRequest) bool { return !slices.Contains(x.accepted, urlOf(in)) })
	backoff := min(firstPause<<(x.round-1), maxPause)
	switch kind := mcp.ResultType(result); {
	case kind != mcp.ResultInputRequired: // a retry would claim that the client has done what the result asks for
		return nil, failure(m, unsupportedResult(kind)), nil
	case len(requests) > 0 && x.ask == nil:
		return nil, noInput(m, "the server requested %.40q during the call, but the client does not accept text/event-stream", requests[0].Method), nil
	case len(requests) > task.MaxInputs:
		return nil, noInput(m, "the server sent %d input requests at once, the limit is %d", len(requests), task.MaxInputs), nil
	case len(requests) > 0 && repeated && x.round >= maxRounds:
		return nil, nil, urlRequired(requests)
	case len(requests) == 0 && state == nil, x.round >= maxRounds:
		return nil, failure(m, translationError("input_required", "the upstream returned no result and requested a retry %d times", x.round)), nil
	case len(requests) == 0:
		return to.WithInput(state, nil), nil, wait.Sleep(ctx, backoff)
	case repeated:
		if err := wait.Sleep(ctx, urlPauses*backoff); err != nil {
			return nil, nil, err
		}
	}
	responses, err := x.collect(ctx, requests)
	switch {
	case ctx.Err() != nil:
		return nil, nil, context.Cause(ctx)
	case err != nil:
		return nil, noInput(m, "%v; the tool may have partly run", err), nil
	}
	return to.WithInput(state, responses), nil, nil
}

// unsupportedResult returns the error for a type of result that the gateway cannot convey to the client.
func unsupportedResult(kind string) *mcp.Error {
	return translationError("result_type", "the upstream returned a result of type %.64q, which this client's protocol version does not support", kind)
}

// collect sends requests concurrently, and returns the inputResponses for them.
func (x *inputRounds) collect(ctx context.Context, requests []mcp.InputRequest) (responses []byte, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, x.timeout, fmt.Errorf("the client did not respond within %v", x.timeout))
	defer cancel()
	defer func(ctx context.Context) { x.timedOut = err != nil && ctx.Err() == context.DeadlineExceeded }(ctx)
	group, ctx := errgroup.WithContext(ctx)
	results := make([][]byte, len(requests))
	for i, in := range requests {
		if slices.Contains(x.accepted, urlOf(in)) {
			results[i] = []byte(`{"action":"accept"}`)
			continue
		}
		group.Go(func() error {
			reply, err := x.ask(ctx, mcp.Request(mcp.NumberID(0), in.Method, in.Params))
			if err == nil && reply.Err() != nil { // inputResponses cannot carry an error
				err = reply.Err()
			}
			if err != nil {
				return fmt.Errorf("the server's request %.40q failed: %w", in.Method, err)
			}
			results[i] = reply.Result()
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	for i, in := range requests {
		if url := urlOf(in); url != "" && accepts(results[i]) {
			x.accepted = append(x.accepted, url)
		}
		responses = mcp.WithField(responses, results[i], in.Key)
	}
	return responses, nil
}

// urlOf returns the URL of a URL elicitation, and "" for any other request.
func urlOf(in mcp.InputRequest) (url string) {
	if mode, _ := mcp.Text(mcp.Field(in.Params, "mode")); mode == "url" && in.Method == mcp.ElicitationCreate {
		url, _ = mcp.Text(mcp.Field(in.Params, "url"))
	}
	return url
}

// withElicitationID adds the ID that a URL elicitation needs in the legacy era.
func withElicitationID(in mcp.InputRequest) []byte {
	if urlOf(in) == "" || mcp.Field(in.Params, "elicitationId") != nil {
		return in.Params
	}
	return mcp.WithField(in.Params, mcp.Quote(rand.Text()), "elicitationId")
}

// urlRequired returns the error that asks the client to retry after the user has visited the URLs.
func urlRequired(requests []mcp.InputRequest) error {
	var list [][]byte
	for _, in := range requests {
		list = append(list, withElicitationID(in))
	}
	return &mcp.Error{
		Code: mcp.CodeURLElicitation, Message: "the server still waits for the user to finish at " + urlOf(requests[0]),
		Data: mcp.WithField(nil, mcp.Array(list), "elicitations"),
	}
}

// noInput returns the response to a call that did not get its input: a tool error for a tool call, so
// that the model reads it, and a JSON-RPC error otherwise.
func noInput(m *mcp.Message, format string, args ...any) *mcp.Message {
	if m.Method() == mcp.ToolsCall {
		return mcp.Answer(m.ID(), mcp.ToolError(fmt.Sprintf(format, args...)))
	}
	return failure(m, translationError("input_required", format, args...))
}

// checkInputRequest returns an error unless m is an input request that the client has declared.
func checkInputRequest(m *mcp.Message, can mcp.ClientCapabilities) error {
	switch m.Method() {
	case mcp.ElicitationCreate, mcp.SamplingCreate, mcp.RootsList:
	default:
		return &mcp.Error{Code: mcp.CodeMethodNotFound, Message: fmt.Sprintf("cannot send %.40q to the client: it is not an input request", m.Method())}
	}
	if missing := can.Missing(m.Method(), m.Params()); missing != nil {
		return &mcp.Error{Code: mcp.CodeMethodNotFound, Message: fmt.Sprintf("cannot send %s to the client: it did not declare %s", m.Method(), missing)}
	}
	return nil
}

// checkInputResponse returns an error unless result has the form of a response to method.
func checkInputResponse(key, method string, result []byte) *mcp.Error {
	var err error
	switch action, _ := mcp.Text(mcp.Field(result, "action")); {
	case method == mcp.ElicitationCreate && action != "accept" && action != "decline" && action != "cancel":
		err = errors.New(`an object whose action is "accept", "decline" or "cancel"`)
	case method == mcp.SamplingCreate && mcp.Field(result, "content") == nil:
		err = errors.New("an object with content")
	case method == mcp.RootsList && mcp.Field(result, "roots") == nil:
		err = errors.New("an object with roots")
	default:
		return nil
	}
	return mcp.InvalidParams("invalid params.inputResponses[%q]: the response to %s must be %v; the request is still open", key, method, err)
}
