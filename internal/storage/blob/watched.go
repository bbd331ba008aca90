package blob

import (
	"context"
	"io"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Watched is a Store that records whether a read has failed. A decoder can report a broken connection as a truncated
// object, and a damaged header as a missing key, so its error does not distinguish an outage from damage.
type Watched struct {
	Store
	failure atomic.Pointer[error]
}

// Failure returns the first error of Get or of its readers. An absent object is no failure.
func (w *Watched) Failure() error {
	if err := w.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Get implements Store.
func (w *Watched) Get(ctx context.Context, name string, r Range) (io.ReadCloser, error) {
	body, err := w.Store.Get(ctx, name, r)
	if fault.Of(err) == fault.NotFound {
		return nil, err
	}
	if err != nil {
		w.record(err)
		return nil, err
	}
	return watchedBody{body, w}, nil
}

func (w *Watched) record(err error) { w.failure.CompareAndSwap(nil, &err) }

type watchedBody struct {
	io.ReadCloser
	store *Watched
}

func (b watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && err != io.EOF {
		b.store.record(err)
	}
	return n, err
}
