package guardrail

import (
	"cmp"
	"context"
	"encoding/binary"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/policy/webhook"
)

// Alarm is raised on a node while an external check fails there.
const Alarm = "guardrail"

// Alarms raises and clears the alarms of a node.
type Alarms interface {
	Raise(name, message string)
	Clear(name string)
}

// Upstreams describes the upstreams whose messages are inspected.
type Upstreams interface {
	// ListedName is a record.NameLookup.
	ListedName(alias, own string) string
	// Secrets returns the secrets that an upstream receives from all callers.
	Secrets(ctx context.Context, alias string) []string
	// InSkill reports whether a resource of an upstream is a file of a skill.
	InSkill(alias, uri string) bool
}

// Config holds the options of a Guardrails.
type Config struct {
	Actor       record.Principal  // this node
	IssuerNames map[string]string // configured names of the trusted issuers, by URL
	Capacity    *capacity.Node    // for the overload alarm; can be nil

	Registerer prometheus.Registerer // nil disables metrics
	Logger     *slog.Logger          // nil discards logs
}

// Guardrails maintains a node's compiled guardrails. It is safe for concurrent use. A nil Guardrails
// has no guardrails.
type Guardrails struct {
	replica        Replica
	alarms         Alarms
	upstreams      Upstreams
	listedName     record.NameLookup // of upstreams
	isAdmin        func(*exchange.Caller) bool
	transport      http.RoundTripper
	readCredential webhook.Credential

	c       Config
	metrics *metrics

	current atomic.Pointer[Set] // nil after a change, until the next load
	latest  atomic.Pointer[Set] // the result of the last load, even if it is out of date
	loading sync.Mutex

	announced atomic.Pointer[Schemas] // see Load

	mu      sync.Mutex // orders the stores to current; never held while blocking
	changes uint64

	alarm sync.Mutex // orders the updates of Alarm

	taintChanged chan struct{} // capacity 1
}

// A Set is an immutable snapshot of all guardrails.
type Set struct {
	g       *Guardrails
	rules   []*Rule // sorted by name
	schemas *Schemas
	masks   bool // a rule has detectors
}

var noGuardrails Set

// A Replica is the state of a node, with the time by which its records expire.
type Replica interface {
	raftnode.Replica
	Now() time.Time
}

// New returns the Guardrails of a node. Pass every change of the replica to Changed.
//
// isAdmin reports whether the creator of an API token is a full administrator. transport sends external
// checks, and must reject addresses that this node is not allowed to connect to.
func New(
	replica Replica, alarms Alarms, upstreams Upstreams, isAdmin func(*exchange.Caller) bool,
	transport http.RoundTripper, credential webhook.Credential, c Config,
) *Guardrails {
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	g := &Guardrails{
		replica: replica, alarms: alarms, upstreams: upstreams, listedName: upstreams.ListedName, isAdmin: isAdmin, transport: transport, readCredential: credential,
		c: c, metrics: newMetrics(c.Registerer), taintChanged: make(chan struct{}, 1),
	}
	g.latest.Store(&noGuardrails)
	return g
}

var kindPrefix = string(binary.BigEndian.AppendUint16(nil, record.GuardrailKind.ID))

// Changed processes state changes from this replica (see raftnode.Node.Watch). It does not block.
func (g *Guardrails) Changed(changes []fsm.Change) {
	for _, c := range changes {
		if c.Kind == fsm.ChangedAll || c.Kind == fsm.ChangedTaint {
			wait.Wake(g.taintChanged)
		}
		if c.Kind == fsm.ChangedAll || c.Kind == fsm.ChangedObject && strings.HasPrefix(c.Key, kindPrefix) {
			g.mu.Lock()
			g.changes++
			g.current.Store(nil)
			g.mu.Unlock()
		}
	}
}

// Now returns a Set that includes every change that this replica has reported. Between changes, it
// costs one atomic load.
func (g *Guardrails) Now(ctx context.Context) (*Set, error) {
	if s := g.current.Load(); s != nil {
		return s, nil
	}
	g.loading.Lock()
	defer g.loading.Unlock()
	g.mu.Lock()
	s, changes := g.current.Load(), g.changes
	g.mu.Unlock()
	if s != nil {
		return s, nil
	}
	s, err := g.load(ctx)
	if err != nil {
		return nil, fault.New(fault.Unavailable, "cannot read the guardrails: %v", err).WithHint("try again, or use another node")
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.changes == changes {
		g.current.Store(s)
	}
	return s, nil
}

// load compiles the stored guardrails. An unchanged guardrail retains its counters and its circuit
// breaker.
func (g *Guardrails) load(ctx context.Context) (*Set, error) {
	view, _, err := g.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	old, s := g.latest.Load(), &Set{g: g}
	for o, err := range view.Objects(0, record.GuardrailKind, "") {
		if err != nil {
			return nil, err
		}
		r := old.find(o.Name)
		if r == nil || r.Revision != o.Revision {
			spec, err := o.Decode()
			if err != nil {
				return nil, err
			}
			r = newRule(g.c.Capacity, o.Name, o.Revision, spec.(*record.Guardrail))
			r.updated = o.Updated
			r.counters.bind(g.metrics, o.Name)
		}
		s.rules, s.masks = append(s.rules, r), s.masks || r.detectors != nil
	}
	for _, r := range old.rules {
		if s.find(r.Name) == nil {
			g.metrics.delete(r.Name)
		}
	}
	s.schemas = newSchemas(s, old.schemas)
	g.latest.Store(s)
	g.updateAlarm()
	return s, nil
}

func (s *Set) find(name string) *Rule {
	if i, ok := slices.BinarySearchFunc(s.rules, name, func(r *Rule, name string) int { return cmp.Compare(r.Name, name) }); ok {
		return s.rules[i]
	}
	return nil
}

// Load brings the guardrails up to date. It calls schemasChanged if the result of Schemas differs from
// the result at the previous Load.
func (g *Guardrails) Load(ctx context.Context, schemasChanged func()) error {
	s, err := g.Now(ctx)
	if err == nil && g.announced.Swap(s.schemas) != s.schemas {
		schemasChanged()
	}
	return err
}

// Counts returns this node's counters, sorted by name.
func (g *Guardrails) Counts(ctx context.Context) ([]adminapi.GuardrailCounts, error) {
	s, err := g.Now(ctx)
	if err != nil {
		return nil, err
	}
	list := make([]adminapi.GuardrailCounts, len(s.rules))
	for i, r := range s.rules {
		c := &r.counters
		list[i] = adminapi.GuardrailCounts{
			Name: r.Name, Checks: c.checks.Load(), Matches: c.matches.Load(), Errors: c.errors.Load(),
			Seconds: time.Duration(c.nanoseconds.Load()).Seconds(), Failure: r.service.failure(),
		}
	}
	return list, nil
}

// maxAlarmed is the number of guardrails that Alarm names.
const maxAlarmed = 3

func (g *Guardrails) updateAlarm() {
	g.alarm.Lock()
	defer g.alarm.Unlock()
	var failing []string
	for _, r := range g.latest.Load().rules {
		if why := r.service.failure(); why != "" && len(failing) < maxAlarmed {
			failing = append(failing, "the check of guardrail "+r.Name+" fails: "+why)
		}
	}
	if len(failing) == 0 {
		g.alarms.Clear(Alarm)
		return
	}
	g.alarms.Raise(Alarm, strings.Join(failing, "; ")+"; repair the service, or change the guardrail")
}
