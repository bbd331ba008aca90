package configgate

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

type counter struct {
	begun, applied atomic.Uint64
	rose           chan struct{}
}

func (c *counter) Switches() uint64 { return c.begun.Load() }

func (c *counter) AppliedSwitches() (uint64, <-chan struct{}) { return c.applied.Load(), c.rose }

func (c *counter) apply() {
	c.applied.Store(c.begun.Load())
	c.rose <- struct{}{}
}

func TestGateOpensOnlyAfterTheLatestSwitchIsLoaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, results := &counter{rose: make(chan struct{}, 1)}, make(chan error)
		c.begun.Store(1)
		c.applied.Store(1)
		g := New(c, func(context.Context) error { return <-results })
		go func() { _ = g.Run(t.Context()) }()
		closed := func(when string) {
			t.Helper()
			if _, err := g.Enter(t.Context()); !errors.Is(err, ErrSwitched) {
				t.Fatalf("Enter %s: %v", when, err)
			}
		}
		closed("before the first load")
		results <- nil
		first, err := g.Enter(t.Context())
		if err != nil || first.Check() != nil {
			t.Fatalf("Enter after the first load: %v, %v", err, first.Check())
		}

		c.begun.Add(1)
		closed("during a switch")
		c.apply()
		results <- errors.New("cannot read")
		closed("after a failed load")
		c.begun.Add(1)
		results <- nil
		closed("after a load that began before the latest switch")
		c.apply()
		go func() { results <- nil }()
		if _, err := g.Enter(t.Context()); err != nil || first.Check() == nil {
			t.Fatalf("Enter after the load: %v; the old ticket: %v", err, first.Check())
		}
	})
}

func TestEnterAndCheckDoNotAllocate(t *testing.T) {
	g, ctx := new(Gate), t.Context()
	g.publish(&load{source: new(counter)})
	if n := testing.AllocsPerRun(100, func() {
		if ticket, err := g.Enter(ctx); err != nil || ticket.Check() != nil {
			t.Fatal("the gate is closed")
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
