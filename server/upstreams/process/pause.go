package process

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
)

// pausePoll is the interval at which Pause checks whether a family has stopped.
const pausePoll = time.Millisecond

// Pause stops the child's family with SIGSTOP, and waits until none of its threads runs. The caller must call Resume,
// also after an error.
func (p *Process) Pause(ctx context.Context) error {
	if p.simulated != nil {
		return nil
	}
	for {
		p.signalPause()

		// Only a family that has stopped cannot add a group.
		stopped := true
		for _, pid := range p.followNow().pids {
			stopped = stopped && isStopped(pid)
		}
		if stopped {
			return nil
		}
		if err := wait.Sleep(ctx, pausePoll); err != nil {
			return err
		}
	}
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
