package clustertest

import (
	"bytes"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// A Process is a running node or another program. It is killed when the test ends.
type Process struct {
	Name   string
	Output *Output // standard output and standard error

	t      *testing.T
	pid    int // 0 in virtual time
	signal func(syscall.Signal) error
	done   chan struct{}
	code   int // set before done is closed

	paused, stopping atomic.Bool
	examined         atomic.Bool // the test has read the exit code
}

// NewProcess returns a Process for a Runtime. The runtime must call Started, and later Exit.
func NewProcess(t *testing.T, name string) *Process {
	return &Process{Name: name, Output: new(Output), t: t, done: make(chan struct{})}
}

// Started records how to reach the process.
func (p *Process) Started(pid int, signal func(syscall.Signal) error) {
	p.pid, p.signal = pid, signal
	p.t.Cleanup(func() {
		p.Kill()
		if pid != 0 { // in virtual time, a crash ends the test, and tests inject the other panics
			if report := crashReport(p.Output.String()); report != "" {
				Violation(p.t, "%s reported a crash:\n%s", p.Name, report)
			}
		}
		if p.t.Failed() {
			p.t.Logf("output of %s (pid %d):\n%s", p.Name, p.pid, LastLines(p.Output.String(), 60))
		}
	})
}

// Exit records the exit code of the process. It must be called only once.
func (p *Process) Exit(code int) {
	p.code = code
	close(p.done)
}

// Done returns a channel that is closed when the process has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// Exited reports whether the process has exited.
func (p *Process) Exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// PID returns the process ID. It fails the test in virtual time.
func (p *Process) PID() int {
	if p.pid == 0 {
		p.t.Helper()
		p.t.Fatal("a node in virtual time has no process ID: move the test to test/e2e")
	}
	return p.pid
}

// Signal sends a signal. The waits of a Cluster ignore a node that a signal has paused or is stopping.
func (p *Process) Signal(s syscall.Signal) {
	p.t.Helper()
	switch s {
	case syscall.SIGSTOP, syscall.SIGCONT:
		p.paused.Store(s == syscall.SIGSTOP)
	case syscall.SIGTERM:
		p.stopping.Store(true)
	}
	if err := p.signal(s); err != nil {
		p.t.Fatalf("cannot signal %s: %v", p.Name, err)
	}
}

// Kill sends SIGKILL and waits until the process has exited.
func (p *Process) Kill() {
	if !p.Exited() {
		_ = p.signal(syscall.SIGKILL) // it may have just exited
		<-p.done
	}
}

// Stop sends SIGTERM and waits until the process has exited.
func (p *Process) Stop() {
	p.t.Helper()
	if !p.Exited() {
		p.stopping.Store(true)
		_ = p.signal(syscall.SIGTERM) // it may have just exited
		p.awaitExit()
	}
}

// Wait waits until the process has exited, and returns its exit code.
func (p *Process) Wait() int {
	p.t.Helper()
	p.awaitExit()
	p.examined.Store(true)
	return p.code
}

func (p *Process) awaitExit() {
	p.t.Helper()
	select {
	case <-p.done:
	case <-time.After(Timeout):
		p.t.Fatalf("%s does not exit", p.Name)
	}
}

// Says waits until the output of the process contains all of words.
func (p *Process) Says(words ...string) {
	p.t.Helper()
	Eventually(p.t, p.Name+" says "+strings.Join(words, ", "), func() bool { return ContainsAll(p.Output.String(), words...) })
}

// An Output stores everything that is written to it. It is safe for concurrent use.
type Output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// LastLines returns the last n lines of text.
func LastLines(text string, n int) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

// ContainsAll reports whether text contains all of words.
func ContainsAll(text string, words ...string) bool {
	for _, word := range words {
		if !strings.Contains(text, word) {
			return false
		}
	}
	return true
}
