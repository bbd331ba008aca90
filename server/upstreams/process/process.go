package process

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/time/rate"

	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
	"github.com/mcpraft/mcpraft/server/upstreams/process/egress"
)

const (
	// StallLimit is how long a child may leave its input unread before it is
	// killed.
	StallLimit = 10 * time.Second

	// MaxProcesses is the maximum number of processes for a child and its descendants. On Linux,
	// they are killed if they exceed it. Browsers start dozens of processes.
	MaxProcesses = 512

	eofGrace   = 2 * time.Second // between closing stdin and SIGTERM, as in the SDKs' clients
	termGrace  = 2 * time.Second // between SIGTERM and SIGKILL
	drainLimit = time.Second     // time allowed to read remaining output after exit

	evictionWait = 2 * time.Second // for a killed child to exit and return its resources
)

// ErrEnded indicates that the child has exited.
var ErrEnded = errors.New("the process has exited")

// A Trouble is a kind of child misbehavior that should be reported to the operator.
type Trouble string

// Trouble values. They are suitable as metric labels.
const (
	StderrFlood    Trouble = "stderr_flood"    // stderr was throttled; reported once
	OverMemory     Trouble = "memory_limit"    // killed for exceeding its memory limit, or the node's
	OverProcesses  Trouble = "process_limit"   // killed for exceeding MaxProcesses
	OverTasks      Trouble = "task_limit"      // killed because the node was short of processes and threads
	OverDisk       Trouble = "disk_space"      // killed because its files were filling the disk
	SIGTERMIgnored Trouble = "sigterm_ignored" // killed because it did not exit after SIGTERM
	InputUnread    Trouble = "input_unread"    // killed because it did not read its input
)

// A Process is a child process. It is safe for concurrent use, but only one goroutine may call
// Read.
type Process struct {
	runner *Runner
	cmd    *exec.Cmd
	log    *Log
	limit  int64    // resident memory limit in bytes; 0 means no limit
	charge charge   // guarded by runner.mu
	dirs   []string // its private directories
	mark   string   // see familyVariable; "" if daemons can outlive the child

	env      []string // before the sandbox changes it; ends with the variables from envFiles
	envFiles []string

	plan   confine.Plan               // of its sandbox
	advise func(output string) string // nil for a simulated child
	proxy  *egress.Proxy              // nil unless its sandbox has a proxy

	volumesChanged func() bool // see SandboxOutdated
	exposesSecret  func() bool
	eviction       atomic.Pointer[Eviction]

	in, out pipeEnd // the parent's ends of the pipes
	errs    *os.File

	simulated *simulatedChild // replaces cmd if the command has a Simulator

	turn     chan struct{} // write lock: a writer takes the single token
	resident atomic.Int64
	activity atomic.Uint64
	output   atomic.Int64           // bytes read from stdout and stderr
	why      atomic.Pointer[string] // reason this process stopped or killed the child

	onTrouble func(Trouble)

	mu               sync.Mutex     // guards the next four fields
	over             bool           // the child has exited and its PID may be reused
	paused           bool           // see Pause
	resumed          time.Time      // at the end of the last pause
	descendantGroups map[int]uint64 // groups created by descendants, with their leaders' start times
	usage            usage          // of the family at the last measurement
	sampled          bool           // usage comes from a table of the whole machine

	begun chan error    // result of starting the child
	done  chan struct{} // closed after the child and its group have exited
	err   error         // exit status; set before done is closed
}

// A pipeEnd is a file, or the connection to a simulated child.
type pipeEnd interface {
	io.ReadWriteCloser
	SetReadDeadline(time.Time) error
	SetWriteDeadline(time.Time) error
}

// PID returns the process ID, which is also the process group ID.
func (p *Process) PID() int {
	if p.simulated != nil {
		return p.simulated.pid
	}
	return p.cmd.Process.Pid
}

// Resident returns the resident memory in bytes of the child and its descendants at the last
// measurement, or 0 before the first.
func (p *Process) Resident() int64 { return p.resident.Load() }

// Done returns a channel that is closed when the process and its group have exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// Err returns an error that describes how the process exited. It is valid after Done is closed.
func (p *Process) Err() error { return p.err }

// Succeeded reports whether the process exited with status 0. It is valid after Done is closed.
func (p *Process) Succeeded() bool { return p.simulated == nil && p.cmd.ProcessState.Success() }

// Exited reports whether the process ended by itself, and not by a signal. It is valid after Done is closed.
func (p *Process) Exited() bool { return p.simulated == nil && p.cmd.ProcessState.Exited() }

// CloseInput makes the child read the end of its stdin.
func (p *Process) CloseInput() { _ = p.in.Close() }

// Read reads the child's stdout. It returns io.EOF after the child has exited.
func (p *Process) Read(b []byte) (int, error) {
	n, err := p.out.Read(b)
	p.output.Add(int64(n))
	if err != nil && !errors.Is(err, io.EOF) {
		err = io.EOF // treat a locally closed pipe as EOF too
	}
	return n, err
}

// Send writes one line to the child's stdin. ctx limits only the wait for other writers. Once Send
// starts writing, it completes the line or kills the child, because a partial line would corrupt
// the next. Send returns ErrEnded if the child exited before anything was written; see also
// NotSent.
func (p *Process) Send(ctx context.Context, line []byte) error {
	return p.SendIf(ctx, line, func() error { return nil })
}

// SendIf is like Send, but calls check after waiting for earlier lines. If check fails, SendIf writes nothing
// and returns its error.
func (p *Process) SendIf(ctx context.Context, line []byte, check func() error) error {
	select {
	case <-p.turn:
	case <-p.done:
		return ErrEnded
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", errNotBegun, context.Cause(ctx))
	}
	defer func() { p.turn <- struct{}{} }()
	if err := check(); err != nil {
		return err
	}
	framed := append(append(make([]byte, 0, len(line)+1), line...), '\n')
	for begun := false; len(framed) > 0; begun = true {
		n, err := p.writeInput(framed[:min(len(framed), lineBuffer)])
		if n == 0 && err != nil && !begun && !errors.Is(err, os.ErrDeadlineExceeded) {
			return ErrEnded
		}
		if err != nil {
			p.onTrouble(InputUnread)
			p.Kill(fmt.Sprintf("it has not read its input for %v", StallLimit))
			return fmt.Errorf("cannot write to the process: %w", err)
		}
		framed = framed[n:]
	}
	return nil
}

// HasRead reports whether the child has read all input sent to it. It returns true if the system
// cannot determine this.
func (p *Process) HasRead() bool { return p.unreadInput() <= 0 }

// unreadInput returns the number of bytes that the child has yet to read, or -1 if that is unknown.
func (p *Process) unreadInput() int {
	left := -1
	if file, ok := p.in.(*os.File); ok {
		if raw, err := file.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { left = unread(int(fd)) }) // fails if the input is closed
		}
	}
	return left
}

var errNotBegun = errors.New("nothing was written")

// NotSent reports whether an error from Send guarantees that the child did not receive the line.
func NotSent(err error) bool { return errors.Is(err, ErrEnded) || errors.Is(err, errNotBegun) }

// Stop stops the child gracefully. It closes stdin, then sends SIGTERM to the group, and finally
// SIGKILL. It returns when the group has exited.
func (p *Process) Stop() {
	p.because("stopped")
	if p.simulated == nil {
		p.Resume()
		p.followNow()
	}
	_ = p.in.Close()
	if p.within(eofGrace) {
		return
	}
	p.signal(syscall.SIGTERM)
	if p.within(termGrace) {
		return
	}
	p.onTrouble(SIGTERMIgnored)
	p.Kill("it ignored SIGTERM")
	<-p.done
}

// Kill sends SIGKILL to the family and returns without waiting.
func (p *Process) Kill(why string) {
	p.because(why)
	if p.simulated != nil {
		p.simulated.exit()
		return
	}
	p.followNow()
	p.killFamily()
}

func (p *Process) because(why string) { p.why.CompareAndSwap(nil, &why) }

func (p *Process) within(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-p.done:
		return true
	case <-t.C:
		return false
	}
}

// live starts the child and waits for it to exit.
func (p *Process) live(c *Command, theirs []*os.File) {
	closeSandbox, err := p.start(c)
	for _, f := range theirs {
		f.Close()
	}
	if err != nil {
		p.closePipes()
		p.runner.ended(p)
		p.begun <- err
		return
	}
	p.runner.started(p)
	p.begun <- nil
	var readers sync.WaitGroup
	readers.Go(p.readErrors)
	await(p.cmd, p.last) // the exit status is in ProcessState
	deadline := time.Now().Add(drainLimit)
	_ = p.out.SetReadDeadline(deadline) // a process that left the group may still hold the write end
	_ = p.errs.SetReadDeadline(deadline)
	readers.Wait()
	closeSandbox()
	p.err = p.ending()
	p.log.Say("mcpraft: " + p.err.Error())
	p.runner.ended(p)
	_ = p.in.Close()
	close(p.done)
}

// How describes how the process exited, including its last relevant output. The text is safe to
// show to unauthenticated clients. It is valid after Done is closed.
func (p *Process) How() string {
	how := p.exitStatus()
	if why := p.why.Load(); why != nil {
		return how + ": " + *why
	}
	if reason := p.log.Reason(); reason != "" {
		return how + ": " + reason + p.sandboxNote(reason)
	}
	return how + ", with no output"
}

func (p *Process) exitStatus() string {
	if p.simulated != nil {
		return "connection closed"
	}
	return p.cmd.ProcessState.String()
}

func (p *Process) ending() error {
	how := p.exitStatus()
	if why := p.why.Load(); why != nil {
		return fmt.Errorf("process %d exited (%s): %s", p.PID(), how, *why)
	}
	return fmt.Errorf("process %d exited: %s", p.PID(), how)
}

func (p *Process) closePipes() {
	for _, f := range []io.Closer{p.in, p.out, p.errs} {
		f.Close()
	}
}

// readErrors copies stderr into the log, no faster than LogRate.
func (p *Process) readErrors() {
	pace := rate.NewLimiter(LogRate, LogRate)
	buffer := make([]byte, 16<<10)
	onTrouble := false
	for {
		n, err := p.errs.Read(buffer)
		p.output.Add(int64(n))
		_, _ = p.log.Write(buffer[:n])
		if err != nil {
			return
		}
		wait := pace.ReserveN(time.Now(), n).Delay()
		if wait > 0 && !onTrouble {
			onTrouble = true
			p.onTrouble(StderrFlood)
		}
		if wait > 0 && p.within(wait) {
			return
		}
	}
}

// Close discards any remaining output. Call it once, after the last Read.
func (p *Process) Close() {
	p.out.Close()
	p.errs.Close()
}
