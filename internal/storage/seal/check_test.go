package seal

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestCheckDoesNotMistakeAnOutageForSuccess(t *testing.T) {
	head := ValueHead(sure(Ring{}.WithRoot(NewRoot("kms", new(inverter))).SealForAll("ring", nil, nil)))
	w := new(inverter)
	root := NewRoot("kms", w)
	if err := errors.Join(root.Probe(t.Context()), root.Check(t.Context(), head)); err != nil {
		t.Fatal(err)
	}
	w.err = errors.New("throttled")
	if err := root.Check(t.Context(), head); err == nil || errors.Is(err, ErrOutdated) {
		t.Errorf("during an outage, Check returned %v", err)
	}
	if err := NewRoot("other", w).Check(t.Context(), head); fault.Of(err) != fault.NotFound {
		t.Errorf("for another key, Check returned %v", err)
	}
}

// A hungWrapper responds to no request.
type hungWrapper struct{}

func (w hungWrapper) Wrap(ctx context.Context, b []byte) ([]byte, error) { return w.Unwrap(ctx, b) }

func (hungWrapper) Unwrap(ctx context.Context, _ []byte) ([]byte, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestHungRootDelaysNeitherATrialNorTheOpenAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sealed := sure(withVersion(Ring{}.WithRoot(NewRoot("first", new(inverter))), 0).SealForAll("ring", nil, nil))
		for _, uncached := range []bool{false, true} {
			hung := NewRoot("first", hungWrapper{})
			defer time.Sleep(2 * RootTimeout) // ends the request
			r, began := withVersion(Ring{}.WithRoot(hung), 0), time.Now()
			if err := r.TryHead(t.Context(), ValueHead(sealed), uncached); err != nil {
				t.Fatal(err)
			}
			if sure(r.Open("ring", nil, sealed)); time.Since(began) != 0 {
				t.Errorf("uncached = %v: the node waited for the hung root", uncached)
			}
		}
	})
}

// A stallingWrapper is an inverter whose Unwrap takes the given time, unless it is interrupted.
type stallingWrapper struct {
	inverter
	stall       time.Duration
	interrupted bool
}

func (w *stallingWrapper) Unwrap(ctx context.Context, b []byte) ([]byte, error) {
	select {
	case <-time.After(w.stall):
		return w.inverter.Unwrap(ctx, b)
	case <-ctx.Done():
		w.interrupted = true
		return nil, ctx.Err()
	}
}

func TestRequestFinishesAfterItsCallerReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &stallingWrapper{stall: RootTimeout / 2}
		root := NewRoot("token", w)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if began := time.Now(); root.Probe(ctx) == nil || time.Since(began) != time.Second {
			t.Errorf("the probe passed, or returned after %v", time.Since(began))
		}
		if err := root.Probe(t.Context()); err != nil || w.interrupted {
			t.Errorf("the next probe returned %v, and interrupted = %v", err, w.interrupted)
		}
	})
}

func TestSealingSharesTheFailureOfARunningProbe(t *testing.T) {
	for _, wait := range []time.Duration{time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			hung := NewRoot("kms", hungWrapper{})
			ctx, cancel := context.WithTimeout(t.Context(), wait)
			defer cancel()
			go hung.Probe(ctx)
			synctest.Wait()
			if began, ids := time.Now(), (Ring{}).WithRoot(hung).Answering(); ids != nil || time.Since(began) != RootTimeout {
				t.Errorf("the probe waits for %v: got %v after %v", wait, ids, time.Since(began))
			}
		})
	}
}

func TestHungRootDoesNotDelayFindingAnOutdatedRoot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		head := ValueHead(sure(withVersion(Ring{}.WithRoot(NewRoot("first", new(inverter))), 0).SealForAll("ring", nil, nil)))
		w := new(stallingWrapper)
		hung := NewRoot("first", w)
		defer time.Sleep(2 * RootTimeout) // ends the request
		r := withVersion(Ring{}.WithRoot(hung), 1)
		r.Answering()
		w.stall = time.Hour
		if began, ids := time.Now(), r.Outdated(t.Context(), head); len(ids) != 1 || time.Since(began) != 0 {
			t.Errorf("found %v after %v", ids, time.Since(began))
		}
	})
}
