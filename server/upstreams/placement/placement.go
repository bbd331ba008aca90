package placement

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/keyed"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

const (
	// Lease is how long a node's claims stay valid after it sends a successful renewal.
	Lease = 3 * time.Second

	renewEvery = Lease / 6
	takeAfter  = 2 * Lease // time without a renewal after which a node's claims are reassigned
	askEvery   = 200 * time.Millisecond
	maxKnown   = 1 << 16 // cached claims; others are read from the replica on demand
)

// A Replica is the local replica of the state. *raftnode.Node implements it.
type Replica interface {
	raftnode.Replica
	Watch(func(changes []fsm.Change))
}

// Peers provides RPCs to and from other nodes. *raftnode.Node implements it.
type Peers interface {
	Handle(op uint16, h peer.Handler)
	peer.LeaderCaller
}

// LeaderTasks registers leader tasks. *raftnode.Node implements it.
type LeaderTasks interface {
	LeaderTask(name string, run func(ctx context.Context, term raftnode.Term) error)
}

// A Node is the cluster node that a Placement runs on. *raftnode.Node implements it.
type Node interface {
	Replica
	Peers
	LeaderTasks
}

// Config holds the options of a Placement.
type Config struct {
	Self    string           // this node's name
	Process record.ID        // ID of this run of the process
	Actor   record.Principal // this node
	Logger  *slog.Logger     // nil discards logs
}

// A Placement is one node's part of child placement. It is safe for concurrent use, but only one
// Run may be active at a time.
type Placement struct {
	alone func() bool // see New

	c       Config
	node    Node
	log     *slog.Logger
	terms   terms         // leader state
	changes chan struct{} // capacity 1

	changedClaims keyed.Pending // see TakeChanges
	changedHomes  keyed.Pending // by fsm.FilesKey
	moved         keyed.Signals // by the name of a claim

	mu         sync.Mutex
	known      map[string]record.Claim
	generation uint64        // counts changes, so that a read that raced with one is not cached
	until      time.Time     // when the lease expires; zero if there has been none
	slept      time.Duration // timeSuspended when the lease was requested
	signaled   bool          // lease state last signaled on Changes
	leaving    bool
	paused     time.Time // see Pause
}

// New returns a Placement. It registers its peer RPC handlers and leader task with the node, and
// starts watching the state.
//
// alone reports whether the cluster has no other member. No node could then take over this node's claims, so
// its lease does not expire, for example while the machine sleeps.
func New(node Node, alone func() bool, c Config) *Placement {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	p := &Placement{c: c, node: node, alone: alone, log: c.Logger, changes: make(chan struct{}, 1), known: make(map[string]record.Claim)}
	p.serve()
	node.Watch(p.watch)
	node.LeaderTask("placement", p.lead)
	return p
}

// Known returns the named claim from the local replica, or fault.NotFound if it has no holder. It
// does not block.
func (p *Placement) Known(name string) (record.Claim, error) {
	p.mu.Lock()
	claim, ok := p.known[name]
	generation := p.generation
	p.mu.Unlock()
	if ok {
		return claim, nil
	}
	view, _, err := p.node.Read(context.Background(), raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return record.Claim{}, err
	}
	defer view.Close()
	claim, err = view.Claim(name)
	if err != nil {
		return record.Claim{}, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.generation == generation && len(p.known) < maxKnown {
		p.known[name] = claim
	}
	return claim, nil
}

// Find returns the named claim. If the claim has no holder, the leader assigns it to a node that
// offers command. An upstream can have at most limit claims. The nodes in full have just
// released the claim for lack of memory, and get it only if no other node can.
//
// Find waits for a leader, a live node or a lease expiry until ctx is done, and then returns an
// error that describes the wait. It returns Unsupported if no node offers the command, Overloaded
// at the limit, and Quota if the principal at the end of name already has half of the limit.
func (p *Placement) Find(ctx context.Context, name, command string, limit int, full ...string) (record.Claim, error) {
	if claim, err := p.Known(name); err == nil && p.isUsable(claim, full) {
		return claim, nil
	}
	moved, unsubscribe := p.moved.Subscribe(name)
	defer unsubscribe()
	for {
		claim, err := p.Known(name)
		if err == nil && p.isUsable(claim, full) {
			return claim, nil
		}
		if err == nil || fault.Of(err) == fault.NotFound {
			claim, err = p.ask(ctx, placeRequest{Name: name, Command: command, Limit: limit, Full: full})
		}
		if err == nil && !p.isFormer(claim) {
			return claim, p.awaitApplied(ctx, claim, moved)
		}
		if kind := fault.Of(err); kind == fault.Overloaded || kind == fault.Quota || kind == fault.Unsupported {
			return record.Claim{}, err
		}
		if err == nil {
			err = fault.New(fault.Unavailable, "the process that node %s ran before its restart has not been reassigned yet", claim.Node).After(time.Second)
		}
		if fault.Of(err) == fault.OutcomeUnknown {
			// Only the placement is uncertain. The caller's own request has not been sent.
			err = errNotPlaced()
		}
		if wait.SleepOr(ctx, askEvery, moved) != nil {
			return record.Claim{}, err
		}
	}
}

// isUsable reports whether Find can return a claim from the local replica, which can lag behind a release by a
// node in full.
func (p *Placement) isUsable(claim record.Claim, full []string) bool {
	return !p.isFormer(claim) && !slices.Contains(full, claim.Node)
}

// isFormer reports whether an earlier process of this node holds claim.
func (p *Placement) isFormer(claim record.Claim) bool {
	return claim.Node == p.c.Self && claim.Process != p.c.Process
}

// awaitApplied waits until the local replica has claim or a newer claim, so that Held can see it. It returns
// immediately if another node holds claim.
func (p *Placement) awaitApplied(ctx context.Context, claim record.Claim, moved <-chan struct{}) error {
	for claim.Node == p.c.Self {
		if known, err := p.Known(claim.Name); err == nil && known.Token >= claim.Token {
			break
		}
		if err := wait.For(ctx, moved); err != nil {
			return err
		}
	}
	return nil
}

// Held reports whether this process holds the named claim under a valid lease, and returns the
// claim's fencing token.
func (p *Placement) Held(name string) (token uint64, ok bool) {
	if !p.leased(time.Now()) {
		return 0, false
	}
	claim, err := p.Known(name)
	return claim.Token, err == nil && claim.Process == p.c.Process
}

// Own returns this process's child claims followed by its standby claims, whether or not it has a
// lease.
func (p *Placement) Own() ([]record.Claim, error) {
	view, _, err := p.node.Read(context.Background(), raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	var own []record.Claim
	for _, prefix := range []string{record.ChildPrefix, record.StandbyPrefix} {
		for claim, err := range view.Claims(prefix) {
			if err != nil {
				return nil, err
			}
			if claim.Process == p.c.Process {
				own = append(own, claim)
			}
		}
	}
	return own, nil
}

// Release releases a claim held by this process. The child must already have stopped.
func (p *Placement) Release(ctx context.Context, name string, token uint64) error {
	return raftnode.Claims{Replica: p.node, Actor: p.c.Actor}.Release(ctx, name, token)
}

// Move reassigns a claim held by this process to another node that offers command. The child must
// already have stopped. If there is no such node, Move returns Unavailable and this process keeps
// the claim.
func (p *Placement) Move(ctx context.Context, name string, token uint64, command string) error {
	_, err := p.ask(ctx, placeRequest{Name: name, Command: command, From: p.c.Self, Token: token})
	return err
}
