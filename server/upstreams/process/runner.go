package process

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// Limits on the retries of a start that has found no free task.
const (
	maxStartAttempts = 5
	startRetryPause  = 100 * time.Millisecond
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
	Disk   Disk

	// GroupTasks, if not nil, returns the number of tasks and their limit in the cgroup with the least room. The limit
	// is 0 if there is none.
	GroupTasks func() (used, limit int64)

	Logger *slog.Logger // nil means discard
}

// A Runner starts children, divides the node's memory, tasks and disk space among them, and ensures that none
// outlives it. It is safe for concurrent use. Run must be called only once.
type Runner struct {
	c Config

	launcher   *confine.Launcher
	reaper     reaper
	checks     fileChecks
	disk       *diskGuard
	evictions  evictionLog
	markPrefix string // see newMark

	firstUse   sync.Once
	hasStarted atomic.Bool // a child

	sampling        sync.Mutex // held during a sample; guards the next two fields
	table           *processTable
	tasksShortSince time.Time // see protectTasks

	mu        sync.Mutex
	live      map[*Process]struct{}
	marked    map[string]*Process // by mark; nil while the child is being started
	sampleDue bool                // a child has exited since the last sample, or there has been no sample
	budget    budget
	taskLimit taskLimit
	estimates map[string]amount // size of the last child, by upstream
	closed    bool

	running sync.WaitGroup // goroutines running Process.live
}

// NewRunner returns a new Runner.
func NewRunner(c Config) *Runner {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	r := &Runner{
		c:          c,
		launcher:   confine.NewLauncher(c.SandboxDir),
		reaper:     reaper{argv: c.Reaper, log: c.Logger, groups: make(map[int]uint64)},
		table:      newProcessTable(),
		live:       make(map[*Process]struct{}),
		budget:     budget{byUser: make(map[record.Principal]amount)},
		estimates:  make(map[string]amount),
		marked:     make(map[string]*Process),
		markPrefix: rand.Text()[:8] + "-",
		sampleDue:  true,
	}
	r.disk = newDiskGuard(c.Disk, c.SandboxDir, func() { r.sample() })
	return r
}

// Run monitors the children's resource usage until ctx is done. It then kills the remaining
// children and waits for them, and Start fails from then on. As PID 1 in a container, Run also
// reaps orphans.
func (r *Runner) Run(ctx context.Context) error {
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() { ReapOrphans(ctx) })
	loops.Go(func() { r.disk.run(ctx) })
	r.sampleLoop(ctx)
	r.close()
	return ctx.Err()
}

func (r *Runner) close() {
	r.mu.Lock()
	r.closed = true
	left := slices.Collect(maps.Keys(r.live))
	r.mu.Unlock()
	for _, p := range left {
		p.Kill("the node is stopping")
	}
	r.running.Wait()
	r.sample() // kills the daemons that no sample has seen
	r.reaper.close()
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
	r.firstUse.Do(func() {
		createSpareThreads(r.readTaskLimitNow())
		r.hasStarted.Store(true)
	})
	for attempt := 1; ; attempt++ {
		p, err := r.startOnce(c, log, onTrouble)
		if !errors.Is(err, syscall.EAGAIN) || attempt == maxStartAttempts {
			return p, err
		}
		// A leak has outrun the samples. The next sample stops it.
		r.sample()
		_ = wait.Sleep(context.Background(), startRetryPause)
	}
}

func (r *Runner) startOnce(c Command, log *Log, onTrouble func(Trouble)) (*Process, error) {
	p, theirs, err := r.prepare(c, log)
	if err != nil {
		return nil, err
	}
	p.onTrouble = onTrouble
	if onTrouble == nil {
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
	if !c.SharedDisk { // on a laptop, a server can open the user's applications
		p.mark = r.newMark()
		p.cmd.Env = append(p.cmd.Env, familyVariable+"="+p.mark)
		r.marked[p.mark] = nil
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
		descendantGroups: make(map[int]uint64),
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
	r.reaper.add(p.PID(), startTime(p.PID()))
	r.mu.Lock()
	r.live[p] = struct{}{}
	if p.mark != "" {
		r.marked[p.mark] = p
	}
	r.budget.replace(&p.charge, charge{least: leastOfChild()})
	closed := r.closed
	r.mu.Unlock()
	if closed {
		p.Kill("the node is stopping")
	}
}

func (r *Runner) ended(p *Process) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.live, p)
	delete(r.marked, p.mark)
	r.sampleDue = true
	r.disk.remove(p.charge.tenant, p)
	r.budget.replace(&p.charge, charge{tenant: p.charge.tenant})
}
