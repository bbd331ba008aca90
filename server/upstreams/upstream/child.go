package upstream

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait/keyed"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// Claims provides the locks, with fencing tokens, that assign each child process to a node. It also
// reports whether this node currently holds a claim.
type Claims interface {
	Find(ctx context.Context, name, command string, limit int, full ...string) (record.Claim, error)
	Known(name string) (record.Claim, error) // reads the local replica; NotFound if unclaimed
	Held(name string) (token uint64, ok bool)
	Own() ([]record.Claim, error)
	Release(ctx context.Context, name string, token uint64) error
	Move(ctx context.Context, name string, token uint64, command string) error
}

// A Hosting lets one node hold an upstream for the whole cluster: a stdio server, or a server whose sessions
// are connections. Use NewHosting or NoHosting.
type Hosting struct {
	self     string
	claims   Claims // nil in NoHosting
	changes  ClaimChanges
	peers    Peers
	runner   *process.Runner
	files    *homes.Store
	programs Programs
	present  func(context.Context, record.Principal) bool
	denied   func(alias string, user record.Principal, h HostUse)
}

// ClaimChanges reports the changes to claims and to this node's lease.
type ClaimChanges interface {
	// Changes receives a value when TakeChanges has something to report.
	Changes() <-chan struct{}
	// TakeChanges returns the claims that have changed since its last call. If all is set, any claim can be affected.
	TakeChanges() (claims []string, all bool)
}

// A Placement is a Claims that reports its changes.
type Placement interface {
	Claims
	ClaimChanges
}

// NewHosting returns the Hosting of the node named self.
//
// present reports whether a user may have a session or a running task. A full pool stops only the processes of
// other users. denied is called when the sandbox of a process has denied connections, with the zero user for a
// shared process. It must not block.
func NewHosting(
	self string, placement Placement, peers Peers, runner *process.Runner, files *homes.Store, programs Programs,
	present func(context.Context, record.Principal) bool, denied func(alias string, user record.Principal, h HostUse),
) Hosting {
	return Hosting{self, placement, placement, peers, runner, files, programs, present, denied}
}

// NoHosting returns a Hosting that rejects stdio upstreams, and opens all connections on this node.
func NoHosting() Hosting {
	return Hosting{programs: noPrograms{}}
}

// errNotHeld returns the error for a claim that this node does not hold. The error means that
// nothing was executed.
func errNotHeld(name string) *fault.Error {
	return fault.New(fault.Fenced, "this node does not hold the lock %s", name).WithDetail(detailClaim, name).After(time.Second)
}

// detailClaim is the detail key that identifies an errNotHeld error, including across nodes.
const detailClaim = "claim"

// childManager tracks the processes on this node.
type childManager struct {
	ups          *Upstreams
	reconcileNow chan struct{} // capacity 1; triggers a check of the claims in requested
	requested    keyed.Pending
	launches     chan struct{} // see beginLaunch

	stopping    atomic.Bool // see leaving
	pausedUntil atomic.Pointer[time.Time]

	table     *stdio.Table
	neighbors *childManager // in a trial, the node's other processes, which can stop to free memory
	minIdle   time.Duration // minIdleForMemory outside tests

	demand keyed.Signals // by claim; wakes the listeners that wait for a claim or a process

	mu         sync.Mutex
	supervised map[string]bool // claims that have a supervisor
}

func newChildManager(u *Upstreams) *childManager {
	return &childManager{
		ups:          u,
		reconcileNow: make(chan struct{}, 1),
		launches:     make(chan struct{}, runtime.GOMAXPROCS(0)),
		table:        stdio.NewTable(DefaultCheckThreshold),
		minIdle:      minIdleForMemory,
		supervised:   make(map[string]bool),
	}
}

// holdsClaim reports whether this node currently holds the claim that c runs under.
func (cs *childManager) holdsClaim(c *stdio.Child) bool {
	name, token := c.Claim()
	current, ok := cs.ups.hosting.claims.Held(name)
	return ok && current == token
}

// handshakeChild returns a session with the process for k. It promotes a standby or starts a new
// process. If a standby is still starting, it waits for the standby.
func (up *upstream) handshakeChild(ctx context.Context, k sessionKey, c *Caller) (*sessionState, error) {
	sl := up.ups.children.table.Slot(up.claimName(k))
	for {
		if st := up.promote(k); st != nil {
			return st, nil
		}
		before := sl.Starting()
		if before == nil {
			break
		}
		select {
		case <-before:
		case <-ctx.Done():
			return nil, errNotHeld(sl.Name)
		}
	}
	defer sl.BeginStart()()
	st, _, err := up.initializeChild(ctx, k, sl.Name, c)
	return st, err
}

// initializeChild starts the process for k under claim and opens a session with it. It first waits
// for the backoff from the last failure. A shared process is not given any caller's capabilities.
func (up *upstream) initializeChild(ctx context.Context, k sessionKey, claim string, c *Caller) (*sessionState, *stdio.Child, error) {
	if k.mode == modeShared {
		c = new(Caller)
	} else if k.mode == modePerPrincipal {
		one := *c
		one.Capabilities, c = up.processCapabilities(c), &one
	}
	cs := up.ups.children
	sl := cs.table.Slot(up.claimName(k))
	if ctx.Err() == nil { // a retired upstream must not reset the backoff of its successor
		sl.SetOwner(up)
	}
	if sl.Prepare(ctx) != nil || up.awaitsTransfer(k) {
		return nil, nil, errNotHeld(sl.Name)
	}
	command, ok := up.runnable()
	if !ok {
		cs.requestReconcile(claim) // releases the claim; placement then finds another node or reports the reason
		return nil, nil, errNotHeld(claim)
	}
	if !reflect.DeepEqual(command, up.command) {
		up.startedOther.Store(true)
	}
	resources, err := up.reserveResources(ctx, k)
	if err != nil {
		return nil, nil, err
	}
	defer resources.End()
	ran, finish, err := cs.table.AwaitInstall(ctx, up.programName(), command)
	if err != nil {
		return nil, nil, errNotHeld(claim)
	}
	responded := false
	defer func() { finish(responded) }()
	up.reportDenials(&command, k)
	if err := up.addSecrets(ctx, &command, c); err != nil {
		return nil, nil, up.startFailed(sl, err)
	}
	up.awaitListing(ctx, k)
	home, err := up.openHome(ctx, k, c, sl, &command)
	if err != nil {
		return nil, nil, err
	}
	ch, started, err := up.startChild(ctx, k, claim, sl, command, home, !ran)
	if err != nil {
		home.Close(ctx)
		return nil, nil, err
	}
	resources.Attach(started.Proc)
	up.followFiles(home, started)
	cs.demand.Notify(sl.Name)
	up.stopWithAccount(ch, k, c, started.Proc.Done())
	ch.startupTimeout = up.startupTimeout(ran && !home.Installs())
	st, err := up.initializeProcess(ctx, c, ch, started)
	if err != nil {
		return nil, nil, up.handshakeFailed(ctx, k, ch, started, claim, err)
	}
	responded = true
	if err := home.End(ctx); err != nil {
		ch.close()
		return nil, nil, up.homeError(k, sl, err)
	}
	if advice := up.passEnvAdvice(started.Proc); advice != "" { // its tools can still fail
		sl.Log.Say("mcpraft: " + advice)
	}
	started.Touch()
	up.ups.spawn(func() { ch.stopWhenOutdated(k) })
	up.ups.spawn(func() { ch.probeWhenIdle(started, st) })
	return st, started, nil
}

// handshakeFailed stops a process whose handshake failed and returns the error to report. A process
// that was stopped on purpose does not count as failed.
func (up *upstream) handshakeFailed(ctx context.Context, k sessionKey, ch *channel, c *stdio.Child, claim string, err error) error {
	if errors.Is(err, process.ErrEnded) { // a write can notice the exit before the reader has recorded it
		select {
		case <-ch.mux.Done():
		case <-time.After(exitGrace):
		}
	}
	unwanted := ctx.Err() != nil || c.Stopping()
	ended := ch.ended()
	ch.close()
	if unwanted {
		return errNotHeld(claim)
	}
	sl := c.Slot
	if err := up.listingBlocked(k, sl); err != nil {
		return err
	}
	up.lastFailedSlot.Store(sl)
	advice := up.startAdvice(k, c.Proc)
	defer sl.ExplainFailure(advice)
	if ended {
		return up.childFault("exited before it was ready: " + sl.LastExit() + advice)
	}
	if fault.Of(err) != fault.Timeout {
		sl.RecordFailure("it cannot be used: " + fault.As(up.toFault(err)).Message)
		return err
	}
	what := fmt.Sprintf("did not respond within %v of starting", ch.startupTimeout)
	if text := sl.Log.Newest(); text != "" {
		what += ": " + text
	}
	sl.RecordFailure("it " + what)
	f := up.childFault(what + advice)
	f.Hint += fmt.Sprintf("; to allow more time, run: mcpraft upstreams set %s --request-timeout 30m", up.rec.Alias)
	return f
}

// childFault returns an error that describes a problem with a process.
func (up *upstream) childFault(what string) *fault.Error {
	subject := fmt.Sprintf("the process of upstream %q on node %s", up.rec.Alias, up.ups.hosting.self)
	if up.ups.config.trial {
		subject = "the server"
	}
	return fault.New(fault.Unavailable, "%s %s", subject, what).
		WithDetail(callcause.Detail, callcause.ProcessExited).
		WithHint("mcpraft upstreams logs %s", up.rec.Alias).WithDetail("upstream", up.rec.Alias).After(time.Second)
}

// startFailed records a failure to start a process and returns the error to report.
func (up *upstream) startFailed(sl *stdio.Slot, err error) error {
	sl.Log.Say("mcpraft: not started: " + err.Error())
	up.lastFailedSlot.Store(sl)
	sl.RecordFailure("it cannot be started: " + err.Error())
	return up.childFault("cannot be started: "+err.Error()).WithDetail(callcause.Detail, callcause.NotStarted)
}

// startChild starts the process for k under the named claim. first is set if the command has not
// yet run on this node.
func (up *upstream) startChild(ctx context.Context, k sessionKey, name string, sl *stdio.Slot, command process.Command, home *homes.Home, first bool) (*channel, *stdio.Child, error) {
	o := &up.ups.hosting
	endLaunch, err := up.ups.children.beginLaunch(ctx)
	if err != nil {
		return nil, nil, errNotHeld(name)
	}
	defer endLaunch()
	token, held := o.claims.Held(name)
	if !held || up.ups.children.leaving() {
		return nil, nil, errNotHeld(name)
	}
	proc, err := o.runner.Start(command, &sl.Log, func(t process.Trouble) {
		up.metrics.processProblem(string(t))
		up.log.Warn("process has a problem", "claim", name, "reason", string(t))
	})
	if err != nil {
		return nil, nil, up.startFailed(sl, err)
	}
	c := stdio.NewChild(sl, proc, name, token)
	restarted, ok := up.ups.children.table.Add(c, first, up.settings().checks.threshold)
	if !ok { // the claim is moving; the process has received nothing
		proc.Kill("its lock is being transferred")
		<-proc.Done()
		proc.Close()
		return nil, nil, errNotHeld(name)
	}
	if restarted {
		up.metrics.restarted()
	}
	link := &childLink{manager: up.ups.children, child: c, home: home, mayHang: make(chan struct{}, 1)}
	ch := newChannel(up.sites.all[0], link, k.mode == modeShared)
	ch.noRoots = !command.PassRoots
	lifetime, stop := context.WithCancel(context.Background())
	ch.stop = func() { c.MarkStopping(); stop() }
	context.AfterFunc(lifetime, proc.Stop)
	if !up.ups.spawn(func() { ch.runChild(lifetime, c) }) {
		stop()
		<-proc.Done()
		proc.Close()
		return nil, nil, errNotHeld(name) // this node is stopping
	}
	up.log.Info("process started", "claim", name, "pid", proc.PID(), "token", token, "first", first)
	return ch, c, nil
}

// childExited is called by a process's goroutine after the process has exited.
func (cs *childManager) childExited(ch *channel, c *stdio.Child) {
	cs.table.Exited(c)
	log := ch.up.log.Info
	if !c.Stopping() {
		log = ch.up.log.Warn
		ch.up.metrics.crashed()
		ch.up.lastFailedSlot.Store(c.Slot)
	}
	log("process ended", "claim", c.Slot.Name, "how", c.Proc.Err().Error())
}
