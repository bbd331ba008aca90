package httpclient

import (
	"context"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"
)

// Many servers, such as those of the Python SDK, end an event stream in a separate write after the
// response. A connection can be reused only after that end was read, and the caller must not wait
// for it. The rest of such a stream is therefore drained in the background.

const (
	drainTimeout  = 250 * time.Millisecond
	maxDrainBytes = 16 << 10
	maxDraining   = 256 // streams of one upstream; further connections are closed
)

// A detachable is a response body that can outlive the context of its request.
type detachable interface {
	io.ReadCloser

	// finished reports whether waiting for the rest of the body is pointless, because the body has
	// ended or failed.
	finished() bool

	// detach makes ctx bound the rest of the body, in place of the request's context. It reports
	// false if that context has already ended.
	detach(ctx context.Context) bool
}

// A Drainer reads the remainder of event streams in the background, so that their connections can
// be reused. Such streams give up their connections to calls; see MakeRoom. The zero value is ready
// for use.
type Drainer struct {
	mu      sync.Mutex
	cancels []*context.CancelFunc // oldest first
}

// Drain takes over the body of res, and closes it when the stream has ended, a limit is reached or
// ctx ends. spawn runs a function in a new goroutine, or returns false if it cannot.
func (d *Drainer) Drain(ctx context.Context, res *Response, spawn func(func()) bool) {
	body := res.raw
	if body == nil {
		return
	}
	res.Body = http.NoBody
	if body.finished() {
		body.Close()
		return
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	finish := func() {
		body.Close()
		d.remove(&cancel)
		cancel()
	}
	started := d.add(&cancel) && body.detach(ctx) && spawn(func() {
		defer finish()
		_, _ = io.CopyN(io.Discard, body, maxDrainBytes)
	})
	if !started {
		finish()
	}
}

func (d *Drainer) add(cancel *context.CancelFunc) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.cancels) >= maxDraining {
		return false
	}
	d.cancels = append(d.cancels, cancel)
	return true
}

func (d *Drainer) remove(cancel *context.CancelFunc) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if i := slices.Index(d.cancels, cancel); i >= 0 {
		d.cancels = slices.Delete(d.cancels, i, i+1)
	}
}

// MakeRoom abandons the oldest streams until at most limit remain. It is called before each dial
// with the number of free slots, so that calls and drains together stay within the pool. That number is
// negative while calls use the reserve, or reclaimed calls are ending.
func (d *Drainer) MakeRoom(limit int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	excess := max(len(d.cancels)-max(limit, 0), 0)
	for _, cancel := range d.cancels[:excess] {
		(*cancel)()
	}
	d.cancels = slices.Delete(d.cancels, 0, excess)
}
