package seal

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// inFlight is locked for reading during each request to a Wrapper.
var inFlight sync.RWMutex

// FinishRequests waits until the requests to all Wrappers end or time out, and blocks later requests forever. It
// calls waiting first if a request is running. A process must call it before it exits, because a service manager
// could otherwise kill a running root key program.
func FinishRequests(waiting func()) {
	if !inFlight.TryLock() {
		waiting()
		inFlight.Lock()
	}
}

// call sends one request to the Wrapper. Its errors name r and have kind Unavailable or Forbidden.
//
// If ctx ends first, call returns, but the request continues for up to RootTimeout. Interrupting it could hide
// that a PIN was wrong, or destroy a token: SoftHSM truncates and rewrites the token's file at every login.
func (r *Root) call(ctx context.Context, request func(context.Context, []byte) ([]byte, error), data []byte) ([]byte, error) {
	if err := r.acquire(ctx, r.requests); err != nil {
		return nil, err
	}
	var answer []byte
	var err error
	done := make(chan struct{})
	inFlight.RLock()
	go func() {
		defer close(done)
		defer func() { inFlight.RUnlock(); <-r.requests }()
		running, cancel := context.WithTimeout(context.WithoutCancel(ctx), RootTimeout)
		defer cancel()
		if answer, err = r.send(running, request, data); err != nil && running.Err() != nil && ctx.Err() != nil {
			r.mu.Lock() // no caller is left to record that the Wrapper hangs
			defer r.mu.Unlock()
			r.failure, r.failedAt = err, time.Now()
		}
	}()
	select {
	case <-done:
		return answer, err
	case <-ctx.Done():
		return nil, r.timeoutError(ctx)
	}
}

// acquire acquires a semaphore, unless ctx is done.
func (r *Root) acquire(ctx context.Context, semaphore chan<- struct{}) error {
	if ctx.Err() == nil {
		select {
		case semaphore <- struct{}{}:
			return nil
		case <-ctx.Done():
		}
	}
	return r.timeoutError(ctx)
}

func (r *Root) send(ctx context.Context, request func(context.Context, []byte) ([]byte, error), data []byte) ([]byte, error) {
	answer, err := request(ctx, data)
	if err == nil {
		return answer, nil
	}
	kind, hint := fault.Forbidden, ""
	if fault.Of(err) == fault.Unavailable || ctx.Err() != nil {
		kind = fault.Unavailable
	}
	if e, ok := errors.AsType[*fault.Error](err); ok {
		hint = e.Hint
	}
	return nil, fault.New(kind, "root key %s: %v", r.name, err).WithHint("%s", hint)
}

func (r *Root) timeoutError(ctx context.Context) error {
	return fault.New(fault.Unavailable, "root key %s did not respond in time: %v", r.name, ctx.Err())
}

func (r *Root) protocolError(format string, args ...any) error {
	return fault.New(fault.Forbidden, "cannot use root key %s: "+format, append([]any{r.name}, args...)...).
		WithHint("fix the program or its server; see docs/format/root-program.md for the required responses")
}
