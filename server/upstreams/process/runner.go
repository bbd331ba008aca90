package process

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// Intervals between measurements of the children's resource usage.
const (
	sampleEvery      = time.Second
	sampleEveryTight = sampleEvery / 4 // while more than half of the memory is in use
)

// Config configures a Runner.
type Config struct {
	// Reaper is the command line of a program that calls Reap, usually this binary. If it is empty,
	// process groups are not killed when this process is killed.
	Reaper []string

	SandboxDir   string // holds the private directories of sandboxes
	AllowPrivate bool   // the proxies of sandboxes can connect to private and loopback addresses

	Private *outbound.PrivateAccess // like AllowPrivate, but it can change; may be nil

	// Env, if not nil, returns variables (KEY=VALUE) at each start. The variables of the command take precedence.
	Env func() []string

	Memory Memory
	Logger *slog.Logger // nil means discard
}

// A Runner starts children and ensures that none outlives it. It is safe for concurrent use. Run
// must be called only once.
type Runner struct {
	c   Config
	log *slog.Logger

	launcher *confine.Launcher

	mu        sync.Mutex
	live      map[*Process]struct{}
	reserved  map[*Reservation]struct{}
	estimates map[string]int64 // memory of the last child, by server
	reaper    *reaper          // nil if not needed yet or not configured
	closed    bool

	running sync.WaitGroup // goroutines running Process.live
}

// NewRunner returns a new Runner.
func NewRunner(c Config) *Runner {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return &Runner{
		c: c, log: c.Logger, launcher: confine.NewLauncher(c.SandboxDir),
		live: make(map[*Process]struct{}), reserved: make(map[*Reservation]struct{}), estimates: make(map[string]int64),
	}
}

// Run monitors the children's resource usage until ctx is done. It then kills the remaining
// children and waits for them, and Start fails from then on. As PID 1 in a container, Run also
// reaps orphans.
func (r *Runner) Run(ctx context.Context) error {
	var reaping sync.WaitGroup
	defer reaping.Wait()
	reaping.Go(func() { ReapOrphans(ctx) })
	for pause := sampleEvery; wait.Sleep(ctx, pause) == nil; {
		if pause = sampleEvery; r.sample() {
			pause = sampleEveryTight
		}
	}
	r.close()
	return ctx.Err()
}

func (r *Runner) close() {
	r.mu.Lock()
	r.closed = true
	left := r.processes()
	r.mu.Unlock()
	for _, p := range left {
		p.Kill("the node is stopping")
	}
	r.running.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.reaper != nil {
		r.reaper.close()
	}
}

// processes returns the live children. The caller must hold r.mu.
func (r *Runner) processes() []*Process {
	list := make([]*Process, 0, len(r.live))
	for p := range r.live {
		list = append(list, p)
	}
	return list
}

// errClosed is returned by Start after the Runner has stopped.
var errClosed = errors.New("this node is stopping")

// Start starts a child whose stderr goes to log. If onTrouble is not nil, it is called for each
// Trouble. It may be called from any goroutine and must not block.
func (r *Runner) Start(c Command, log *Log, onTrouble func(Trouble)) (*Process, error) {
	if c.Simulator != nil {
		return simulate(&c, log)
	}
	if r.c.Env != nil {
		c.Env = append(r.c.Env(), c.Env...)
	}
	p, theirs, err := r.prepare(c, log)
	if err != nil {
		return nil, err
	}
	if p.onTrouble = onTrouble; onTrouble == nil {
		p.onTrouble = func(Trouble) {}
	}
	r.mu.Lock()
	if r.closed {
		r.mu.Unlock()
		for _, f := range theirs {
			f.Close()
		}
		p.closePipes()
		return nil, errClosed
	}
	r.running.Go(func() { p.live(&c, theirs) })
	r.mu.Unlock()
	if err := <-p.begun; err != nil {
		return nil, err
	}
	return p, nil
}

// prepare sets up a Process without starting it. It also returns the child's ends of the pipes.
func (r *Runner) prepare(c Command, log *Log) (_ *Process, theirs []*os.File, err error) {
	if err := c.Validate(); err != nil {
		return nil, nil, err
	}
	if len(c.Packages) > 0 {
		return nil, nil, errors.New("the command runs packages, but the upstream has none")
	}
	env, err := c.Environment()
	if err != nil {
		return nil, nil, err
	}
	program, err := find(c.Path, env)
	if err != nil {
		return nil, nil, err
	}
	p := &Process{
		runner: r, log: log, limit: c.MemoryLimit, env: slices.Clone(env), envFiles: c.EnvFiles,
		turn: make(chan struct{}, 1), begun: make(chan error, 1), done: make(chan struct{}),
	}
	p.turn <- struct{}{}
	args, hidden := c.commandLine()
	p.cmd = exec.Command(program, args...)
	p.cmd.Args[0] = c.Path
	p.cmd.Dir, p.cmd.Env, p.cmd.SysProcAttr = c.Dir, slices.Concat(env, hidden), ownSession()
	var ours []*os.File
	for range 3 {
		read, write, err := os.Pipe()
		if err != nil {
			for _, f := range append(ours, theirs...) {
				f.Close()
			}
			return nil, nil, fmt.Errorf("cannot create a pipe to the process: %w", err)
		}
		if len(ours) == 0 { // for stdin, the child gets the read end
			read, write = write, read
		}
		ours, theirs = append(ours, read), append(theirs, write)
	}
	log.begin(env, c.Args...)
	p.in, p.out, p.errs = ours[0], ours[1], ours[2]
	p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = theirs[0], theirs[1], theirs[2]
	return p, theirs, nil
}

// started registers p. It is called from p's goroutine, before Start returns p.
func (r *Runner) started(p *Process) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.live[p] = struct{}{}
	if r.closed {
		defer p.Kill("the node is stopping")
	}
	if err := r.updateReaper(); err != nil {
		r.log.Error("cannot start the helper that kills child processes if this process is killed", "error", err)
	}
}

// updateReaper registers the current process groups with the helper. It starts a helper if there is
// none or if it has failed. The caller must hold r.mu.
func (r *Runner) updateReaper() (err error) {
	if len(r.c.Reaper) == 0 {
		return nil
	}
	groups := make(map[int]uint64)
	for p := range r.live {
		maps.Copy(groups, p.groups())
	}
	if r.reaper != nil {
		if r.reaper.set(groups) == nil {
			return nil
		}
		r.reaper.close()
	}
	if r.reaper, err = startReaper(r.c.Reaper); err != nil {
		return err
	}
	return r.reaper.set(groups)
}

func (r *Runner) ended(p *Process) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.live, p)
	_ = r.updateReaper() // the next start reports a failure
}

// sample measures all children and their descendants, and kills any that exceed a limit. It reports
// whether memory is tight.
func (r *Runner) sample() (tight bool) {
	r.mu.Lock()
	list := r.processes()
	r.mu.Unlock()
	if len(list) > 0 {
		now := readProcessTable()
		for _, p := range list {
			p.hold(p.follow(now))
		}
		r.mu.Lock()
		_ = r.updateReaper() // as in ended
		r.mu.Unlock()
	}
	return r.protectNode(list)
}

// hold kills the child and its descendants if u exceeds a limit.
func (p *Process) hold(u usage) {
	switch {
	case p.limit > 0 && u.resident > p.limit:
		p.killForMemory(fmt.Sprintf("its process group used %d MiB of memory, exceeding the limit of %d MiB (memory_limit)", u.resident>>20, p.limit>>20))
	case u.processes > MaxProcesses:
		p.onTrouble(OverProcesses)
		p.Kill(fmt.Sprintf("it ran %d processes, including children, exceeding the limit of %d", u.processes, MaxProcesses))
	}
}
