package audit

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
	"github.com/mcpraft/mcpraft/test/model/bubble"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// A world is a cluster whose nodes share one state, each with an audit log of its own.
type world struct {
	*solo.Replica
	t     *testing.T
	nodes map[string]*node
	sent  int

	seeded, leaderless atomic.Bool
	logBehind          atomic.Int64 // the lag of RetentionTime
}

func (w *world) RetentionTime() time.Time { return time.Now().Add(-time.Duration(w.logBehind.Load())) }

type node struct {
	*world
	*Log
	name       string
	dir        string
	disk       auditstore.Disk
	handlers   map[uint16]peer.Handler
	leaderTask func(context.Context, raftnode.Term) error
	stop       func()

	mu     sync.Mutex
	down   bool
	alarms map[string]string
}

func newWorld(t *testing.T, settings *record.AuditSettings, names ...string) *world {
	w := &world{Replica: solo.New(t), t: t, nodes: make(map[string]*node)}
	if settings != nil {
		w.Must(t, record.Principal{Issuer: "mcpraft", Subject: "root"}, &fsm.PutAuditSettings{Settings: *settings})
	}
	for _, name := range names {
		w.nodes[name] = &node{world: w, name: name, dir: t.TempDir(), alarms: make(map[string]string)}
	}
	for _, n := range w.nodes {
		n.start()
	}
	_ = wait.Sleep(t.Context(), time.Second)
	return w
}

func (n *node) start() {
	n.handlers = make(map[uint16]peer.Handler)
	var err error
	n.Log, err = New(n, fakeRedactor{}, func(_, own string) string { return own }, func(string) uint64 { return math.MaxUint64 }, Config{
		Self: n.name, Actor: record.Principal{Issuer: record.NodeIssuer, Subject: n.name}, Dir: n.dir, Disk: n.disk,
		Seeded: func(*fsm.View) (bool, error) { return n.seeded.Load(), nil },
		Logger: slog.New(slog.NewTextHandler(n.t.Output(), nil)),
	})
	if err != nil {
		n.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := n.Run(ctx); err != nil {
			n.t.Errorf("Run = %v", err)
		}
	})
	n.stop = func() {
		n.set(true)
		cancel()
		running.Wait()
		noError(n.t, n.Log.Close())
	}
	n.set(false)
	if err := n.Ready(n.t.Context()); err != nil {
		n.t.Fatal(err)
	}
}

// end stops all nodes, so that the bubble can end.
func (w *world) end() {
	for _, n := range w.nodes {
		n.stop()
	}
}

func (n *node) Status() raftnode.Status {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := raftnode.Status{Node: n.name, ClusterID: record.ID{2}}
	for name := range n.nodes {
		s.Voters = append(s.Voters, name)
	}
	for name := range n.alarms {
		s.Alarms = append(s.Alarms, raftnode.Alarm{Name: name})
	}
	return s
}

func (n *node) Read(ctx context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	if o.Mode == raftnode.Linearizable && n.leaderless.Load() {
		<-ctx.Done()
		return nil, raftnode.ReadInfo{}, ctx.Err()
	}
	return n.Replica.Read(ctx, o)
}

func (n *node) Handle(op uint16, h peer.Handler) { n.handlers[op] = h }

func (n *node) Call(ctx context.Context, to string, op uint16, body []byte) ([]byte, error) {
	other := n.nodes[to]
	if other.isDown() || n.isDown() {
		return nil, fault.New(fault.Unreachable, "%s is down", to)
	}
	return other.handlers[op](ctx, peer.From{Node: n.name}, body)
}

func (n *node) LeaderTask(_ string, run func(context.Context, raftnode.Term) error) {
	n.leaderTask = run
}

func (n *node) isDown() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.down
}

func (n *node) set(down bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down = down
}

func (n *node) Raise(alarm, message string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.alarms[alarm] = message
}

func (n *node) Clear(alarm string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.alarms, alarm)
}

// alarmed reports whether the node says that it cannot write rows.
func (n *node) alarmed() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.alarms[raftnode.AlarmAudit] != ""
}

var alice = exchange.Caller{Principal: record.Principal{Issuer: "corp", Subject: "alice"}}

func call(of exchange.Caller, args string) *exchange.Message {
	params := fmt.Sprintf(`{"name":"crm__delete","arguments":%s}`, args)
	return &exchange.Message{
		Message: mcp.Request(mcp.NumberID(1), mcp.ToolsCall, []byte(params)), Began: time.Now(), Server: "crm", Item: "delete",
		Request: &exchange.Request{ID: "r1", Caller: of, Remote: "192.0.2.1", Agent: "test", Session: "s"},
	}
}

// calls has alice call a tool n times through a node.
func (n *node) calls(times int) {
	for range times {
		m := call(alice, `{"id":1}`)
		m.Ended(mcp.Answer(m.ID(), []byte(`{}`)), nil)
		n.Message(m, "POST", "/mcp")
		n.sent++
	}
	_ = wait.Sleep(n.t.Context(), 3*time.Second)
}

// rows are the actions of the rows that a node has of a chain.
func (n *node) rows(chain string) (rows []auditstore.Row) {
	for b, err := range n.disk.Blocks(filepath.Join(n.dir, "audit", chain), nil) {
		if err != nil {
			n.t.Fatal(err)
		}
		for row, err := range b.Read(nil) {
			if err != nil {
				n.t.Fatal(err)
			}
			rows = append(rows, row)
		}
	}
	return rows
}

func (w *world) heads() map[string]record.AuditHead {
	view, _, err := w.Read(w.t.Context(), raftnode.ReadOptions{})
	if err != nil {
		w.t.Fatal(err)
	}
	defer view.Close()
	heads := make(map[string]record.AuditHead)
	for h, err := range view.AuditHeads(0) {
		if err != nil {
			w.t.Fatal(err)
		}
		heads[h.Chain] = h
	}
	return heads
}

func (w *world) has(node, chain string, want int) {
	w.t.Helper()
	if got := len(w.nodes[node].rows(chain)); got != want {
		w.t.Errorf("%s has %d rows of %s, want %d", node, got, chain, want)
	}
}

func TestEachBlockHasACopyAndIsNoted(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t, &record.AuditSettings{Calls: true}, "n1", "n2", "n3")
		defer w.end()
		n1 := w.nodes["n1"]
		n1.calls(10)
		w.has("n2", "n1", 10)
		if h := w.heads()["n1"]; h.Row != 10 || h.Copy != "n2" || h.Copied != 10 {
			t.Errorf("the cluster has noted %+v", h)
		}
		w.nodes["n2"].set(true)
		n1.calls(5)
		w.has("n2", "n1", 10)
		w.has("n3", "n1", 5) // the others are on n2, which is still a member
		w.nodes["n2"].set(false)
		n1.calls(5)
		w.has("n2", "n1", 20)
		w.has("n1", "n1", 20)
		n1.stop()
		h := w.heads()["n1"]
		report, err := auditstore.Plain.Verify(filepath.Join(n1.dir, "audit", "n1"), auditstore.Chain{Cluster: record.ID{2}, Name: "n1"}, []record.AuditHead{h})
		if err != nil || len(report.Findings) > 0 || h.Row != 20 {
			t.Errorf("verify finds %+v, %v; noted are %d rows", report, err, h.Row)
		}
	})
}

func TestANodeThatLostItsFilesBeginsANewChain(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t, &record.AuditSettings{Calls: true}, "n1", "n2")
		defer w.end()
		n1 := w.nodes["n1"]
		n1.calls(10)
		n1.stop()
		if err := os.RemoveAll(filepath.Join(n1.dir, "audit")); err != nil {
			t.Fatal(err)
		}
		n1.start()
		n1.calls(3)
		rows := n1.rows("n1.2")
		if len(rows) != 4 || rows[0].Action != "audit.begin" || rows[0].Details.Error != "files_lost" {
			t.Fatalf("the new chain has %+v", rows)
		}
		if err := os.RemoveAll(filepath.Join(n1.dir, "audit")); err != nil { // while it runs
			t.Fatal(err)
		}
		n1.calls(1)
		n1.calls(2)
		if rows := n1.rows("n1.3"); len(rows) < 3 || rows[0].Action != "audit.begin" {
			t.Errorf("the third chain has %+v", rows)
		}
		w.has("n2", "n1", 10)
		w.has("n2", "n1.2", 4)
	})
}

// A cluster that was restored from a backup does not know how far the chains were.
func TestTheNodeWithTheCopyKnowsWhatWasLost(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t, &record.AuditSettings{Calls: true}, "n1", "n2")
		defer w.end()
		n1 := w.nodes["n1"]
		n1.calls(1)
		n1.calls(1)
		n1.stop()
		if err := os.RemoveAll(filepath.Join(n1.dir, "audit")); err != nil {
			t.Fatal(err)
		}
		w.Must(t, n1.c.Actor, &fsm.AnchorAudit{Drop: []string{"n1"}})
		n1.start()
		n1.calls(1)
		n1.calls(1)
		if rows := n1.rows("n1.2"); len(rows) != 2 || rows[0].Action != "audit.begin" {
			t.Errorf("the new chain has %+v", rows)
		}
		w.has("n2", "n1", 2)
		w.has("n2", "n1.2", 2)
	})
}

func TestADiskWithoutRoomRefusesOrCounts(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t, &record.AuditSettings{Calls: true}, "n1")
		defer w.end()
		n1 := w.nodes["n1"]
		n1.calls(1)
		n1.Raise(raftnode.AlarmDisk, "full")
		_ = wait.Sleep(t.Context(), time.Second)
		n1.calls(4) // they ran already
		err := n1.Refuses()
		if fault.Of(err) != fault.Unavailable || !strings.Contains(err.Error(), "almost full") || !n1.alarmed() {
			t.Errorf("Refuses = %v, alarmed: %v", err, n1.alarmed())
		}
		w.has("n1", "n1", 1)
		n1.Clear(raftnode.AlarmDisk)
		_ = wait.Sleep(t.Context(), 5*time.Second)
		w.has("n1", "n1", 5)
		if err := n1.Refuses(); err != nil || n1.alarmed() {
			t.Errorf("there is room again: %v, alarmed: %v", err, n1.alarmed())
		}
		w.Must(t, n1.c.Actor, &fsm.PutAuditSettings{Settings: record.AuditSettings{Calls: true, Drop: true}, IfRevision: n1.Log.rules.Load().Revision})
		n1.Raise(raftnode.AlarmDisk, "full")
		_ = wait.Sleep(t.Context(), time.Second)
		n1.calls(7)
		if err := n1.Refuses(); err != nil {
			t.Errorf("rows may be dropped, and requests are refused: %v", err)
		}
		n1.Clear(raftnode.AlarmDisk)
		_ = wait.Sleep(t.Context(), time.Second)
		n1.calls(1)
		rows := n1.rows("n1")
		if i := slices.IndexFunc(rows, func(r auditstore.Row) bool { return r.Action == "audit.missing" }); len(rows) != 7 || i < 0 || rows[i].Details.Times != 7 {
			t.Errorf("rows = %+v, want one that says that 7 are missing", rows)
		}
	})
}

func TestADiskThatStandsStillIsNoticed(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t, &record.AuditSettings{Calls: true}, "n1")
		defer w.end()
		n1 := w.nodes["n1"]
		answers, stuck := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(stuck)
			_ = n1.syncing.do(func() error { <-answers; return nil })
		}()
		_ = wait.Sleep(t.Context(), time.Second)
		if err := n1.Refuses(); err != nil {
			t.Errorf("after a second: %v", err)
		}
		_ = wait.Sleep(t.Context(), 2*time.Second)
		if err := n1.Refuses(); err != nil || !n1.alarmed() {
			t.Errorf("after three seconds: %v, alarmed: %v", err, n1.alarmed())
		}
		n1.queue.mu.Lock()
		n1.queue.bytes = maxWaitingBytes
		n1.queue.mu.Unlock()
		_ = wait.Sleep(t.Context(), time.Second)
		if err := n1.Refuses(); err == nil || !strings.Contains(err.Error(), "not responded") {
			t.Errorf("with a full queue: %v", err)
		}
		close(answers)
		<-stuck
		_ = wait.Sleep(t.Context(), time.Second)
		if err := n1.Refuses(); err != nil {
			t.Errorf("the disk answers again: %v", err)
		}
	})
}

func TestRowsOfTheErasedAreTakenOutOfAllChains(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t, &record.AuditSettings{Calls: true}, "n1", "n2")
		defer w.end()
		n1, n2 := w.nodes["n1"], w.nodes["n2"]
		n1.calls(10)
		n2.stop()
		w.Must(t, n1.c.Actor, &fsm.EraseAudit{Erasure: record.Erasure{Of: record.ErasureOf("user:corp#alice")}})
		_ = wait.Sleep(t.Context(), time.Second)
		n1.calls(2)
		w.has("n1", "n1", 2)
		w.has("n2", "n1", 10)
		n2.start() // it was away
		_ = wait.Sleep(t.Context(), 2*time.Second)
		n1.calls(1)
		w.has("n2", "n1", 3) // those that came after the erasure
	})
}

func TestTheLeaderMovesRowsOfChanges(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t, &record.AuditSettings{}, "n1")
		defer w.end()
		n1 := w.nodes["n1"]
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- n1.leaderTask(ctx, 1) }()
		_ = wait.Sleep(t.Context(), 2*time.Second)
		w.Must(t, alice.Principal, &fsm.PutUpstream{Upstream: record.Upstream{Alias: "crm", Transport: "http", URL: "https://crm.example.com/mcp"}})
		_ = wait.Sleep(t.Context(), 3*time.Second)
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		rows := n1.rows("n1")
		if len(rows) == 0 {
			t.Fatal("nothing was moved")
		}
		row := RowOf("n1", &rows[len(rows)-1])
		if row.User != "user:corp#alice" || row.Action != "upstreams.put" || row.ResourceID != "crm" || !strings.HasPrefix(row.ID, "s-") {
			t.Errorf("the last row is %+v", row)
		}
	})
}

func TestTheLeaderReportsLostChangeEvents(t *testing.T) {
	if testing.Short() {
		t.Skip("it fills the log of changes twice")
	}
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t, &record.AuditSettings{}, "n1")
		defer w.end()
		change := new(fsm.ChangeAccess)
		for i := range 100 { // each event has two versions of a role
			change.PutRoles = append(change.PutRoles, record.Role{Name: fmt.Sprint("r", i), Permissions: []string{"*"}, Resources: []string{"*"}, When: strings.Repeat("x", 1900)})
		}
		for range 2 * fsm.MaxChangeBytes / 3500 / 100 {
			change.IfRevision = w.Must(t, alice.Principal, change).Revision
		}
		n1 := w.nodes["n1"]
		for range 2 {
			if _, err := n1.moveBatch(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		_ = wait.Sleep(t.Context(), 3*time.Second)
		rows := n1.rows("n1")
		isLoss := func(r auditstore.Row) bool { return r.Action == "audit.missing" }
		at := slices.IndexFunc(rows, isLoss)
		if at < 0 || slices.ContainsFunc(rows[at+1:], isLoss) {
			t.Fatal("the loss is not reported exactly once")
		}
		if lost, next := rows[at].Details.Times, RowOf("n1", &rows[at+1]).ID; next != fmt.Sprint("s-", lost+1) {
			t.Errorf("%d events are reported as lost, and the next event is %s", lost, next)
		}
	})
}

func TestALongCallHasARowWhenItBegins(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t, &record.AuditSettings{Calls: true, Rules: []record.AuditRule{{On: []string{"tool/crm/delete"}, Before: true, Arguments: record.ArgumentsPlain}}}, "n1")
		defer w.end()
		n1 := w.nodes["n1"]
		long, sure := call(alice, `{}`), call(alice, `{"id":5,"password":"p","note":"Bearer abcdefgh12345"}`)
		long.Item = "list"
		for _, m := range []*exchange.Message{long, sure} {
			if err := n1.Before(t.Context(), m); err != nil {
				t.Fatal(err)
			}
		}
		_ = wait.Sleep(t.Context(), 3*time.Second)
		rows := n1.rows("n1")
		if len(rows) != 2 || rows[0].Resource != "crm/delete" || rows[0].Details.Outcome != Began || rows[1].Resource != "crm/list" {
			t.Fatalf("rows = %+v", rows)
		}
		if got, want := string(rows[0].Details.Arguments), `{"id":5,"password":"(hidden)","note":"(hidden)"}`; got != want {
			t.Errorf("arguments = %s, want %s", got, want)
		}
		long.Ended(mcp.Answer(long.ID(), nil), nil)
		n1.Message(long, "POST", "/mcp")
		_ = wait.Sleep(t.Context(), 2*time.Second)
		if rows = n1.rows("n1"); len(rows) != 3 || rows[2].Details.Outcome != "ok" || rows[2].Details.Took < 3e6 {
			t.Errorf("rows = %+v", rows)
		}
	})
}

func TestRetriedCallFollowsTheNewSettingsAndBeginsOnce(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t, &record.AuditSettings{Calls: true}, "n1")
		defer w.end()
		n1, m := w.nodes["n1"], call(alice, `{}`)
		if err := n1.Before(t.Context(), m); err != nil {
			t.Fatal(err)
		}
		n1.rules.Store(newRules(&record.AuditSettings{Calls: true, Rules: []record.AuditRule{{On: []string{"tool/crm/delete"}, Before: true}}}))
		for range 2 {
			if err := n1.Before(t.Context(), m); err != nil || !m.Noted.(*runningCall).ahead {
				t.Fatalf("the event was not written before the call: %v", err)
			}
		}
		_ = wait.Sleep(t.Context(), 5*time.Second)
		if rows := n1.rows("n1"); len(rows) != 1 {
			t.Errorf("events of the running call = %+v", rows)
		}
	})
}

// BenchmarkRow is what a row costs away from the call's goroutine, until it is in a block.
func BenchmarkRow(b *testing.B) {
	l := &Log{queue: queue{wake: make(chan struct{}, 1)}, sealed: make(chan struct{}, 1), metrics: newMetrics(nil), log: slog.New(slog.DiscardHandler)}
	l.redactor, l.dir = fakeRedactor{}, b.TempDir()
	l.recoverCalls()
	l.rules.Store(newRules(&record.AuditSettings{Calls: true}))
	w, err := auditstore.Plain.Open(b.TempDir(), auditstore.Chain{Cluster: record.ID{1}, Name: "n1"})
	if err != nil {
		b.Fatal(err)
	}
	l.chain.Store(&chain{Writer: w, number: 1})
	m := call(alice, `{"id":1}`)
	n := rawEventOf(m, actions[mcp.ToolsCall])
	n.ended, n.endpoint = time.Now(), "/servers/crm/mcp"
	notes := make([]rawEvent, 100) // as many as come in writeEvery
	for i := range notes {
		notes[i] = n
	}
	for i := 0; b.Loop(); i++ {
		if i%len(notes) == 0 {
			l.save(b.Context(), b.Context(), notes, 0)
		}
		if i%20_000 == 0 {
			if err := l.sealNow(); err != nil {
				b.Fatal(err)
			}
		}
	}
}

// What is older than the settings want goes from the chain and its copy, and the cluster knows that it went
// by rule; the rows of a node that is gone go with it.
func TestOldRowsGoEverywhere(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t, &record.AuditSettings{Calls: true, MaxAge: uint64(time.Hour / time.Millisecond)}, "n1", "n2")
		defer w.end()
		n1 := w.nodes["n1"]
		n1.calls(3)
		_ = wait.Sleep(t.Context(), 25*time.Hour) // each day has a segment
		n1.calls(2)
		w.logBehind.Store(int64(25 * time.Hour))
		_ = wait.Sleep(t.Context(), time.Hour+3*retentionInterval) // what follows is old enough, too
		w.has("n1", "n1", 5)                                       // but only by the wall clock
		w.logBehind.Store(0)
		_ = wait.Sleep(t.Context(), 3*retentionInterval)
		w.has("n1", "n1", 2)
		w.has("n2", "n1", 2)
		h := w.heads()["n1"]
		report, err := auditstore.Plain.Verify(filepath.Join(n1.dir, "audit", "n1"), auditstore.Chain{Cluster: record.ID{2}, Name: "n1"}, []record.AuditHead{h})
		if err != nil || len(report.Findings) > 0 || h.Floor != 2 {
			t.Errorf("verify finds %+v, %v; noted is %+v", report, err, h)
		}
	})
}

func (*node) DiskStalled(time.Duration) {}
func (*node) Now() time.Time            { return time.Now() }
func (*node) CheckClock() error         { return nil }

// A fakeRedactor masks nothing.
type fakeRedactor struct{}

func (fakeRedactor) HashSession(id string) string          { return "hash of " + id }
func (fakeRedactor) HashArgument(value []byte) []byte      { return []byte{byte(len(value))} }
func (fakeRedactor) Mask(_, _ string, value []byte) []byte { return value }

// An idleWriter has no queued events.
type idleWriter struct{}

func (idleWriter) Flush() error             { return nil }
func (idleWriter) Hash(value []byte) string { return "hash of " + string(value) }
