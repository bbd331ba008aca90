// Package approval holds tool calls until a person allows them, and ensures that each approved call
// is sent at most once.
//
// The dispatcher calls [Approvals.Claim] for a call that needs an approval. Claim either returns a
// [Grant], after the approval has been marked as used on a majority of nodes, or a [Held] error. A
// held call can wait with [Approvals.Await] and then claim again. It has no state on its node, so the
// client can repeat it at any other node.
//
// The leader runs [Approvals.Announce] and [Approvals.Purge]. The package does not decide which calls
// need an approval (see server/policy/guardrail) or who can give it (see server/admin).
package approval

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/handoff"
	"github.com/mcpraft/mcpraft/server/policy/webhook"
)

// Keys seals and authenticates values. *keyring.KeyRing implements it.
type Keys interface {
	Seal(purpose string, aad, plaintext []byte) ([]byte, error)
	Open(purpose string, aad, sealed []byte) ([]byte, error)
	MAC(purpose string, parts ...[]byte) []byte
	MACs(purpose string, parts ...[]byte) [][]byte
	Verify(purpose string, mac []byte, parts ...[]byte) bool
}

// A Node provides the replicated state and alarms. *raftnode.Node implements it.
type Node interface {
	raftnode.Replica
	Raise(name, message string)
	Clear(name string)
	Now() time.Time
}

// Users describes the users who request and decide on approvals.
type Users interface {
	// IsBlocked reports whether a block applies to a stored caller.
	IsBlocked(*exchange.Caller) bool
	// Names returns the names of a user and a client for a notification.
	Names(view *fsm.View, user record.Principal, client string) map[string]string
	// Link returns the URL at which a user decides.
	Link(record.ApprovalID) string
}

// Config holds the options of an Approvals.
type Config struct {
	Actor  record.Principal // this node
	Laptop bool             // the node's owner can confirm the calls of API tokens

	Registerer prometheus.Registerer // nil disables metrics
	Logger     *slog.Logger          // nil discards logs
}

// Approvals is a node's access to the approvals of the cluster. It is safe for concurrent use.
type Approvals struct {
	node       Node
	keys       Keys
	users      Users
	handoffs   *handoff.Table
	transport  http.RoundTripper
	credential webhook.Credential

	c Config

	pending  prometheus.Gauge
	outcomes *prometheus.CounterVec
	waited   prometheus.Histogram

	toAnnounce, toPurge chan struct{} // capacity 1

	recent recentUses

	mu      sync.Mutex
	waiters map[string]map[chan struct{}]struct{} // by fsm.ApprovalKey
}

// New returns the Approvals of a node. Pass every change of the replica to Changed.
//
// handoffs holds the results that a client may have missed. transport sends notifications, and must reject
// addresses that this node is not allowed to connect to.
func New(node Node, keys Keys, users Users, handoffs *handoff.Table, transport http.RoundTripper, credential webhook.Credential, c Config) *Approvals {
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	a := &Approvals{
		node: node, keys: keys, users: users, handoffs: handoffs, transport: transport, credential: credential,
		c: c, toAnnounce: make(chan struct{}, 1), toPurge: make(chan struct{}, 1), waiters: make(map[string]map[chan struct{}]struct{}),
		recent: recentUses{until: make(map[userTool]time.Time)},
		pending: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "mcpraft_approvals_pending",
			Help: "Approval requests that wait for a decision. Only the leader reports a value other than 0.",
		}),
		outcomes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mcpraft_approvals_total",
			Help: "Changes that this node made to approvals, by outcome: requested, approved, denied, used or expired.",
		}, []string{"outcome"}),
		waited: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "mcpraft_approval_wait_seconds",
			Help:    "Time from an approval request to the decision that allowed or denied the call.",
			Buckets: []float64{5, 15, 45, 120, 600, 3600, 86400},
		}),
	}
	a.recent.addAll()
	if c.Registerer != nil {
		c.Registerer.MustRegister(a.pending, a.outcomes, a.waited)
	}
	return a
}

// Changed processes state changes from this replica (see raftnode.Node.Watch). It does not block.
func (a *Approvals) Changed(changes []fsm.Change) {
	for _, c := range changes {
		if c.Kind == fsm.ChangedObject || c.Kind == fsm.ChangedUpstream || c.Kind == fsm.ChangedDirectoryUser {
			wait.Wake(a.toPurge)
		}
		if c.Kind != fsm.ChangedApproval && c.Kind != fsm.ChangedAll {
			continue
		}
		if c.Kind == fsm.ChangedApproval {
			a.recent.add(c.Key)
		} else {
			a.recent.addAll()
		}
		wait.Wake(a.toAnnounce)
		wait.Wake(a.toPurge)
		a.mu.Lock()
		for waiter := range a.waiters[c.Key] {
			wait.Wake(waiter)
		}
		if c.Kind == fsm.ChangedAll {
			for _, waiters := range a.waiters {
				for waiter := range waiters {
					wait.Wake(waiter)
				}
			}
		}
		a.mu.Unlock()
	}
}

// watch returns a channel that receives a value after the approval changes.
func (a *Approvals) watch(id record.ApprovalID) (_ <-chan struct{}, stop func()) {
	key, changed := fsm.ApprovalKey(id), make(chan struct{}, 1)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waiters[key] == nil {
		a.waiters[key] = make(map[chan struct{}]struct{})
	}
	a.waiters[key][changed] = struct{}{}
	return changed, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if delete(a.waiters[key], changed); len(a.waiters[key]) == 0 {
			delete(a.waiters, key)
		}
	}
}

// Await waits until the approval of h is no longer pending, or ctx is done. It returns the latest
// state that it has seen.
func (a *Approvals) Await(ctx context.Context, h *Held) *Held {
	changed, stop := a.watch(h.ID)
	defer stop()
	for {
		_ = a.read(ctx, raftnode.Any, func(view *fsm.View) error { // on error, the state is unchanged
			stored, err := view.Approval(0, h.ID)
			if err == nil && stored.Binding == h.Binding {
				stored.State = stored.StateAt(view.Meta().Timeline, view.Meta().LogTime)
				h = &Held{Approval: stored, Arguments: h.Arguments, url: h.url, offsets: view.Meta().ClockOffsets}
			}
			return err
		})
		if h.State != record.ApprovalPending {
			return h
		}
		select {
		case <-changed: // also when it expires, because the leader records that
		case <-ctx.Done():
			return h
		}
	}
}

// confirmationLink returns the page on which the requester confirms a call, or "" if the requester has only an
// API token that was created for it. A model can hold that token, so the portal does not accept its confirmation.
func (a *Approvals) confirmationLink(r *record.Approval) string {
	if r.Requester.Principal.Issuer == record.TokenIssuer && len(r.Requester.Creators) > 0 && !a.c.Laptop {
		return ""
	}
	return a.users.Link(r.ID)
}

// Find returns the latest state of an approval that this node knows of, without its arguments. An
// approval that has been removed counts as expired.
func (a *Approvals) Find(ctx context.Context, id record.ApprovalID) (*Held, error) {
	h := new(Held)
	err := a.read(ctx, raftnode.Any, func(view *fsm.View) (err error) {
		if h.Approval, err = view.Approval(0, id); fault.Of(err) == fault.NotFound {
			h.Approval = record.Approval{ID: id, State: record.ApprovalExpired}
			return nil
		}
		h.offsets = view.Meta().ClockOffsets
		h.State, h.url = h.StateAt(view.Meta().Timeline, TimeIn(view, a.node.Now())), a.confirmationLink(&h.Approval)
		return err
	})
	return h, err
}

// PartyOf returns the party that a caller represents.
func PartyOf(c *exchange.Caller) record.Party {
	return record.Party{Principal: c.Principal, Creators: c.Creators}
}

// Confirm records the requester's own decision on h, which the sender of q gave by elicitation. It
// succeeds without a change if the approval has been decided in the meantime.
func (a *Approvals) Confirm(ctx context.Context, q *exchange.Request, h *Held, allow bool) error {
	d := record.Decision{By: PartyOf(&q.Caller), Allow: allow}
	if !allow {
		d.Reason = "the user declined"
	}
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	_, err := a.node.Propose(ctx, raftnode.Request{
		Actor: q.Caller.Principal, RequestID: q.ID, Origin: record.Origin{Address: q.Remote, Agent: q.Agent},
		Command: &fsm.DecideApproval{ID: h.ID, Binding: h.Binding, Decision: d},
	})
	switch fault.Of(err) {
	case 0:
		_, _ = a.Decided(ctx, h.ID) // only for the metrics
		return nil
	case fault.Precondition:
		return nil
	default:
		return notExecuted(err)
	}
}

// Decided returns an approval on which this node has just recorded a decision, and counts its
// outcome.
func (a *Approvals) Decided(ctx context.Context, id record.ApprovalID) (decided record.Approval, err error) {
	err = a.read(ctx, raftnode.Linearizable, func(view *fsm.View) (err error) {
		decided, err = view.Approval(0, id)
		return err
	})
	if n := len(decided.Decisions); err == nil && n > 0 && decided.State != record.ApprovalPending {
		last, outcome := decided.Decisions[n-1], record.ApprovalDenied
		if last.Allow {
			outcome = record.ApprovalApproved // a held call may already have used it
		}
		a.outcomes.WithLabelValues(outcome.String()).Inc()
		a.waited.Observe(last.At.Sub(decided.Created).Seconds())
	}
	return decided, err
}

// Arguments returns the arguments that an approval covers.
func (a *Approvals) Arguments(view *fsm.View, id record.ApprovalID) ([]byte, error) {
	stored, err := view.ApprovalArguments(0, id)
	if err != nil {
		return nil, err
	}
	return a.keys.Open(record.PurposeApproval, []byte(stored.Binding.String()), stored.Sealed)
}

// leaderWait is how long an operation waits for a leader.
const leaderWait = 10 * time.Second

func (a *Approvals) read(ctx context.Context, mode raftnode.ReadMode, f func(*fsm.View) error) error {
	view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: mode})
	if err != nil {
		return err
	}
	defer view.Close()
	return f(view)
}

// TimeIn returns the time for the approvals in view, given the node's time. Log time stands still in an idle cluster.
func TimeIn(view *fsm.View, now time.Time) record.LogTime {
	return view.Now(now)
}
