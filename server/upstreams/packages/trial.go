package packages

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

const (
	maxTrials        = 256 // running or retained on one node
	maxTrialInstalls = 4   // package managers that run at once for trials
	maxStarts        = 8   // servers that run at once for trials

	// abandonTimeout is how long a trial runs, and its result is retained, after the last request for it.
	abandonTimeout = time.Minute
)

var opTrial = peer.Op[trialRequest, trialResponse](peerop.Trial)

type (
	// A trialRequest starts a trial, or asks for the trial that an equal request has started.
	trialRequest struct {
		Upstream    record.Upstream   `cbor:"1,keyasint"`
		Variables   map[string]string `cbor:"2,keyasint,omitempty"`
		Lock        []byte            `cbor:"3,keyasint,omitempty"`
		InstallOnly bool              `cbor:"4,keyasint,omitempty"`
		Exclusive   bool              `cbor:"6,keyasint,omitempty"`
		Forget      bool              `cbor:"5,keyasint,omitempty"` // discard the result; not part of the identity
	}

	trialResponse struct {
		Passed   bool     `cbor:"1,keyasint,omitempty"`
		Progress string   `cbor:"2,keyasint,omitempty"`
		Lock     []byte   `cbor:"3,keyasint,omitempty"`
		Began    bool     `cbor:"4,keyasint,omitempty"`
		Failure  *failure `cbor:"5,keyasint,omitempty"`
		Warnings []string `cbor:"6,keyasint,omitempty"`
	}

	failure struct {
		Message string `cbor:"1,keyasint"`
		Hint    string `cbor:"2,keyasint,omitempty"`
		Output  string `cbor:"3,keyasint,omitempty"`
	}
)

func (q trialRequest) key() string {
	q.Forget = false
	encoded, _ := record.Encode(&q) // records always encode
	return fmt.Sprintf("%x", sha256.Sum256(encoded))
}

// A Node is the part of a raftnode.Node that trials use.
type Node interface {
	peer.Caller
	Read(ctx context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error)
	Handle(op uint16, h peer.Handler)
}

// A Starter starts the command of u in a temporary home, lists its tools and stops it. It passes the process's
// log to watch. If exclusive is set, the upstream's other processes must not run meanwhile.
type Starter func(ctx context.Context, u record.Upstream, c process.Command, variables map[string]string, exclusive bool, watch func(*process.Log)) error

// Trials runs the trials on one node, and follows the trials of the node's requests on any node. It is safe for
// concurrent use.
type Trials struct {
	self      string
	node      Node
	installer *Installer
	start     Starter

	queue            chan *trial
	installs, starts chan struct{} // semaphores
	silences         silences

	mu    sync.Mutex
	known map[string]*trial // by trialRequest.key
}

// A trial is one run on this node.
type trial struct {
	trialRequest
	runner   process.Command
	runtime  runtime
	progress progress

	result *trialResponse // nil while it runs; guarded by Trials.mu
	asked  chan struct{}  // capacity 1; signaled by each request, and closed when no request can find the trial
}

// NewTrials returns the Trials of the node named self, and serves the requests of other nodes.
func NewTrials(self string, node Node, installer *Installer, start Starter) *Trials {
	t := &Trials{
		self: self, node: node, installer: installer, start: start, known: make(map[string]*trial),
		queue: make(chan *trial, maxTrials), installs: make(chan struct{}, maxTrialInstalls), starts: make(chan struct{}, maxStarts),
	}
	node.Handle(opTrial.ServedBy(func(ctx context.Context, _ peer.From, q trialRequest) (trialResponse, error) { return t.serve(ctx, q) }))
	return t
}

// Run runs the requested trials until ctx is done.
func (t *Trials) Run(ctx context.Context) error {
	running, ctx := supervise.NewCrew(ctx)
	defer running.Stop()
	for {
		select {
		case run := <-t.queue:
			ctx, abandon := context.WithCancel(ctx)
			running.Go(func() { t.complete(ctx, run) })
			running.Go(func() {
				defer abandon()
				t.retain(ctx, run)
			})
		case <-ctx.Done():
			return nil
		}
	}
}

// serve does not wait for the trial. An error means that this node cannot run it.
func (t *Trials) serve(ctx context.Context, q trialRequest) (trialResponse, error) {
	key := q.key()
	if response, ok := t.report(key, q); ok || q.Forget {
		return response, nil
	}
	run := &trial{trialRequest: q, asked: make(chan struct{}, 1)}
	run.progress.upstream = q.Upstream.Alias
	if u := &q.Upstream; u.Package != nil {
		var err error
		if run.runner, err = t.installer.runnerOf(u); err != nil {
			return trialResponse{}, err
		}
		run.runtime, err = runtimeOf(ctx, &run.runner, &u.Package.Source, q.Lock)
		if fault.Of(err) == fault.Unavailable {
			return trialResponse{}, err
		}
		if err != nil {
			return trialResponse{}, fault.New(fault.Unsupported, "%v", err)
		}
	} else if c, ok := t.installer.commands.Get(u.Command); ok {
		run.runner = c
	} else {
		return trialResponse{}, fault.New(fault.Unsupported, "the command %q is not in upstreams.commands", u.Command)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.known) >= maxTrials || len(t.queue) == maxTrials {
		return trialResponse{}, fault.New(fault.Overloaded, "it already has %d trials", maxTrials)
	}
	began := t.known[key] == nil
	if began {
		t.known[key] = run
		t.queue <- run
	}
	return trialResponse{Began: began, Progress: "preparing"}, nil
}

// report returns the state of a known trial. It reports a failure only once, so that the same request tries again.
func (t *Trials) report(key string, q trialRequest) (trialResponse, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	run := t.known[key]
	switch {
	case run == nil:
		return trialResponse{}, false
	case run.result == nil:
		wait.Wake(run.asked)
		return trialResponse{Progress: run.progress.String()}, true
	case q.Forget || run.result.Failure != nil && !q.InstallOnly:
		delete(t.known, key)
		close(run.asked)
	default:
		wait.Wake(run.asked)
	}
	return *run.result, true
}

// retain returns when no request is interested in a trial anymore, and removes it.
func (t *Trials) retain(ctx context.Context, run *trial) {
	for open := true; open; {
		select {
		case _, open = <-run.asked:
		case <-time.After(abandonTimeout):
			open = false
		case <-ctx.Done():
			open = false
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.known, func(_ string, other *trial) bool { return other == run })
}

// complete runs a trial and records its result.
func (t *Trials) complete(ctx context.Context, run *trial) {
	result := trialResponse{Passed: true, Lock: run.Lock}
	err := supervise.Contain(func() error { return t.try(ctx, run, &result) })
	if err != nil {
		f := &failure{Message: err.Error(), Output: run.progress.output()}
		if e := fault.As(err); e.Kind != fault.Internal {
			f.Message = e.Message
			f.Hint = e.Hint
		}
		if len(result.Warnings) > 0 {
			f.Hint = strings.Join(result.Warnings, "; ")
		}
		result = trialResponse{Failure: f}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if ctx.Err() == nil { // otherwise the node is stopping, and another node must take over
		run.result = &result
	}
}

func (t *Trials) try(ctx context.Context, run *trial, result *trialResponse) error {
	u, command := &run.Upstream, run.runner
	if u.Package != nil {
		var in *installation
		slots := t.installs
		if _, installed := t.installer.Command(u); installed { // a rollback does not wait for downloads
			slots = t.starts
		}
		err := holding(ctx, slots, func() (err error) {
			in, result.Lock, err = t.install(ctx, run)
			return err
		})
		if err != nil || run.InstallOnly {
			return err
		}
		command, err = t.installer.command(in, &run.runner, u.Package)
		if err != nil {
			return err
		}
		result.Warnings = t.installer.starter.DeniedPaths(&command, run.Variables)
	}
	run.progress.begin("starting the server")
	return holding(ctx, t.starts, func() error { return t.start(ctx, *u, command, run.Variables, run.Exclusive, run.progress.log.Store) })
}

func (t *Trials) install(ctx context.Context, run *trial) (in *installation, lock []byte, err error) {
	u, hint := &run.Upstream, "check the package's name and version, and the registry in the env of upstreams.commands."+run.Upstream.Command
	if u.Package.Source.Parsed().Registry == record.RegistryPyPI {
		hint += "; some packages need python, with or prerelease"
	}
	if lock = run.Lock; lock == nil {
		lock, err = t.installer.resolve(ctx, "resolve-"+rand.Text(), &run.runner, run.runtime, &u.Package.Source, &run.progress)
	}
	if err == nil {
		hint = "see the output; a script can need a compiler on the nodes, or a host in sandbox.network or a variable in env, in upstreams.commands." + u.Command
		in, err = t.installer.install(ctx, record.InstallationID(u.Command, record.OperationSetOf(lock).Digest), &run.runner, run.runtime, lock, &run.progress)
	}
	if e, ok := errors.AsType[*process.Eviction](err); ok {
		hint = "give the node more memory, or a higher limit on processes and threads"
		if e.Trouble == process.OverDisk {
			hint = "the package does not fit; free up space on the node's disk, or enlarge it"
		}
	}
	if fault.Of(err) == fault.Unavailable {
		return nil, nil, err
	}
	if err != nil {
		return nil, nil, fault.New(fault.Invalid, "%v", err).WithStep(fault.StepConfigure).WithHint("%s", hint)
	}
	return in, lock, nil
}

// holding calls do with a slot of a semaphore.
func holding(ctx context.Context, slots chan struct{}, do func() error) error {
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
		return do()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
