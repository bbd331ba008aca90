package capacity

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

func at(user, upstream string) Holder { return Holder{User: User{"corp", user}, Upstream: upstream} }

// fill takes all the units that who can get.
func fill(l *Limiter, who Holder) (holds []*Hold) {
	for h := new(Hold); l.AcquireNow(h, who, 1) == nil; h = new(Hold) {
		holds = append(holds, h)
	}
	return holds
}

// work is an Owner with a hold of one unit.
type work struct {
	Hold
	state State
	ended bool
}

func (w *work) State() State { return w.state }

func (w *work) Reclaim(Limit) bool {
	w.ended = true
	return true
}

func start(l *Limiter, who Holder, state State) (*work, error) {
	w := &work{state: state}
	w.Owner = w
	return w, l.AcquireNow(&w.Hold, who, 1)
}

func TestALoneHolderGetsTheCommonPartAndLeavesTheReserve(t *testing.T) {
	l := NewLimiter(Bounds{Common: 512, Reserve: 128})
	if got := len(fill(l, at("amy", "crm"))); got != 512 {
		t.Errorf("a lone holder got %d units", got)
	}
	for _, who := range []Holder{at("bob", "crm"), at("amy", "wiki"), at("bob", "wiki")} {
		if got := len(fill(l, who)); got < 8 || got > 16 {
			t.Errorf("%v got %d units of the reserve", who, got)
		}
	}
}

func TestTwentyHungUpstreamsOrLoopingUsersLeaveRoom(t *testing.T) {
	for name, holder := range map[string]func(heavy, other string) Holder{
		"upstreams": func(heavy, other string) Holder { return at(other, heavy) },
		"users":     at,
	} {
		l := NewLimiter(Within(Requests, 8192, 4096))
		for heavy := range 20 { // one after another, which is the worst order
			for other := range 300 {
				fill(l, holder(fmt.Sprint(heavy), fmt.Sprint(other)))
			}
		}
		if len(fill(l, at("bob", "wiki"))) == 0 {
			t.Errorf("%s: a bystander got nothing", name)
		}
	}
}

func TestWaitersOfSmallHoldersGoFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewLimiter(Bounds{Common: 2, Wait: time.Minute, Waiters: 16})
		held := fill(l, at("amy", ""))
		var order []string
		var waiters sync.WaitGroup
		for _, user := range append(slices.Repeat([]string{"amy"}, 20), "bob", "eve") {
			waiters.Go(func() {
				var h Hold
				if l.Acquire(t.Context(), &h, at(user, ""), 1) == nil {
					order = append(order, user)
					h.Release()
				}
			})
			synctest.Wait()
		}
		held[0].Release()
		waiters.Wait()
		if want := append([]string{"bob", "eve"}, slices.Repeat([]string{"amy"}, 16)...); !slices.Equal(order, want) {
			t.Errorf("order = %v", order)
		}
	})
}

func TestReclaimTakesIdleWorkAndThenTheOldestCallOfTheLargestHolder(t *testing.T) {
	l := NewLimiter(Bounds{Common: 20})
	small, _ := start(l, at("bob", "crm"), Abandoned)
	connected, _ := start(l, at("amy", "crm"), InUse)
	oldest, _ := start(l, at("amy", "crm"), Abandoned)
	newer, _ := start(l, at("amy", "crm"), Abandoned)
	idle, _ := start(l, at("bob", "crm"), Idle)
	for range 15 {
		_, _ = start(l, at("amy", "crm"), InUse)
	}
	order := []*work{idle, oldest, newer}
	for i, want := range order {
		if want.ended {
			t.Fatalf("work %d was reclaimed early", i)
		}
		if _, err := start(l, at("amy", "crm"), InUse); err != nil || !want.ended {
			t.Fatalf("work %d was not reclaimed: %v", i, err)
		}
	}
	_, err := start(l, at("amy", "crm"), InUse)
	if f := fault.As(err); f == nil || f.RetryAfter == 0 || f.Hint != RetryHint || small.ended || connected.ended {
		t.Errorf("error = %v; reclaimed from a small holder: %v, from a client: %v", err, small.ended, connected.ended)
	}
}

func TestAQueueThatMovesReclaimsNothing(t *testing.T) {
	for delay, want := range map[time.Duration]bool{reclaimAfter / 2: false, 2 * reclaimAfter: true} {
		synctest.Test(t, func(t *testing.T) {
			l := NewLimiter(Bounds{Common: 2, Wait: BriefWait})
			abandoned, _ := start(l, at("amy", ""), Abandoned)
			short, _ := start(l, at("bob", ""), InUse)
			defer time.AfterFunc(delay, short.Release).Stop()
			if err := l.Acquire(t.Context(), new(Hold), at("eve", ""), 1); err != nil || abandoned.ended != want {
				t.Errorf("with a free slot after %v: error = %v, reclaimed = %v", delay, err, abandoned.ended)
			}
		})
	}
}

func TestRandomUseStaysWithinTheBoundsAndReturnsEverything(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			c := Bounds{Common: 40, Reserve: 16, PerUser: 20, Wait: BriefWait}
			l := NewLimiter(c)
			var workers sync.WaitGroup
			for worker := range uint64(40) {
				workers.Go(func() {
					r := rand.New(rand.NewPCG(seed, worker))
					for range 20 {
						w, user := &work{state: State(r.IntN(4))}, fmt.Sprint(r.IntN(4))
						w.Owner = w
						for range 2 { // the second acquisition changes the hold
							ctx, cancel := context.WithTimeout(t.Context(), time.Duration(r.IntN(3000))*time.Millisecond)
							_ = l.Acquire(ctx, &w.Hold, at(user, fmt.Sprint(r.IntN(100))), 1+r.Int64N(4))
							l.mu.Lock()
							if held := l.accounts.of(at(user, "")).user.held; l.used[common] > c.Common || l.used[reserve] > c.Reserve || held > c.PerUser {
								t.Errorf("seed %d: parts %v, user %d", seed, l.used, held)
							}
							l.mu.Unlock()
							<-ctx.Done()
							cancel()
						}
						w.Release()
					}
				})
			}
			workers.Wait()
			l.accounts.sweepAt = 0
			l.accounts.of(Holder{})
			if used, waiting := l.Counts(); used != 0 || waiting != 0 || len(l.accounts.byHolder) != 1 || len(l.accounts.totals) != 0 {
				t.Errorf("seed %d: %d units, %d waiters and these totals remain: %v", seed, used, waiting, l.accounts.totals)
			}
		})
	}
}

func TestReadersOfUnknownLengthDoNotBlockEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := NewNode(Resources{})
		var readers sync.WaitGroup
		for i := range 200 {
			readers.Go(func() {
				r := n.NewReservation(at(fmt.Sprint(i%7), "files"), nil)
				defer r.Release()
				for size := int64(Small); size <= large; size *= 2 {
					if time.Sleep(time.Millisecond); !r.Covers(size) && r.Grow(t.Context(), size, -1) != nil {
						t.Errorf("no memory at %d bytes", size)
					}
				}
			})
		}
		timeout := time.AfterFunc(time.Minute, func() { panic("the readers wait for each other") })
		readers.Wait()
		timeout.Stop()
	})
}

func TestTheResultsOfABatchLeaveMemoryToReadTheRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), BriefWait)
		defer cancel()
		u := NewNode(Resources{}).NewUsage(ctx, at("amy", ""), nil)
		u.Batch = true
		for i := range 100 {
			r := u.NewReservation("files")
			if err := r.Grow(ctx, medium, -1); err != nil {
				t.Fatalf("result %d: %v", i, err)
			}
			u.AdoptResult(r, medium)
		}
	})
}
