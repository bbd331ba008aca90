package process

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	pausePoll    = time.Millisecond // between checks of whether a family has stopped
	pauseAttempt = 50               // checks before a family that has not stopped runs again
)

// Pause stops the child's family with SIGSTOP, and waits until none of its threads runs. The caller must call Resume,
// also after an error.
func (p *Process) Pause(ctx context.Context) error {
	if p.simulated != nil {
		return nil
	}
	for check := 1; ; check++ {
		p.signalPause()
		if p.familyHasStopped() {
			return nil
		}
		if check%pauseAttempt == 0 {
			// A parent in vfork cannot stop until its child has called exec, which a stopped child never does.
			p.Resume()
		}
		if err := wait.Sleep(ctx, pausePoll); err != nil {
			return err
		}
	}
}

// familyHasStopped also finds the family's new groups. Only a family that has stopped cannot add a group.
func (p *Process) familyHasStopped() bool {
	for _, pid := range p.followNow().pids {
		if !isStopped(pid) {
			return false
		}
	}
	return true
}

func (p *Process) signalPause() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.why.Load() == nil { // a child that is stopping must be able to save its files
		p.paused = true
		p.signalFamily(syscall.SIGSTOP)
	}
}

// Resume ends a pause, if there is one.
func (p *Process) Resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.paused {
		p.paused = false
		p.resumed = time.Now()
		p.signalFamily(syscall.SIGCONT)
	}
}

// PausedSince reports whether the child has been paused at any time after t.
func (p *Process) PausedSince(t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.paused || p.resumed.After(t)
}

// writeInput writes data to the child's stdin. It fails if the child has left its input unread for StallLimit without a
// pause.
func (p *Process) writeInput(data []byte) (written int, err error) {
	for {
		began := time.Now()
		_ = p.in.SetWriteDeadline(began.Add(StallLimit))
		n, err := p.in.Write(data[written:])
		written += n
		if !errors.Is(err, os.ErrDeadlineExceeded) || !p.PausedSince(began) {
			return written, err
		}
	}
}
