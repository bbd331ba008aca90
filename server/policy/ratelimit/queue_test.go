package ratelimit

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

var bob = &exchange.Caller{Principal: record.Principal{Issuer: "corp", Subject: "bob"}, Method: methodJWT}

// paced returns a limit of one call per second.
func paced(name string, wait time.Duration, per ...string) record.Limit {
	return record.Limit{Name: name, Window: 1000, Limit: 1, Burst: 1, Algorithm: record.TokenBucket, Wait: uint64(wait.Milliseconds()), Per: per}
}

// callers makes calls that can wait, and records how each ends.
type callers struct {
	l     *Limits
	began time.Time
	all   sync.WaitGroup
	ends  []*ending
}

type ending struct {
	second int // negative if the call failed
	err    error
}

func callersOf(list ...record.Limit) *callers {
	return &callers{l: limited(list...), began: time.Now()}
}

// start makes n calls, each after the previous call has ended or begun to wait.
func (c *callers) start(ctx context.Context, who *exchange.Caller, n int) {
	for range n {
		made, end := call(who, "tool/crm/search"), new(ending)
		made.Arrived, c.ends = time.Now(), append(c.ends, end)
		c.all.Go(func() {
			_, end.err = c.l.Wait(ctx, made, func() (context.Context, error) { return ctx, nil })
			if end.second = int(time.Since(c.began) / time.Second); end.err != nil {
				end.second = -1 - end.second
			}
		})
		synctest.Wait()
	}
}

// Values of ending.second for calls that failed.
const (
	failsAtOnce   = -1
	failsAfterOne = -2
)

// want checks in which second each call has ended, and that no queue remains.
func (c *callers) want(t *testing.T, seconds ...int) {
	t.Helper()
	c.all.Wait()
	var got []int
	for _, end := range c.ends {
		got = append(got, end.second)
	}
	if !slices.Equal(got, seconds) || len(c.l.m.queues) != 0 {
		t.Errorf("the calls ended in the seconds %v, want %v; %d queues remain", got, seconds, len(c.l.m.queues))
	}
}

func TestCallsWaitInOrderUnlessTheQueueIsTooLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := callersOf(paced("pace", 3500*time.Millisecond))
		c.start(t.Context(), alice, 6)
		waiting, rejected := c.l.metrics.waiting.WithLabelValues("pace"), c.l.metrics.rejected.WithLabelValues("pace")
		if n := testutil.ToFloat64(waiting); n != 3 {
			t.Errorf("the gauge shows %v calls, want 3", n)
		}
		c.want(t, 0, 1, 2, 3, failsAtOnce, failsAtOnce)
		if w, r := testutil.ToFloat64(waiting), testutil.ToFloat64(rejected); w != 0 || r != 2 {
			t.Errorf("the metrics show %v waiting and %v rejected calls, want 0 and 2", w, r)
		}
	})
}

func TestQueueOfAFixedWindowEmptiesAtItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := callersOf(record.Limit{Name: "window", Window: 10_000, Limit: 2, Algorithm: record.FixedWindow, Wait: 25_000})
		c.start(t.Context(), alice, 7)
		c.want(t, 0, 0, 10, 10, 20, 20, failsAtOnce)
	})
}

func TestQueueDelaysNoOtherCounter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared := record.Limit{Name: "all", Window: 60_000, Limit: 5, Algorithm: record.FixedWindow, Wait: 10_000}
		c := callersOf(shared, paced("each", 10*time.Second, record.PerUser))
		c.start(t.Context(), alice, 3)
		c.start(t.Context(), bob, 2)
		c.want(t, 0, 1, 2, 0, 1) // all five fit the shared limit, so waiting has consumed none of it
	})
}

func TestCallWaitsOnlyIfEveryExhaustedLimitAllowsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		strict := record.Limit{Name: "strict", Window: 60_000, Limit: 1, Algorithm: record.FixedWindow, Per: []string{record.PerUser}}
		c := callersOf(paced("pace", 10*time.Second), strict)
		c.start(t.Context(), alice, 1)
		c.start(t.Context(), bob, 2)
		c.start(t.Context(), alice, 1)
		c.want(t, 0, 1, failsAfterOne, failsAtOnce)
		if r := RefusedOf(c.ends[3].err); r == nil || r.Name != "strict" {
			t.Errorf("the last call ended with %v, want a rejection by strict", c.ends[3].err)
		}
	})
}

func TestCanceledCallPassesItsTurnOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := callersOf(paced("pace", 10*time.Second))
		ctx, cancel := context.WithCancel(t.Context())
		c.start(ctx, alice, 3)
		c.start(t.Context(), bob, 1)
		cancel()
		c.want(t, 0, failsAtOnce, failsAtOnce, 1)
	})
}

func TestNoCallOvertakesAQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := callersOf(paced("pace", 10*time.Second))
		first, _ := c.l.Take(t.Context(), call(alice, "tool/crm/search"))
		c.start(t.Context(), alice, 1)
		first.GiveBack()
		if _, err := c.l.Take(t.Context(), call(bob, "tool/crm/search")); RefusedOf(err) == nil || RefusedOf(err).CanWait {
			t.Errorf("a call that cannot wait ended with %v, want a final rejection", err)
		}
		c.want(t, 1)
	})
}

func TestQueueFollowsAChangedLimit(t *testing.T) {
	for want, rules := range map[int]map[string]*rule{
		1:             nil,
		failsAfterOne: {"slow": newRule(record.Limit{Name: "slow", Window: 20_000, Limit: 1, Algorithm: record.FixedWindow})},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := callersOf(record.Limit{Name: "slow", Window: 20_000, Limit: 1, Algorithm: record.FixedWindow, Wait: 50_000})
			c.start(t.Context(), alice, 3)
			c.l.use(rules)
			c.want(t, 0, want, want)
		})
	}
}

func TestQueueIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 2 * maxWaiting
		c := callersOf(record.Limit{Name: "large", Window: 10_000, Limit: limit, Algorithm: record.FixedWindow, Wait: 50_000})
		c.start(t.Context(), alice, limit+maxWaiting+1)
		c.want(t, slices.Concat(make([]int, limit), slices.Repeat([]int{10}, maxWaiting), []int{failsAtOnce})...)
	})
}
