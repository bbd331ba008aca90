package auditsink

import (
	"context"
	"errors"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const (
	maxLoggedIDs = 20 // rejected event IDs that are logged per batch
	regrowAfter  = 64 // accepted batches after which a reduced batch size doubles
)

// A badDataError reports that a receiver rejected a whole batch, possibly because of one event.
type badDataError struct{ error }

func (e badDataError) Unwrap() error { return e.error }

func isBadData(err error) bool {
	_, ok := errors.AsType[badDataError](err)
	return ok
}

// rejections counts the events that a receiver rejected permanently.
type rejections struct {
	count  uint64
	reason string // for the latest rejection
}

func (r *rejections) add(more rejections) {
	if more.count > 0 {
		r.count, r.reason = r.count+more.count, more.reason
	}
}

// deliver sends b. If it returns no error, the receiver has every event of b that it did not
// reject.
func (w *worker) deliver(ctx context.Context, b *Batch) (rejected rejections, err error) {
	var ids []string
	rejected, err = w.send(ctx, b)
	switch {
	case isBadData(err):
		rejected, ids, err = w.isolate(ctx, b, err)
	case err == nil:
		if w.accepted++; w.accepted%regrowAfter == 0 {
			w.bytes = min(2*w.bytes, w.manner.Bytes)
		}
	case fault.Of(err) == fault.TooLarge:
		w.shrink()
	}
	if err == nil && rejected.count > 0 {
		w.s.c.Logger.Error("an audit sink rejected events, which will not be sent again",
			"sink", w.Name, "batch", b.Name, "events", rejected.count, "ids", ids[:min(len(ids), maxLoggedIDs)], "err", rejected.reason)
		w.s.metrics.rejected.WithLabelValues(w.Name).Add(float64(rejected.count))
		w.s.metrics.lost.WithLabelValues(w.Name).Add(float64(rejected.count))
	}
	return rejected, err
}

func (w *worker) shrink() { w.bytes, w.accepted = max(w.bytes/2, 1), 0 }

// isolate halves a batch that failed with cause until it has found the events at fault.
//
// A receiver can also respond this way to everything, for example to a wrong tenant. An event therefore
// counts as rejected only if the receiver accepted other requests both before and after it. The probe for
// this is the current heads, which no receiver can reject as too old.
func (w *worker) isolate(ctx context.Context, b *Batch, cause error) (rejected rejections, ids []string, err error) {
	probe := func() error {
		heads, err := w.heads()
		if err != nil || heads == nil {
			return cause
		}
		if r, err := w.send(ctx, heads); err != nil || r.count > 0 {
			return fault.New(fault.Unavailable, "%v", cause).WithHint("it also fails for a new event, so no event is skipped; check url and header_file")
		}
		return nil
	}
	if err := probe(); err != nil {
		return rejections{}, nil, err
	}
	// A single event gets a second attempt, because no accepted request preceded the first.
	parts, confirmed := slices.Collect(slices.Chunk(b.Lines, (len(b.Lines)+1)/2)), true
	for len(parts) > 0 {
		lines := parts[0]
		parts = parts[1:]
		r, err := w.send(ctx, &Batch{Name: b.Name, Lines: lines})
		switch {
		case err == nil:
			rejected.add(r)
			confirmed = true
		case !isBadData(err):
			w.shrink() // a smaller batch needs fewer requests, so it eventually fits a rate limit
			return rejections{}, nil, err
		case len(lines) > 1:
			parts = slices.Insert(parts, 0, lines[:len(lines)/2], lines[len(lines)/2:])
		default:
			rejected.add(rejections{1, shortError(err)})
			ids, confirmed, cause = append(ids, lines[0].Row.ID), false, err
		}
	}
	if !confirmed {
		if err := probe(); err != nil {
			return rejections{}, nil, err
		}
	}
	if len(ids) == 0 { // no event was at fault, so the size was
		w.shrink()
	}
	return rejected, ids, nil
}
