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
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// fill takes all slots of g that one user can get.
func fill(g *callLimiter) (slots []*poolSlot) {
	for s := slotOf("amy"); g.tryAcquire(s); s = slotOf("amy") {
		slots = append(slots, s)
	}
	return slots
}

func slotOf(user string) *poolSlot {
	return new(slotFor(&Caller{Principal: record.Principal{Subject: user}}, nil))
}

func httpLimiter(pool record.Pool, extra *httpclient.ConnLimit) *callLimiter {
	u := NewTest(TestConfig{})
	u.extra = extra
	return u.newLimiter(&record.Upstream{Alias: "up", Transport: record.TransportHTTP, Pool: pool})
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
		g := httpLimiter(c.pool, httpclient.NewConnLimit(c.extra))
		slots := fill(g)
		got := len(slots)
		if hint := fault.As(g.overloadedError(got, 0)).Hint; got != c.want || !strings.Contains(hint, c.hint) {
			t.Errorf("%+v with %d extra connections: %d calls, want %d; hint: %s", c.pool, c.extra, got, c.want, hint)
		}
		for _, s := range slots {
			s.release()
		}
		if g.extra.InUse() != 0 {
			t.Errorf("%+v: %d extra connections were not returned", c.pool, g.extra.InUse())
		}
	}
}

func TestAHangingUpstreamLeavesRoomForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		extra := httpclient.NewConnLimit(5000)
		hanging, other := httpLimiter(record.Pool{}, extra), httpLimiter(record.Pool{}, extra)
		var calls sync.WaitGroup
		slots := fill(hanging)
		for range 8192 {
			calls.Go(func() { _ = hanging.acquire(t.Context(), slotOf("amy")) })
		}
		synctest.Wait()
		if running, waiting := hanging.counts(); running != 5512 || waiting != 4096 {
			t.Errorf("%d calls run and %d wait", running, waiting)
		}
		if n := len(fill(other)); n != DefaultPoolSize+DefaultPoolOverflow {
			t.Errorf("another upstream gets %d slots", n)
		}
		if !hanging.tryAcquire(slotOf("bob")) {
			t.Error("another user gets no slot")
		}
		calls.Wait()
		slots[0].release()
		if n := len(fill(other)); n != 1 {
			t.Errorf("another upstream gets %d more slots after one was returned", n)
		}
	})
}

func TestWaitingCallsAreAdmittedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := httpLimiter(record.Pool{Size: 1}, httpclient.NewConnLimit(1))
		first := fill(g)[0]
		canceled, cancel := context.WithCancel(t.Context())
		var order []int
		var calls sync.WaitGroup
		for i, ctx := range []context.Context{t.Context(), canceled, t.Context(), t.Context()} {
			calls.Go(func() {
				if s := slotOf("amy"); g.acquire(ctx, s) == nil {
					order = append(order, i)
					s.release()
				}
			})
			synctest.Wait()
		}
		cancel()
		first.release()
		calls.Wait()
		if running, waiting := g.counts(); !slices.Equal(order, []int{0, 2, 3}) || running+waiting != 0 {
			t.Errorf("order %v; %d calls run and %d wait", order, running, waiting)
		}
	})
}

func TestTheDefaultPoolGuaranteesPartOfItsIdleConnections(t *testing.T) {
	extra := httpclient.NewConnLimit(400)
	want := httpclient.PoolConfig{Size: DefaultPoolSize + 100, Guaranteed: DefaultPoolSize, Limit: extra, KeepAlive: DefaultKeepAlive}
	if got := httpLimiter(record.Pool{}, extra).httpPool(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
