package supervise

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
)

// Only the panicking goroutine can recover, so code that starts a goroutine must choose where its
// panics go by using Contain, Repeat or a [Crew]. Otherwise a panic crashes the process. A crash is
// correct for the Raft log and the state machine, which cannot be trusted after a panic, but not
// for code that handles input from an upstream or a client.

// Backoff limits for Repeat.
const (
	repeatMin = time.Second
	repeatMax = 30 * time.Second
)

// A Panic is an error that holds a recovered panic. It is logged with its stack.
type Panic struct {
	Value any
	Stack []byte
}

func (p *Panic) Error() string { return fmt.Sprintf("panic: %v", p.Value) }

// LogValue implements slog.LogValuer. It includes the stack.
func (p *Panic) LogValue() slog.Value {
	return slog.GroupValue(slog.String("panic", fmt.Sprint(p.Value)), slog.String("stack", string(p.Stack)))
}

// Caught converts the non-nil result of recover to a Panic. A panic rethrown by a Crew retains its
// original stack. Call Caught from the function that called recover.
func Caught(v any) *Panic {
	if p, ok := v.(*Panic); ok {
		return p
	}
	return &Panic{Value: v, Stack: debug.Stack()}
}

// Contain calls f and returns its error. If f panics, Contain returns a *Panic.
func Contain(f func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = Caught(v)
		}
	}()
	return f()
}

// Repeat calls f until it returns nil or ctx is done. If f returns an error or panics, Repeat calls
// failed and retries with a backoff that grows from 1 s to 30 s. Once ctx is done, errors from f
// are ignored unless f panicked.
func Repeat(ctx context.Context, failed func(error), f func(context.Context) error) {
	backoff := wait.Backoff{Min: repeatMin, Max: repeatMax}
	for ctx.Err() == nil {
		err := Contain(func() error { return f(ctx) })
		if err == nil || ctx.Err() != nil && !isPanic(err) {
			return
		}
		failed(err)
		_ = backoff.Sleep(ctx)
	}
}
