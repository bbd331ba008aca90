package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
)

const (
	pollInterval = 500 * time.Millisecond
	enteredName  = "entered-name"
	accepted     = `{"action":"accept","content":{"name":"` + enteredName + `"}}`
)

// steps runs a list of steps until one fails.
func steps(list ...step) step {
	return func(op operation, ctx context.Context) error {
		for _, s := range list {
			if err := s(op, ctx); err != nil {
				return err
			}
		}
		return nil
	}
}

func repeat(n int, s step) step { return steps(slices.Repeat([]step{s}, n)...) }

// retryOn repeats s while its error contains text, until the operation times out.
func retryOn(text string, s step) step {
	return func(op operation, ctx context.Context) error {
		for {
			err := s(op, ctx)
			if err == nil || !strings.Contains(err.Error(), text) || !sleepUntil(ctx, time.Now().Add(100*time.Millisecond)) {
				return err
			}
		}
	}
}

// inSession runs steps as a legacy client, and then ends the session.
func inSession(list ...step) step {
	return steps(operation.initialize, steps(list...), operation.endSession)
}

// at selects the endpoint for the following steps.
func at(path string) step {
	return func(op operation, _ context.Context) error {
		op.path = path
		return nil
	}
}

// calls calls a tool, whose response must contain want. The arguments are the same within an operation,
// and differ between operations.
func calls(tool, want string) step {
	return func(op operation, ctx context.Context) error {
		return op.call(ctx, tool, fmt.Sprintf(`{"text":"operation %d"}`, op.n), want)
	}
}

func (op operation) endSession(ctx context.Context) error {
	return op.deliver(ctx, http.MethodDelete, "")
}

func (op operation) list(ctx context.Context) error {
	_, err := op.request(ctx, "tools/list", "", "", `echo"`)
	return err
}

func (op operation) search(ctx context.Context) error {
	op.path = "/mcp/find"
	return op.call(ctx, "find_tools", `{"query":"whoami"}`, "personal__whoami")
}

func (op operation) whoami(ctx context.Context) error {
	return op.call(ctx, "personal__whoami", "", fmt.Sprintf(`"text":%q`, op.user.name))
}

// fake returns the alias of a fake server, so that a workload rotates through the servers' eras.
func (op operation) fake() string { return string(fakeserver.Modes[op.n%len(fakeserver.Modes)]) }

// slowCall returns a call that takes time d, and its key in the fake server's records.
func (op operation) slowCall(d time.Duration) (tool, params, key string) {
	tool, key = op.fake()+"__slow_compute", rand.Text()
	return tool, callParams(tool, fmt.Sprintf(`{"key":%q,"seconds":%v}`, key, d.Seconds())), key
}

// awaitRecord waits until the fake server has the given record of a call.
func (op operation) awaitRecord(ctx context.Context, key string, want fakeserver.Record) error {
	return waitFor(ctx, settleTimeout, func() error {
		if got := op.servers.fakes[op.fake()].Record(key); got != want {
			return fmt.Errorf("the server %s has recorded %+v, want %+v", op.fake(), got, want)
		}
		return nil
	})
}

// cancelCall cancels a running call. A legacy client sends a notification, and a modern client disconnects.
func (op operation) cancelCall(ctx context.Context) error {
	tool, params, key := op.slowCall(callTimeout)
	notification := fmt.Sprintf(`{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":%d}}`, op.lastID+1)
	var call sync.WaitGroup
	defer call.Wait()
	calling, disconnect := context.WithCancel(ctx)
	defer disconnect()
	call.Go(func() { _, _ = op.request(calling, "tools/call", tool, params, "") }) // the server's record is the outcome
	if err := op.awaitRecord(ctx, key, fakeserver.Record{Starts: 1}); err != nil {
		return err
	}
	if op.session == "" {
		disconnect()
	} else if err := op.awaitTaskID(ctx, key); err != nil {
		return err
	} else if err := op.deliver(ctx, http.MethodPost, notification); err != nil {
		return err
	}
	return op.awaitRecord(ctx, key, fakeserver.Record{Starts: 1, Canceled: 1})
}

// awaitTaskID waits until the gateway knows the task that the modern server creates for a session's call.
// An earlier cancellation only disconnects, which does not end a task.
func (op operation) awaitTaskID(ctx context.Context, key string) error {
	return waitFor(ctx, settleTimeout, func() error {
		if server := op.fake(); server == string(fakeserver.Modern) && !op.servers.fakes[server].Polled(key) {
			return errors.New("the gateway has not polled the task")
		}
		return nil
	})
}

// completeTask polls a task until it has its result. On a busy machine, the call can end before it
// becomes a task.
func (op operation) completeTask(ctx context.Context) error {
	op.capabilities = withTasks
	tool, params, key := op.slowCall(fakeserver.Slow)
	text, err := op.request(ctx, "tools/call", tool, params, `"result"`)
	id := stringAfter(text, `"taskId":"`)
	for err == nil && stringAfter(text, `"status":"`) == "working" {
		sleepUntil(ctx, time.Now().Add(pollInterval))
		text, err = op.request(ctx, "tasks/get", id, fmt.Sprintf(`"taskId":%q`, id), `"result"`)
	}
	return expect(text, err, "computed "+key)
}

func (op operation) cancelTask(ctx context.Context) error {
	op.capabilities = withTasks
	tool, params, key := op.slowCall(callTimeout)
	text, err := op.request(ctx, "tools/call", tool, params, `"taskId"`)
	if err == nil {
		err = op.awaitRecord(ctx, key, fakeserver.Record{Starts: 1})
	}
	if err != nil {
		return err
	}
	id := stringAfter(text, `"taskId":"`)
	if _, err := op.request(ctx, "tasks/cancel", id, fmt.Sprintf(`"taskId":%q`, id), `"result"`); err != nil {
		return err
	}
	return op.awaitRecord(ctx, key, fakeserver.Record{Starts: 1, Canceled: 1})
}

func (op operation) abandonElicitation(ctx context.Context) error {
	op.capabilities = withElicitation
	return op.call(ctx, op.fake()+"__ask", "", `"input_required"`)
}

func (op operation) elicitModern(ctx context.Context) error {
	op.capabilities = withElicitation
	tool := op.fake() + "__ask"
	params := callParams(tool, "")
	text, err := op.request(ctx, "tools/call", tool, params, `"input_required"`)
	if err != nil {
		return err
	}
	params += fmt.Sprintf(`,"requestState":%q,"inputResponses":{%q:%s}`, stringAfter(text, `"requestState":"`), stringAfter(text, `"inputRequests":{"`), accepted)
	_, err = op.request(ctx, "tools/call", tool, params, enteredName)
	return err
}

func (op operation) elicitLegacy(ctx context.Context) error {
	stream, err := eventsOf(op.start(ctx, "tools/call", "", callParams(op.fake()+"__ask", "")))
	if err != nil {
		return err
	}
	defer stream.Close()
	request, err := stream.await("elicitation/create")
	if err != nil {
		return err
	}
	if err := op.deliver(ctx, http.MethodPost, fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,"result":%s}`, rawID(request), accepted)); err != nil {
		return err
	}
	_, err = stream.await(enteredName)
	return err
}

// approve makes a call while an administrator allows every pending request.
func (op operation) approve(ctx context.Context) error {
	deciding, stop := context.WithCancel(ctx)
	allow := func(op operation, ctx context.Context) error {
		_, err := allowNext(ctx, op.company.admin)
		return err
	}
	var approver errgroup.Group
	approver.Go(func() error {
		for deciding.Err() == nil {
			// A replica can still list a request that has been decided.
			if err := retryOn("its state is", allow)(op, deciding); err != nil && deciding.Err() == nil {
				return err
			}
		}
		return nil
	})
	err := calls("held__echo", redactedToken)(op, ctx)
	stop()
	return errors.Join(err, approver.Wait())
}
