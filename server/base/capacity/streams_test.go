package capacity

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const mib = 1 << 20

// A modelProcess is a runtime whose memory the test sets. Its collections are real.
type modelProcess struct {
	*StreamLimiter
	limit, buffers, objects atomic.Int64 // buffers have no pointers
	holds                   []*Hold
}

const modelStream = 24 << 10

func newModelProcess(limit, total int64) *modelProcess {
	p := &modelProcess{StreamLimiter: NewNode(Resources{Requests: 8192}).NewStreamLimiter(total, 1024)}
	p.limit.Store(limit)
	p.objects.Store(100 * mib)
	p.read = func(metric string) int64 {
		streams, _ := p.Counts()
		switch scanned := p.objects.Load() + streams*modelStream; metric {
		case "/gc/cycles/total:gc-cycles":
			return 1 + readMetric("/gc/cycles/forced:gc-cycles") + streams/100
		case "/gc/gomemlimit:bytes":
			return p.limit.Load()
		case "/gc/heap/live:bytes":
			return scanned + p.buffers.Load()
		case "/gc/scan/total:bytes":
			return scanned
		}
		readMetric(metric) // panics if the runtime has no such metric
		return 0
	}
	return p
}

func (p *modelProcess) open(user string) error {
	h := new(Hold)
	err := p.Admit(h, at(user, ""))
	if err == nil {
		p.holds = append(p.holds, h)
	}
	return err
}

// join opens a session and a stream for each of n users, and returns how many got both.
func (p *modelProcess) join(n int) (admitted int) {
	for i := range n {
		if user := fmt.Sprint("u", i); p.Admit(nil, at(user, "")) == nil && p.open(user) == nil {
			admitted++
		}
	}
	return admitted
}

func TestStreamsStopBeforeTheCollectorThrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newModelProcess(512*mib, 120_000)
		joined := p.join(20_000)
		err := p.Admit(nil, at("new", ""))
		if !errors.Is(err, ErrNearMemoryLimit) || fault.Of(err) != fault.Overloaded || joined < 8000 {
			t.Fatalf("after %d users: %v", joined, err)
		}
		for i := range joined { // connected users resume calls
			if err = p.open(fmt.Sprint("u", i)); err != nil {
				break
			}
		}
		scanned := p.read("/gc/scan/total:bytes")
		if free := p.limit.Load() - scanned; len(p.holds) < joined+joined/32 || free < scanned/2 || !errors.Is(err, ErrNearMemoryLimit) {
			t.Errorf("%d users have %d streams, and %d MiB are free: %v", joined, len(p.holds), free/mib, err)
		}
		for _, h := range p.holds[joined-1000:] {
			h.Release()
		}
		if p.join(1) != 1 {
			t.Error("closed streams made no room")
		}
	})
}

func TestOnlyMemoryLimitsSessions(t *testing.T) {
	p := newModelProcess(math.MaxInt64, 16)
	if got := p.join(100); got != 16 {
		t.Errorf("%d streams are open", got)
	}
	if err := p.open("new"); err == nil || errors.Is(err, ErrNearMemoryLimit) || p.Admit(nil, at("new", "")) != nil || p.advice() != "" {
		t.Errorf("the fixed limit is reported as a lack of memory: %v", err)
	}
}

func TestAUserAtTheMaximumIsNotALackOfMemory(t *testing.T) {
	p := newModelProcess(512*mib, 120_000)
	var err error
	for err == nil {
		err = p.open("ann")
	}
	if fault.Of(err) != fault.Quota || p.Admit(nil, at("ann", "")) != nil || p.advice() != "" {
		t.Errorf("got %v and the advice %q", err, p.advice())
	}
}

func TestAFewUsersCannotTakeAllTheMemoryForStreams(t *testing.T) {
	p := newModelProcess(256*mib, 120_000)
	for i := range 5 {
		for p.open(fmt.Sprint("greedy", i)) == nil {
		}
	}
	if held := len(p.holds); held >= 5*1024 || p.join(10) != 10 {
		t.Errorf("beside %d streams, other users are rejected", held)
	}
}

func TestALargeCacheLeavesRoomForUsers(t *testing.T) {
	p := newModelProcess(1024*mib, 120_000)
	p.objects.Store(20 * mib)
	if p.buffers.Store(850 * mib); p.join(1000) != 1000 {
		t.Error("memory that the collector does not scan was counted as a cost")
	}
}

func TestHungCallsLockNobodyOut(t *testing.T) {
	p := newModelProcess(512*mib, 120_000)
	p.objects.Store(400 * mib)
	fill(p.node.Requests, at("ann", "crm"))
	if got := p.join(2000); got < minStreams/2 || got > minStreams {
		t.Errorf("%d users have joined", got)
	}
}

func TestGarbageCausesNoRejection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newModelProcess(512*mib, 120_000)
		p.buffers.Store(500 * mib)
		before := readMetric("/gc/cycles/forced:gc-cycles")
		if got, forced := p.join(100), readMetric("/gc/cycles/forced:gc-cycles")-before; got != 0 || forced != 1 {
			t.Errorf("%d users have joined a full node, with %d collections", got, forced)
		}
		p.buffers.Store(0)
		if time.Sleep(collectInterval); p.join(1) != 1 {
			t.Error("the memory is free, but the user was rejected")
		}
	})
}

func TestTheAlarmStatesEnoughMemory(t *testing.T) {
	for _, test := range []struct {
		limit int64
		users int
	}{{512 * mib, 20_000}, {128 * mib, 1}} {
		synctest.Test(t, func(t *testing.T) {
			p, a := newModelProcess(test.limit, 120_000), new(alarm)
			go func() { _ = p.node.Run(t.Context(), a) }()
			joined := p.join(test.users)
			want := fmt.Sprintf(`open streams is reached.*: the memory limit of %d MiB is too low \(open streams: %d, rejected users: %d\).*GOMEMLIMIT=(\d+)MiB`,
				test.limit/mib, joined, test.users-joined)
			got := a.after(alarmAfter)
			found := regexp.MustCompile(want).FindStringSubmatch(got)
			if found == nil {
				t.Fatalf("the alarm is %q", got)
			}
			needed, _ := strconv.ParseInt(found[1], 10, 64)
			larger := newModelProcess(needed*mib, 120_000)
			if larger.join(test.users) != test.users || larger.advice() != "" || needed*mib > 3*test.limit {
				t.Errorf("with %d MiB, %d of %d users have joined%s", needed, len(larger.holds), test.users, larger.advice())
			}
			p.limit.Store(needed * mib)
			if p.join(1); a.after(clearAfter+time.Second) != "" {
				t.Errorf("with room: %s", a.after(0))
			}
		})
	}
}

func TestAStreamCanOpenAgainAfterMemoryHasGrown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newModelProcess(512*mib, 120_000)
		p.join(20_000)
		p.objects.Add(100 * mib)
		time.Sleep(collectInterval)
		if p.join(1) != 0 {
			t.Error("a new user has joined a full node")
		}
		for _, h := range p.holds[:100] {
			h.Release()
		}
		for i := range 100 {
			if err := p.open(fmt.Sprint("u", i)); err != nil {
				t.Fatalf("stream %d: %v", i, err)
			}
		}
		if p.open("u0") == nil {
			t.Error("more streams are open than before")
		}
	})
}

func TestIdleConnectionsLockNobodyOut(t *testing.T) {
	p := newModelProcess(512*mib, 120_000)
	p.objects.Store(400 * mib)
	for range 10_000 {
		_ = p.node.ClientConnections.AcquireNow(new(Hold), at("ann", ""), 1) // the limit is far higher
	}
	if got := p.join(2000); got < minStreams/2 || got > minStreams {
		t.Errorf("%d users have joined", got)
	}
}

func TestStreamsAndMessagesDivideOneBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newModelProcess(2048*mib, 120_000)
		go func() { _ = p.node.Run(t.Context(), new(alarm)) }()
		results := func() (holds []*Hold) { // of one user, who takes all that the node allows
			time.Sleep(2 * time.Second)
			for h := new(Hold); p.node.LargeResults.TryAcquire(h, at("heavy", "files"), 8*mib); h = new(Hold) {
				holds = append(holds, h)
			}
			p.buffers.Store(int64(len(holds)) * 8 * mib * resultCopies)
			return holds
		}
		release := func(holds []*Hold) {
			for _, h := range holds {
				h.Release()
			}
			p.buffers.Store(0)
		}
		alone := results()
		release(alone)
		p.join(100_000)
		release(p.holds[:1000])
		beside := results()
		if used := p.read("/gc/heap/live:bytes"); len(beside) == 0 || len(beside) > len(alone)/2 || used > p.limit.Load() {
			t.Errorf("a full node has %d results and uses %d MiB; an empty node has %d", len(beside), used/mib, len(alone))
		}
		if joined := p.join(500); joined != 500 {
			t.Errorf("beside large results, %d users have joined", joined)
		}
		release(beside)
		release(p.holds)
		if again := results(); len(again) != len(alone) {
			t.Errorf("without streams, there are %d results instead of %d", len(again), len(alone))
		} else {
			release(again)
		}
		p.limit.Store(256 * mib)
		if lowered := results(); len(lowered) != len(beside) {
			t.Errorf("under a lower memory limit, there are %d results", len(lowered))
		}
	})
}
