package upstream

import (
	"context"
	"errors"
	"sync"

	"github.com/mcpraft/mcpraft/server/mcp"
)

const (
	inboxSize  = 4096       // messages that wait for one call or listener: more than one read brings
	inboxBytes = MaxMessage // of them together, and of the one that is being handed on
)

// An inbox is what waits for one call or listener: others than the answer, of which
// what does not fit is dropped, and the answer. The channel puts, one goroutine takes.
type inbox struct {
	level   int           // severity of the log messages that are wanted; 0: none
	listens bool          // to a subscription
	ask     askFunc       // the client of a listener; nil: it answers nothing
	filled  chan struct{} // holds one: something was put

	// The channel's mu guards these.
	answered     bool
	ticks        int // until it is woken; see hurry
	older, newer *inbox

	mu       sync.Mutex
	messages []*mcp.Message
	held     int // bytes
	answer   *mcp.Message
}

func newInbox() *inbox { return &inbox{filled: make(chan struct{}, 1)} }

// put reports whether there was room for m. For one message there always is.
func (in *inbox) put(m *mcp.Message) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	size := len(m.Bytes())
	if len(in.messages) >= inboxSize || in.held > 0 && in.held+size > inboxBytes {
		return false
	}
	in.messages, in.held = append(in.messages, m), in.held+size
	in.wake()
	return true
}

// end gives the last message that an inbox waits for. A second one is dropped.
func (in *inbox) end(m *mcp.Message) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.answer == nil {
		in.answer = m
		in.wake()
	}
}

func (in *inbox) wake() {
	select {
	case in.filled <- struct{}{}:
	default:
	}
}

// hand gives take the messages that wait, and returns the answer if it is behind them.
func (in *inbox) hand(take func(*mcp.Message)) *mcp.Message {
	in.mu.Lock()
	messages, answer := in.messages, in.answer
	in.messages = nil
	in.mu.Unlock()
	for i, m := range messages {
		take(m)
		messages[i] = nil
		in.mu.Lock()
		in.held -= len(m.Bytes())
		in.mu.Unlock()
	}
	return answer
}

// result is the answer if that is a result, and nothing has come before it. Anything else stays for await.
func (in *inbox) result() *mcp.Message {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.answer == nil || in.answer.Kind() != mcp.KindResult || len(in.messages) > 0 {
		in.wake()
		return nil
	}
	return in.answer
}

// await hands on what comes into in until the answer, which it gives: also if the
// stream has ended behind it.
func (ch *channel) await(ctx context.Context, in *inbox, take func(*mcp.Message)) (*mcp.Message, error) {
	for {
		var err error
		select {
		case <-in.filled:
		case <-ch.done:
			err = errors.Join(errChannelBroken, ch.cause)
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		if answer := in.hand(take); answer != nil {
			return answer, nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// inboxes are those of the calls of a channel, in the order in which they began. Adding and
// removing one costs the same however many there are.
type inboxes struct{ oldest, newest *inbox }

func (l *inboxes) add(in *inbox) {
	if in.older = l.newest; in.older == nil {
		l.oldest = in
	} else {
		in.older.newer = in
	}
	l.newest = in
}

func (l *inboxes) remove(in *inbox) {
	if in.older == nil {
		l.oldest = in.newer
	} else {
		in.older.newer = in.newer
	}
	if in.newer == nil {
		l.newest = in.older
	} else {
		in.newer.older = in.older
	}
	in.older, in.newer = nil, nil
}
