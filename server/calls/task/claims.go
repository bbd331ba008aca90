package task

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/handoff"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	bindingPurpose = "once binding"

	claimWait    = 5 * time.Second // for a leader; covers an election
	confirmEvery = 5 * time.Second // a repeat that waits checks that its node is up to date
	racePause    = 5 * time.Millisecond
)

// Claims sends identical tool calls only once. The claim of a call is a task that no client polls: an
// identical call finds it by a keyed hash. Claims is safe for concurrent use.
type Claims struct {
	Tasks        *Tasks
	inputTimeout time.Duration
	lifetime     func() context.Context
	spawn        func(func(context.Context)) bool
}

// NewClaims returns the Claims of a node. A claim waits for the client's input for inputTimeout. lifetime
// returns a context that ends when the node stops. spawn calls a function with that context in a new
// goroutine, and returns false if the node has stopped.
func NewClaims(tasks *Tasks, inputTimeout time.Duration, lifetime func() context.Context, spawn func(func(context.Context)) bool) *Claims {
	return &Claims{tasks, inputTimeout, lifetime, spawn}
}

// A Call is a tool call that must run only once.
type Call struct {
	From         *exchange.Request
	Server, Tool string
	Params       []byte // before changes by guardrails, which could make different calls equal
	Destination  record.ID
	Sender       record.ID // a hash of the personal login and the forwarded headers, or zero
	Window       time.Duration
	Started      bool // the request is known to follow an input_required result
	Replies      bool // the request can continue a claim, but cannot create one
}

// ErrNoClaim is the error for a reply whose claim has expired.
var ErrNoClaim = errors.New("no claim waits for the reply")

// Continues reports whether c carries the input that the claim first waits for.
func (c *Call) Continues(first *Task) bool {
	from := first.State.Checkpoint
	issued, _ := mcp.RequestState([]byte(from.Round))
	given, _ := mcp.RequestState(c.Params)
	return from.Round != "" && (from.Destination == c.Destination || !from.Instance.IsZero()) && given == issued && (c.Started || mcp.IsRetry(c.Params))
}

// CanonicalArguments returns the arguments in params, in a form that is equal for identical calls.
func CanonicalArguments(params []byte) []byte {
	arguments := mcp.Field(params, "arguments")
	if arguments == nil || string(arguments) == "null" {
		return []byte("{}")
	}
	return strictjson.Canonical(arguments)
}

// bindings returns a hash of the identity of c under each key of the ring. Two nodes therefore have a
// binding in common, also during a rotation and after a restore.
func (s *Claims) bindings(c *Call) (list []record.ID) {
	identity := handoff.Key(&c.From.Caller, []byte(c.Server), []byte(c.Tool), CanonicalArguments(c.Params))
	for _, mac := range s.Tasks.keys.MACs(bindingPurpose, identity[:]) {
		list = append(list, record.ID(mac))
	}
	slices.SortFunc(list, func(a, b record.ID) int { return bytes.Compare(a[:], b[:]) })
	return list
}

// Claim returns either the right to send c, or the claim of an identical call that came first. After an
// error, c must not be sent.
func (s *Claims) Claim(ctx context.Context, c *Call) (own *Claim, first *Task, err error) {
	bindings := s.bindings(c)
	if len(bindings) == 0 {
		return nil, nil, fault.New(fault.Unavailable, "this node has no keys")
	}
	ctx, cancel := context.WithTimeout(ctx, claimWait)
	defer cancel()
	now := record.LogTimeAt(time.Now()) // log time stands still in an idle cluster
	first, err = s.find(ctx, bindings, raftnode.Any, now)
	if first != nil && first.Pages == 0 || first == nil && c.Replies { // only a stored response is final
		first, err = s.find(ctx, bindings, raftnode.Linearizable, now)
	}
	for err == nil && (first == nil || c.Continues(first)) {
		if first == nil && c.Replies {
			return nil, nil, ErrNoClaim
		}
		if own, err = s.acquire(ctx, c, bindings, first); !lostRace(err) {
			return own, nil, err
		}
		if wait.Sleep(ctx, racePause) == nil {
			first, err = s.find(ctx, bindings, raftnode.Linearizable, 0) // the command has advanced log time
		}
	}
	return nil, first, err
}

func lostRace(err error) bool { return fault.Of(err) == fault.Conflict || errors.Is(err, errOwned) }

// Find returns the claim of a call that is identical to c, or nil if none is known.
func (s *Claims) Find(ctx context.Context, c *Call) *Task {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	first, _ := s.find(ctx, s.bindings(c), raftnode.Linearizable, record.LogTimeAt(time.Now())) // nil after an error
	return first
}

// find returns the claim that holds one of the bindings at the later of now and log time, or nil.
func (s *Claims) find(ctx context.Context, bindings []record.ID, mode raftnode.ReadMode, now record.LogTime) (first *Task, err error) {
	view, _, err := s.Tasks.node.Read(ctx, raftnode.ReadOptions{Mode: mode})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	for _, binding := range bindings {
		id, err := view.TaskWith(0, binding)
		if fault.Of(err) == fault.NotFound {
			continue
		} else if err == nil {
			first, err = s.Tasks.open(view, id)
		}
		if err != nil {
			return nil, err
		}
		if first.HoldsAt(view.Now(now.Time())) {
			return first, nil
		}
	}
	return nil, nil //nolint:nilnil // see above
}

// acquire commits a new claim, or adopts suspended if that is not nil.
func (s *Claims) acquire(ctx context.Context, c *Call, bindings []record.ID, suspended *Task) (_ *Claim, err error) {
	caller := &c.From.Caller
	claim := &Claim{claims: s, user: caller.Principal, destination: c.Destination}
	claim.ctx, claim.Stop = context.WithCancelCause(s.lifetime())
	if suspended != nil {
		claim.from = suspended.State.Checkpoint
		claim.inputBy = suspended.Offsets.Date(suspended.Expires).Time()
		claim.mixed = claim.from.Mixed || c.Sender != suspended.Request.Sender
		claim.run, err = s.Tasks.Adopt(ctx, suspended, claim.Stop)
	} else {
		draft := &Task{
			ID: newID(), Owner: s.Tasks.self, Principal: caller.Principal, Server: c.Server, Tool: c.Tool, Retention: uint64(c.Window.Milliseconds()), Bindings: bindings,
			Request: requestBy(caller),
		}
		draft.Request.Params = []byte("{}")
		draft.Request.ID = c.From.ID
		draft.Request.Sender = c.Sender
		claim.run, err = s.Tasks.own(draft, claim.Stop, func() error { return s.create(ctx, draft) })
	}
	if err != nil {
		claim.Stop(nil)
		return nil, err
	}
	return claim, nil
}

// create commits a claim. If the outcome is unknown, the call is not sent and the claim is released.
func (s *Claims) create(ctx context.Context, draft *Task) error {
	err := s.Tasks.commitDraft(ctx, draft, maxRunTime)
	if !mayHaveApplied(err) {
		return err
	}
	s.Tasks.queueUnsent(draft.ID)
	return fault.New(fault.Unavailable, "no leader confirmed the commit")
}

// Await waits until the claim first has ended or waits for input, and returns its new state. The error
// is fault.NotFound if its call was never sent.
func (s *Claims) Await(ctx context.Context, first *Task) (*Task, error) {
	changed, stop := s.Tasks.Watch(first.ID)
	defer stop()
	for mode := raftnode.Any; ; {
		reading, cancel := context.WithTimeout(ctx, claimWait)
		now, err := s.Tasks.load(reading, first.ID, raftnode.ReadOptions{Mode: mode})
		if cancel(); err != nil || !now.Running() {
			return now, err
		}
		select {
		case <-changed:
			mode = raftnode.Any
		case <-time.After(confirmEvery):
			mode = raftnode.Linearizable
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// Running reports whether a process waits for the upstream's response to t.
func (t *Task) Running() bool { return t.Status.Active() && !t.Owner.IsZero() }

// ErasedSince reports whether the user of a claim was erased after its creation.
func (s *Claims) ErasedSince(ctx context.Context, first *Task) (erased bool, err error) {
	err = s.Tasks.view(ctx, func(view *fsm.View) error {
		u, err := view.User(0, first.Principal)
		if erased = u.Erased >= first.Created; fault.Of(err) == fault.NotFound {
			return nil
		}
		return err
	})
	return erased, err
}
