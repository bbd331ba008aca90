package placement

import (
	"context"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode"
)

// Run renews this node's lease until ctx is done. After that, the node keeps its claims until the
// lease expires.
func (p *Placement) Run(ctx context.Context) error {
	renew := aligned.NewTicker(renewEvery)
	defer renew.Stop()
	renewed := make(chan struct{}, 1)
	renewed <- struct{}{} // semaphore: one renewal at a time
	for {
		p.notifyChange()
		select {
		case <-p.expiry(): // detects the end of the lease even while a renewal hangs
		case <-renew.C:
			select {
			case <-renewed:
				go func() { // waited for below, through renewed
					p.renew(ctx)
					renewed <- struct{}{}
				}()
			default:
			}
		case <-ctx.Done():
			<-renewed
			return ctx.Err()
		}
	}
}

// expiry returns a channel that receives when the current lease ends, or nil if it has ended.
func (p *Placement) expiry() <-chan time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if left := time.Until(p.until); left > 0 {
		return time.After(left)
	}
	return nil
}

// renew requests a lease extension from the leader.
func (p *Placement) renew(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, Lease)
	defer cancel()
	p.mu.Lock()
	leaving := p.leaving || time.Now().Before(p.paused)
	p.mu.Unlock()
	sent, slept := time.Now(), timeSuspended()
	answer, err := opRenew.CallLeader(ctx, p.node, renewRequest{Node: p.c.Self, Process: p.c.Process, Leaving: leaving})
	if err != nil {
		p.log.Debug("lease not renewed", "error", err)
		return
	}
	// Apply any revocations locally before the new lease takes effect.
	view, _, err := p.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any, MinIndex: answer.Index})
	if err != nil {
		p.log.Debug("lease not renewed", "error", err)
		return
	}
	view.Close()
	p.mu.Lock()
	p.until, p.slept = sent.Add(Lease), slept
	p.mu.Unlock()
	p.notifyChange()
}

// leased reports whether the lease is valid at now. The monotonic clock stops while the machine is suspended.
// If the wall clock is further, the kernel tells a suspension from a step of that clock.
func (p *Placement) leased(now time.Time) bool {
	p.mu.Lock()
	until, slept := p.until, p.slept
	p.mu.Unlock()
	if now.Before(until) && (now.Round(0).Before(until.Round(0)) || now.Add(timeSuspended()-slept).Before(until)) {
		return true
	}
	return !until.IsZero() && p.alone()
}

// timeSuspended returns how long the machine has been suspended since it started.
func timeSuspended() time.Duration {
	var boot, awake unix.Timespec
	_, _ = unix.ClockGettime(bootClock, &boot), unix.ClockGettime(awakeClock, &awake) // the clocks exist
	return time.Duration(boot.Nano() - awake.Nano())
}

// notifyChange signals Changes if the lease was gained or lost since the last call.
func (p *Placement) notifyChange() {
	leased := p.leased(time.Now())
	p.mu.Lock()
	news := leased != p.signaled
	p.signaled = leased
	p.mu.Unlock()
	if !news {
		return
	}
	if leased {
		p.log.Info("this node acquired a lease and can run child processes")
	} else {
		p.log.Warn("this node lost its lease; stopping its child processes", "after", Lease.String())
	}
	p.allChanged()
}

// Leave marks this node as about to stop, so that the leader assigns it no more claims.
func (p *Placement) Leave() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.leaving = true
}

// Pause is like Leave, but lasts only for the time d. It replaces the time of an earlier call.
func (p *Placement) Pause(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.paused = time.Now().Add(d)
}

// ask sends a placement request to the leader.
func (p *Placement) ask(ctx context.Context, q placeRequest) (record.Claim, error) {
	answer, err := opPlace.CallLeader(ctx, p.node, q)
	return answer.Claim, err
}
