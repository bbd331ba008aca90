// Package task stores tool calls that outlive their request, so that a client can poll for the result
// at any node.
//
// A node that waits for an upstream's response owns the task through a [Run], which [Tasks.Start] and
// [Tasks.Adopt] return. The owner is part of the replicated record, and the state machine rejects
// results from any other process. If the owner fails, the leader releases its tasks.
// A task with a [Checkpoint] then waits until the client's next poll adopts it,
// because only a client's request has the credentials to continue. Any other task fails. A tool is
// never started twice.
//
// [Claims] builds the guardrail action once on the same records and owners.
//
// The package does not send requests to upstreams or authorize callers (see server/calls/router). The
// stored formats are specified in docs/format/tasks.md.
package task

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/calls/defaults"
)

// Limits for the retention of a task after it has ended.
const (
	MinRetention = time.Minute // so that a client that asks for less can still fetch the result
	MaxRetention = 24 * time.Hour
)

const (
	maxRunTime = 25 * time.Hour // of one owner; longer than any call to an upstream

	leaderWait  = 3 * time.Second // for a commit that a client waits for
	confirmWait = time.Second     // for the leader to confirm that a running task is up to date
)

// A Node is the cluster node that tasks are stored through. *raftnode.Node implements it.
type Node interface {
	raftnode.Replica
	Handle(op uint16, h peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
	Watch(func(changes []fsm.Change))
	LeaderTask(name string, run func(context.Context, raftnode.Term) error)
}

// Keys seals values. *keyring.KeyRing implements it.
type Keys interface {
	Seal(purpose string, aad, plaintext []byte) ([]byte, error)
	Open(purpose string, aad, sealed []byte) ([]byte, error)
	MACs(purpose string, parts ...[]byte) [][]byte // under every key of the ring
}

// Config holds the options of Tasks.
type Config struct {
	Retention time.Duration // 0 means defaults.TaskRetention
	MaxResult int           // in bytes; 0 means record.MaxTaskResult

	Registerer prometheus.Registerer // nil disables metrics
	Logger     *slog.Logger          // nil discards logs
}

// Tasks is a node's access to the tasks of the cluster. It is safe for concurrent use.
type Tasks struct {
	node  Node
	keys  Keys
	self  record.TaskOwner // this process
	actor record.Principal // this node
	c     Config

	active, stored prometheus.Gauge
	events         *prometheus.CounterVec

	mu       sync.Mutex
	runs     map[record.TaskID]*Run                // limited by fsm.MaxActiveTasks
	watchers map[string]map[chan struct{}]struct{} // by fsm.TaskKey
	read     map[record.TaskID]bool                // results to mark as read; at most maxQueued
	orphans  map[record.TaskID]bool                // tasks that this process may own without a Run; at most maxQueued
	unsent   map[record.TaskID]time.Time           // see queueUnsent; at most maxQueued
	draining bool

	evicting sync.Mutex
	recheck  chan struct{} // capacity 1
}

// New returns the Tasks of a node. It registers its peer operation and its leader task, and starts
// watching the state. The caller must call Run.
func New(node Node, keys Keys, self record.TaskOwner, actor record.Principal, c Config) *Tasks {
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	c.Retention = cmp.Or(c.Retention, defaults.TaskRetention)
	c.MaxResult = cmp.Or(c.MaxResult, record.MaxTaskResult)
	t := &Tasks{
		node: node, keys: keys, self: self, actor: actor,
		c: c, runs: make(map[record.TaskID]*Run), watchers: make(map[string]map[chan struct{}]struct{}),
		read: make(map[record.TaskID]bool), orphans: make(map[record.TaskID]bool), unsent: make(map[record.TaskID]time.Time), recheck: make(chan struct{}, 1),
		active: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "mcpraft_tasks_active",
			Help: "Tasks that have not ended, including calls under the guardrail action once. Only the leader reports a value other than 0.",
		}),
		stored: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "mcpraft_tasks_stored_bytes",
			Help: "Size of the stored requests and results of tasks. Only the leader reports a value other than 0.",
		}),
		events: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mcpraft_task_events_total",
			Help: "Changes that this node made to tasks, by event: created, rejected, adopted, released, completed, failed or cancelled.",
		}, []string{"event"}),
	}
	if c.Registerer != nil {
		c.Registerer.MustRegister(t.active, t.stored, t.events)
	}
	node.Handle(opProcess.ServedBy(func(context.Context, peer.From, struct{}) (record.ID, error) { return self.Process, nil }))
	node.Watch(t.changed)
	node.LeaderTask("tasks", t.lead)
	return t
}

// A Task is a stored task with its request and state in plaintext.
type Task struct {
	record.Task
	Request Request
	State   State // zero after the task has ended

	Offsets record.ClockOffsets // convert its times to dates
}

// newID returns a 48-bit timestamp followed by 80 random bits. An ID is not a secret, because each
// request for a task is authorized.
func newID() (id record.TaskID) {
	binary.BigEndian.PutUint64(id[:], uint64(time.Now().UnixMilli())<<16)
	rand.Read(id[6:])
	return id
}

// Get returns a task. It reflects every earlier change, unless no leader responds. The error is
// fault.NotFound only if the leader has confirmed that the task does not exist.
func (t *Tasks) Get(ctx context.Context, id record.TaskID) (*Task, error) {
	local, err := t.load(ctx, id, raftnode.ReadOptions{Mode: raftnode.Any})
	wait := confirmWait
	switch {
	case fault.Of(err) == fault.NotFound:
		wait = leaderWait
	case err != nil:
		return nil, err
	case !local.Status.Active():
		return local, nil
	}
	confirming, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	current, err := t.load(confirming, id, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	switch {
	case err == nil:
		return current, nil
	case fault.Of(err) == fault.NotFound:
		return nil, err
	case local != nil:
		return local, nil
	default:
		return nil, fault.New(fault.Unavailable, "cannot look up the task: %v", err).WithHint("try again, or try another node").After(time.Second)
	}
}

func (t *Tasks) load(ctx context.Context, id record.TaskID, o raftnode.ReadOptions) (*Task, error) {
	view, _, err := t.node.Read(ctx, o)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	return t.open(view, id)
}

func (t *Tasks) open(view *fsm.View, id record.TaskID) (_ *Task, err error) {
	task := &Task{Offsets: view.Meta().ClockOffsets}
	if task.Task, err = view.Task(0, id); err != nil {
		return nil, err
	}
	if task.Status.Active() && task.Timeline != view.Meta().Timeline { // the call may have continued after the backup
		task.Status, task.Reason, task.Task.State = record.TaskFailed, record.TaskRestored, nil
	}
	if task.IsClaim() && task.Bytes == 0 { // a restore has carried it forward
		return task, nil
	}
	request, err := t.page(view, id, 0)
	if err == nil {
		err = record.Unmarshal(request, &task.Request)
	}
	if err == nil && task.Task.State != nil {
		task.State, err = t.openState(id, task.Task.State)
	}
	if err != nil {
		return nil, err
	}
	return task, nil
}

// changed processes state changes from this replica. It does not block.
func (t *Tasks) changed(changes []fsm.Change) {
	for _, c := range changes {
		if c.Kind != fsm.ChangedTask && c.Kind != fsm.ChangedAll {
			continue
		}
		t.mu.Lock()
		for watcher := range t.watchers[c.Key] {
			wait.Wake(watcher)
		}
		if c.Kind == fsm.ChangedAll {
			for _, watchers := range t.watchers {
				for watcher := range watchers {
					wait.Wake(watcher)
				}
			}
		}
		t.mu.Unlock()
	}
}

// Watch returns a channel that receives a value after the task changes on this node, until stop is
// called.
func (t *Tasks) Watch(id record.TaskID) (_ <-chan struct{}, stop func()) {
	key, changed := fsm.TaskKey(id), make(chan struct{}, 1)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.watchers[key] == nil {
		t.watchers[key] = make(map[chan struct{}]struct{})
	}
	t.watchers[key][changed] = struct{}{}
	return changed, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if delete(t.watchers[key], changed); len(t.watchers[key]) == 0 {
			delete(t.watchers, key)
		}
	}
}

func (t *Tasks) propose(ctx context.Context, command fsm.Command) (raftnode.Receipt, error) {
	return t.node.Propose(ctx, raftnode.Request{Actor: t.actor, Command: command})
}

// mayHaveApplied reports whether a command can have taken effect although Propose returned err.
func mayHaveApplied(err error) bool {
	return fault.Of(err) == fault.OutcomeUnknown || fault.Of(err) == fault.Timeout
}
