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
			r, began := withVersion(Ring{}.WithRoot(NewRoot("first", hungWrapper{})), 0), time.Now()
			if err := r.TryHead(t.Context(), ValueHead(sealed), uncached); err != nil {
				t.Fatal(err)
			}
			if sure(r.Open("ring", nil, sealed)); time.Since(began) != 0 {
				t.Errorf("uncached = %v: the node waited for the hung root", uncached)
			}
		}
	})
}
