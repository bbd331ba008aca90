package upstream

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/upstream/internal/httpclient"
)

// fill takes all free slots of g and returns their number.
func fill(g *callLimiter) (n int) {
	for g.tryAcquire() {
		n++
	}
	return n
}

func TestPoolSettingsAndTheNodeLimitConcurrentCalls(t *testing.T) {
	for _, c := range []struct {
		pool        record.Pool
		extra, want int
		hint        string
	}{
		{record.Pool{}, 8192, 6144, "--pool-size 12288"},
		{record.Pool{Timeout: 1}, 8192, 6144, "--pool-size"},
		{record.Pool{}, 5000, 5512, "ulimit -n"},
		{record.Pool{}, 1, 513, "ulimit -n"},
		{record.Pool{Size: 8}, 8192, 8, "--pool-size 16"},
		{record.Pool{MaxOverflow: 8}, 8192, 264, "--pool-size 528"},
		{record.Pool{Size: 1024, MaxOverflow: 1024}, 1, 2048, "--pool-size 4096"},
		{record.Pool{Size: 10000}, 100, 2148, "ulimit -n"},
		{record.Pool{Size: 10000}, 50000, 10000, "--pool-size 16384"},
		{record.Pool{Size: record.MaxPool}, 50000, record.MaxPool, "add nodes"},
	} {
		g := newHTTPCallLimiter(c.pool, httpclient.NewConnLimit(c.extra))
		got := fill(g)
		if hint := fault.As(g.overloadedError("up", got, 0)).Hint; got != c.want || !strings.Contains(hint, c.hint) {
			t.Errorf("%+v with %d extra connections: %d calls, want %d; hint: %s", c.pool, c.extra, got, c.want, hint)
		}
		for range got {
			g.release()
		}
		if g.extra.InUse() != 0 {
			t.Errorf("%+v: %d extra connections were not returned", c.pool, g.extra.InUse())
		}
	}
}

func TestAHangingUpstreamLeavesRoomForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		extra := httpclient.NewConnLimit(5000)
		hanging, other := newHTTPCallLimiter(record.Pool{}, extra), newHTTPCallLimiter(record.Pool{}, extra)
		var calls sync.WaitGroup
		for range 8192 {
			calls.Go(func() { _ = hanging.acquire(t.Context(), "hanging") })
		}
		synctest.Wait()
		if running, waiting := hanging.counts(); running != 5512 || running+waiting != maxDefaultCalls {
			t.Errorf("%d calls run and %d wait", running, waiting)
		}
		if n := fill(other); n != DefaultPoolSize+DefaultPoolOverflow {
			t.Errorf("another upstream gets %d slots", n)
		}
		calls.Wait()
		hanging.release()
		if n := fill(other); n != 1 {
			t.Errorf("another upstream gets %d more slots after one was returned", n)
		}
	})
}

func TestWaitingCallsAreAdmittedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newHTTPCallLimiter(record.Pool{Size: 1}, httpclient.NewConnLimit(1))
		fill(g)
		canceled, cancel := context.WithCancel(t.Context())
		var order []int
		var calls sync.WaitGroup
		for i, ctx := range []context.Context{t.Context(), canceled, t.Context(), t.Context()} {
			calls.Go(func() {
				if g.acquire(ctx, "up") == nil {
					order = append(order, i)
					g.release()
				}
			})
			synctest.Wait()
		}
		cancel()
		g.release()
		calls.Wait()
		if running, waiting := g.counts(); !slices.Equal(order, []int{0, 2, 3}) || running+waiting != 0 {
			t.Errorf("order %v; %d calls run and %d wait", order, running, waiting)
		}
	})
}

func TestTheDefaultPoolGuaranteesPartOfItsIdleConnections(t *testing.T) {
	extra := httpclient.NewConnLimit(400)
	want := httpclient.PoolConfig{Size: DefaultPoolSize + 100, Guaranteed: DefaultPoolSize, Limit: extra, KeepAlive: DefaultKeepAlive}
	if got := newHTTPCallLimiter(record.Pool{}, extra).httpPool(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
