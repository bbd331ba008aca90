package task

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

// Limits on following an upstream's task.
const (
	MaxFollow     = 24 * time.Hour
	maxUpstreamID = 512 // bytes

	defaultUpstreamPoll = time.Second
	minUpstreamPoll     = 100 * time.Millisecond
	maxUpstreamPoll     = 30 * time.Second
	outageLimit         = 2 * time.Minute // of consecutive failed polls
	cancelWait          = 2 * time.Second
)

// An Upstream identifies a task at an upstream.
type Upstream struct {
	ID     string
	Modern bool // it belongs to the tasks extension, not to protocol version 2025-11-25

	Instance receipt.Instance // has the task; zero if it was stored before cluster version 5
	Replica  string           // see upstream.MetaReplica
	Created  int64            // in Unix milliseconds on the upstream's clock; 0 if unknown
}

// UpstreamOf returns the task that the result of a tool call announces, and its description. requested
// is set if the call had the task parameter. description is nil if the result is not a task.
func UpstreamOf(result []byte, requested bool) (u Upstream, description []byte) {
	switch {
	case mcp.ResultType(result) == mcp.ResultTask:
		u.Modern, description = true, result
	case requested && mcp.Field(result, "content") == nil:
		description = mcp.Field(result, "task")
	}
	u.ID, _ = mcp.Text(mcp.Field(description, "taskId"))
	u.Created = createdAt(description)
	return u, description
}

// A Follower waits for an upstream's task, and makes it look like an ordinary call.
type Follower struct {
	Upstream
	Alias string

	// Send sends a request to the upstream. It passes the upstream's requests to ask, which can be nil.
	Send func(ctx context.Context, m *mcp.Message, ask func(context.Context, *mcp.Message) (*mcp.Message, error)) (*mcp.Message, error)

	Ask    func(ctx context.Context, m *mcp.Message) (*mcp.Message, error) // sends a request to the client
	Report func(message string)                                            // receives each new status message

	// InputContext, if not nil, derives the context for one input request and the Send of its response.
	InputContext func(context.Context) context.Context

	inputs map[string]context.CancelFunc // every key that the upstream has used; at most maxAsked
	asking supervise.Crew
	poll   chan struct{} // capacity 1; ends the pause before the next poll

	polled         atomic.Bool // the upstream has responded to a poll
	createdChanged atomic.Bool // a poll has returned another createdAt
	createdVaries  atomic.Bool // the upstream's createdAt does not identify a task
}

// Follow returns the response to the call that created the task. description is the task's latest
// description, or nil. If ctx ends, Follow cancels the task, unless another node continues it. Every
// error is of kind OutcomeUnknown, because the tool has started.
func (f *Follower) Follow(ctx context.Context, description []byte) (response *mcp.Message, err error) {
	if f.ID == "" || len(f.ID) > maxUpstreamID {
		return nil, f.lost(unusable("its ID is missing or longer than %d bytes", maxUpstreamID))
	}
	ctx, stop := context.WithCancelCause(ctx)
	timer := time.AfterFunc(MaxFollow, func() { stop(fault.New(fault.Timeout, "it did not finish within %v", MaxFollow)) })
	f.inputs, f.poll = make(map[string]context.CancelFunc), make(chan struct{}, 1)
	response, err = f.follow(ctx, stop, description)
	timer.Stop()
	stop(err)
	f.asking.Wait()
	if err == nil {
		return response, nil
	}
	err = context.Cause(ctx)
	if _, handedOver := errors.AsType[interface {
		error
		HandedOver() bool
	}](err); !handedOver && !errors.Is(err, errReused) {
		f.cancel(context.WithoutCancel(ctx), description == nil)
	}
	return nil, f.lost(err)
}

// cancel asks the upstream to end the task, unless the ID may name another task. adopted is set if
// another node has followed the task before.
func (f *Follower) cancel(ctx context.Context, adopted bool) {
	if f.mayBeReused() || adopted && f.identifiable() && !f.polled.Load() {
		ctx, stop := context.WithTimeout(ctx, 2*cancelWait+createdPrecision) // two polls and their pause
		defer stop()
		if _, _ = f.describe(ctx); f.mayBeReused() {
			return
		}
	}
	ctx, stop := context.WithTimeout(ctx, cancelWait)
	defer stop()
	_, _ = f.Send(ctx, f.request(mcp.TasksCancel), nil) // otherwise the task expires
}

// unusable returns the reason why a task has no result, if the upstream is responsible.
func unusable(format string, args ...any) *fault.Error {
	return fault.New(fault.OutcomeUnknown, format, args...).WithDetail(callcause.Detail, callcause.BadResponse)
}

// lostCause returns the cause of a call whose task could not be followed.
func lostCause(reason error) string {
	if _, fromUpstream := errors.AsType[*mcp.Error](reason); fromUpstream {
		return callcause.BadResponse
	}
	if errors.Is(reason, Released{}) {
		return callcause.NodeLost
	}
	if code := callcause.Of(reason); code != callcause.InvalidRequest && code != callcause.Internal {
		return code
	}
	return callcause.Canceled // its session or the gateway's task has ended
}

func (f *Follower) lost(reason error) error {
	if errors.Is(reason, mcp.ErrNodeLost) {
		return reason
	}
	e := fault.New(fault.OutcomeUnknown, "cannot get the result of the task at upstream %q: %v; the tool may have run", f.Alias, reason).
		WithDetail(callcause.Detail, lostCause(reason)).
		WithHint("check whether it took effect before you retry").WithDetail("upstream", f.Alias)
	if _, fromUpstream := errors.AsType[*mcp.Error](reason); fromUpstream || fault.As(reason).Details[mcp.DetailQuote] != "" {
		return e.WithDetail(mcp.DetailQuote, "true")
	}
	return e
}

func (f *Follower) request(method string) *mcp.Message {
	return mcp.Request(mcp.NumberID(0), method, mcp.WithField(nil, mcp.Quote(f.ID), "taskId"))
}

func (f *Follower) follow(ctx context.Context, stop context.CancelCauseFunc, description []byte) (*mcp.Message, error) {
	var reported string
	for first := true; ; first = false {
		status, _ := mcp.Text(mcp.Field(description, "status"))
		if message, _ := mcp.Text(mcp.Field(description, "statusMessage")); message != reported && message != "" {
			reported = message
			f.Report(message)
		}
		var err error
		switch {
		case description == nil, first && f.Modern && status != "working": // only tasks/get has the details
			wait.Wake(f.poll)
		case status == "working":
			err = f.askNew(ctx, stop, nil)
		case status == "cancelled":
			err = unusable("the upstream canceled it")
		case status != "input_required" && status != "completed" && status != "failed":
			err = unusable("it has the unknown status %q", unlessLong(status)).WithDetail(mcp.DetailQuote, "true")
		case !f.Modern:
			return f.legacyResult(ctx)
		case status == "input_required":
			err = f.askNew(ctx, stop, description)
		default:
			return modernResult(status, description)
		}
		if err != nil {
			return nil, err
		}
		_ = wait.SleepOr(ctx, pollInterval(description), f.poll)
		if description, err = f.describe(ctx); err != nil {
			return nil, err
		}
	}
}

// unlessLong returns an upstream's text for an error. A cut could hide a match from the guardrails.
func unlessLong(text string) string {
	if len(text) > 40 {
		return "…"
	}
	return text
}

func pollInterval(description []byte) time.Duration {
	for _, name := range []string{"pollIntervalMs", "pollInterval"} {
		if ms, err := strconv.ParseFloat(string(mcp.Field(description, name)), 64); err == nil {
			return max(time.Duration(min(ms, float64(maxUpstreamPoll.Milliseconds())))*time.Millisecond, minUpstreamPoll)
		}
	}
	return defaultUpstreamPoll
}

// retry sends a request that is safe to repeat, until the upstream responds or outageLimit has passed.
// A request that times out is not an outage, because tasks/result blocks.
func (f *Follower) retry(ctx context.Context, m *mcp.Message, ask func(context.Context, *mcp.Message) (*mcp.Message, error)) (*mcp.Message, error) {
	var failing time.Time
	backoff := wait.Backoff{Min: minUpstreamPoll, Max: maxPollInterval}
	for {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		answer, err := f.Send(ctx, m, ask)
		switch kind := fault.Of(err); {
		case kind == fault.Timeout && m.Method() == mcp.TasksResult:
			failing = time.Time{}
		case err == nil, !kind.Retryable() && kind != fault.OutcomeUnknown && kind != fault.Timeout, fault.As(err).Details[mcp.DetailTooLarge] != "":
			return answer, err
		case failing.IsZero():
			failing = time.Now()
		case time.Since(failing) > outageLimit:
			return nil, err
		}
		_ = backoff.Sleep(ctx)
		if m.Method() != mcp.TasksGet && f.identifiable() { // the upstream may have restarted
			if _, err := f.describe(ctx); err != nil {
				return nil, err
			}
		}
	}
}

var errNoResult = unusable("it completed without a result")

// legacyResult waits for the result, and relays the requests that the upstream sends until then.
func (f *Follower) legacyResult(ctx context.Context) (*mcp.Message, error) {
	answer, err := f.retry(ctx, f.request(mcp.TasksResult), func(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
		reply, err := f.Ask(ctx, m.WithParams(Unrelated(m.Params())))
		if err != nil || reply.Err() != nil {
			return reply, err
		}
		return reply.WithResult(Related(reply.Result(), f.ID)), nil
	})
	if err != nil || answer.Err() != nil {
		return answer, err
	}
	if mcp.ResultType(answer.Result()) != mcp.ResultComplete { // a retry would start the tool again
		return nil, errNoResult
	}
	return answer.WithResult(Unrelated(answer.Result())), nil
}

func modernResult(status string, description []byte) (*mcp.Message, error) {
	if status == "failed" {
		m, err := mcp.Parse(fmt.Appendf(nil, `{"jsonrpc":"2.0","id":0,"error":%s}`, mcp.Field(description, "error")), mcp.FromUpstream)
		if err != nil || m.Err() == nil {
			return nil, unusable("it failed without a valid error")
		}
		return m, nil
	}
	result := mcp.Field(description, "result")
	if len(result) == 0 || result[0] != '{' || mcp.ResultType(result) != mcp.ResultComplete {
		return nil, errNoResult
	}
	return mcp.Answer(mcp.NumberID(0), Unrelated(result)), nil
}

// askNew sends the new input requests of a modern task to the client, and withdraws those that
// description no longer has. A request without a response stops the task.
func (f *Follower) askNew(ctx context.Context, stop context.CancelCauseFunc, description []byte) error {
	open := make(map[string]bool)
	for in := range mcp.InputRequests(description) {
		if open[in.Key] = true; f.inputs[in.Key] != nil {
			continue
		}
		if len(open) > MaxInputs || len(f.inputs) == maxAsked {
			return unusable("it has more than %d open input requests, or more than %d in total", MaxInputs, maxAsked)
		}
		asking, withdraw := context.WithCancel(ctx)
		f.inputs[in.Key] = withdraw
		f.asking.Go(func() {
			if err := f.answer(asking, in); err != nil && asking.Err() == nil {
				stop(fault.New(fault.OutcomeUnknown, "it requested %q: %v", unlessLong(in.Method), err).WithDetail(callcause.Detail, mcp.CauseOf(err)))
			}
		})
	}
	for key, withdraw := range f.inputs {
		if !open[key] {
			withdraw()
		}
	}
	return nil
}

func (f *Follower) answer(ctx context.Context, in mcp.InputRequest) error {
	if f.InputContext != nil {
		ctx = f.InputContext(ctx)
	}
	reply, err := f.Ask(ctx, mcp.Request(mcp.NumberID(0), in.Method, in.Params))
	if err != nil {
		return err
	}
	if reply.Err() != nil {
		return reply.Err()
	}
	update := f.request(mcp.TasksUpdate)
	ack, err := f.retry(ctx, update.WithParams(mcp.WithField(update.Params(), reply.Result(), "inputResponses", in.Key)), nil)
	if err == nil && ack.Err() != nil {
		err = unusable("tasks/update failed with error %d", ack.Err().Code)
	}
	wait.Wake(f.poll)
	return err
}
