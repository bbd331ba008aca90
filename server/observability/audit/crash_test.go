package audit

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

// send starts a call to a tool. All calls share a request ID, as the calls of a batch do.
func (n *node) send(tool string) *exchange.Message {
	m := call(alice, `{}`)
	m.Item = tool
	noError(n.t, n.Before(n.t.Context(), m))
	return m
}

func (n *node) finish(m *exchange.Message) {
	m.Ended(mcp.Answer(m.ID(), []byte(`{}`)), nil)
	n.Message(m, "POST", "/mcp")
}

func (n *node) sleep(d time.Duration) { _ = wait.Sleep(n.t.Context(), d) }

// kill stops the node, and leaves its files as they were before the stop.
func (n *node) kill() {
	synctest.Wait()
	image := n.t.TempDir()
	noError(n.t, os.CopyFS(image, os.DirFS(n.dir)))
	n.stop()
	n.dir = image
	n.Clear(raftnode.AlarmDisk)
}

func (n *node) runningFile() string { return filepath.Join(DirIn(n.dir), "running") }

func (n *node) readRunningFile() []byte {
	data, err := os.ReadFile(n.runningFile())
	noError(n.t, err)
	return data
}

// outcomes returns the resource and outcome of each event of a call, in sorted order.
func (n *node) outcomes() (list []string) {
	n.sleep(3 * time.Second)
	chains, err := auditstore.Chains(DirIn(n.dir))
	noError(n.t, err)
	for _, chain := range chains {
		for _, row := range n.rows(chain) {
			if row.Action != "audit.begin" {
				list = append(list, row.Resource+" "+row.Details.Outcome)
			}
		}
	}
	slices.Sort(list)
	return list
}

func TestKilledNodeReportsEachCallOnce(t *testing.T) {
	for name, c := range map[string]struct {
		run  func(n *node)
		want []string
	}{
		"first call, without a chain": {func(n *node) { n.send("a"); n.kill() }, []string{"crm/a lost"}},
		"event is written":            {func(n *node) { n.finish(n.send("a")); n.kill() }, []string{"crm/a ok"}},
		"long call":                   {func(n *node) { n.send("a"); n.sleep(3 * time.Second); n.kill() }, []string{"crm/a began"}},
		"clean stop":                  {func(n *node) { n.finish(n.send("a")); n.stop() }, []string{"crm/a ok"}},
		"stop during a call":          {func(n *node) { n.send("a"); n.stop() }, []string{"crm/a lost"}},
		"rule omits the call":         {func(n *node) { n.send("quiet"); n.kill() }, nil},
		"rule writes ahead":           {func(n *node) { n.send("ahead"); n.kill() }, []string{"crm/ahead began"}},
		"event is still queued": {func(n *node) {
			n.finish(n.send("a"))
			synctest.Wait() // the writer pauses after a batch
			n.finish(n.send("b"))
			n.kill()
		}, []string{"crm/a ok", "crm/b lost"}},
		"identical calls of a batch": {func(n *node) {
			n.send("a")
			n.finish(n.send("a"))
			n.kill()
		}, []string{"crm/a lost", "crm/a ok"}},
		"stop with a full disk": {func(n *node) {
			n.Raise(raftnode.AlarmDisk, "full")
			n.sleep(time.Second)
			n.finish(n.send("a"))
			n.stop()
			n.Clear(raftnode.AlarmDisk)
		}, []string{"crm/a lost"}},
		"call is sent twice": {func(n *node) {
			noError(n.t, n.Before(n.t.Context(), n.send("a")))
			n.kill()
		}, []string{"crm/a lost"}},
		"call is sent again after its event": {func(n *node) {
			m := n.send("a")
			n.finish(m)
			synctest.Wait()
			noError(n.t, n.Before(n.t.Context(), m))
			n.kill()
		}, []string{"crm/a lost", "crm/a ok"}},
		"call becomes a task": {func(n *node) {
			m := n.send("a")
			noError(n.t, n.Before(n.t.Context(), new(*m)))
			m.Continued = true
			n.finish(m)
			n.kill()
		}, []string{"crm/a lost"}},
		"file is older than the chain": {func(n *node) {
			a, b := n.send("a"), n.send("b")
			n.send("c")
			older := n.readRunningFile()
			n.finish(a)
			noError(n.t, n.Flush()) // a is in a block, and b in a journal
			n.finish(b)
			n.kill()
			noError(n.t, os.WriteFile(n.runningFile(), older, 0o600))
		}, []string{"crm/a ok", "crm/b ok", "crm/c lost"}},
		"crash before the recovery writes": {func(n *node) {
			n.send("a")
			n.kill()
			n.leaderless.Store(true)
			n.start()
			n.kill()
			n.leaderless.Store(false)
		}, []string{"crm/a lost"}},
		"crash before the recovery releases": {func(n *node) {
			n.send("a")
			n.kill()
			older := n.readRunningFile()
			n.start()
			n.kill()
			noError(n.t, os.WriteFile(n.runningFile(), older, 0o600))
		}, []string{"crm/a lost"}},
		"file was removed earlier": {func(n *node) {
			noError(n.t, os.Remove(n.runningFile()))
			n.sleep(2 * time.Second)
			n.send("a")
			n.kill()
		}, []string{"crm/a lost"}},
		"log is imported": {func(n *node) {
			n.send("a")
			n.kill()
			from := n.dir
			n.dir = n.t.TempDir()
			for range 2 {
				_, _, err := Import(n.disk, from, n.dir)
				noError(n.t, err)
			}
		}, []string{"crm/a lost"}},
		"user is erased": {func(n *node) {
			n.calls(1)
			n.send("a")
			n.Must(n.t, n.c.Actor, &fsm.EraseAudit{Erasure: record.Erasure{Of: record.ErasureOf("user:corp#alice")}})
			n.sleep(longCallThreshold * 19 / 20) // the erasure is complete
			n.kill()
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				w := newWorld(t, &record.AuditSettings{Calls: true, Rules: []record.AuditRule{
					{On: []string{"tool/crm/quiet"}, Level: record.AuditNone}, {On: []string{"tool/crm/ahead"}, Before: true},
				}}, "n1")
				defer w.end()
				n := w.nodes["n1"]
				c.run(n)
				for range 2 {
					n.start()
					if got := n.outcomes(); !slices.Equal(got, c.want) {
						t.Fatalf("events = %q, want %q", got, c.want)
					}
					if bytes.Contains(n.readRunningFile(), []byte("alice")) {
						t.Fatal("the file still has an entry")
					}
					n.kill()
				}
			})
		})
	}
}

func TestRunningCallSurvivesAKeyRotationEncrypted(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t, &record.AuditSettings{Calls: true}, "n1")
		defer w.end()
		n := w.nodes["n1"]
		n.stop()
		n.disk = encryptedDisk(t)
		n.start()
		keys := n.disk.Keys.(*atrest.Store)
		noError(t, keys.Follow(1))
		n.send("old")
		if bytes.Contains(n.readRunningFile(), []byte("alice")) {
			t.Error("the file names the user")
		}
		noError(t, keys.Follow(2))
		noError(t, keys.Settle(t.Context(), 1<<30, atrest.Part{Measure: n.Measure, Reseal: n.Reseal}))
		began := n.send("new").Began
		n.kill()
		n.start()
		if got, want := n.outcomes(), []string{"crm/new lost", "crm/old began"}; !slices.Equal(got, want) {
			t.Fatalf("events = %q, want %q", got, want)
		}
		row := n.rows("n1")[1]
		if d := row.Details; row.User != "user:corp#alice" || row.Time != began.UnixMicro() || row.Address != "192.0.2.1" ||
			d.Cause != callcause.NodeLost || d.RequestID != "r1" || d.Session != "hash of s" || d.Endpoint != "/mcp" {
			t.Errorf("event = %+v", row)
		}
	})
}

func TestCallIsRejectedWithoutTheFileUnlessEventsAreDropped(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t, &record.AuditSettings{Calls: true}, "n1")
		defer w.end()
		n := w.nodes["n1"]
		n.stop()
		noError(t, os.Remove(n.runningFile()))
		noError(t, os.Symlink("missing/running", n.runningFile())) // cannot be created
		n.start()
		n.sleep(time.Second)
		if err := n.Before(t.Context(), call(alice, `{}`)); fault.Of(err) != fault.Unavailable || n.Refuses() == nil || !n.alarmed() {
			t.Errorf("Before = %v, Refuses = %v, alarmed: %v", err, n.Refuses(), n.alarmed())
		}
		n.rules.Store(newRules(&record.AuditSettings{Calls: true, Drop: true}))
		n.send("a")
		noError(t, os.Remove(n.runningFile()))
		if n.sleep(2 * time.Second); n.alarmed() {
			t.Error("the alarm remains")
		}
	})
}

// A hashingRedactor spends about as much on a session as the node does.
type hashingRedactor struct{ fakeRedactor }

func (hashingRedactor) HashSession(id string) string {
	sum := sha256.Sum256([]byte(id))
	return hex.EncodeToString(sum[:16])
}

// BenchmarkMessage measures what a call pays before its event is built. A prompt has no entry in the file
// of running calls, so it is the baseline.
func BenchmarkMessage(b *testing.B) {
	for _, c := range []struct {
		name, method string
		disk         auditstore.Disk
	}{{"prompt", mcp.PromptsGet, auditstore.Plain}, {"tool", mcp.ToolsCall, auditstore.Plain}, {"encrypted", mcp.ToolsCall, encryptedDisk(b)}} {
		b.Run(c.name, func(b *testing.B) {
			l := &Log{queue: queue{wake: make(chan struct{}, 1)}, redactor: hashingRedactor{}, dir: b.TempDir(), c: Config{Disk: c.disk}}
			l.recoverCalls()
			l.reserve(true)
			defer l.Close()
			l.rules.Store(newRules(&record.AuditSettings{Calls: true}))
			m := call(alice, `{"id":1}`)
			m.Message, m.Role = mcp.Request(m.ID(), c.method, m.Params()), "sales"
			m.Request.ID, m.Request.Agent, m.Request.Alias = "5c1f0a9be27d4c31-1234567", "example-agent/2.1.0 (linux; x64) mcp-sdk/1.24.0", "crm"
			var spare []rawEvent
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				m.Noted = nil
				if err := l.Before(b.Context(), m); err != nil {
					b.Fatal(err)
				}
				l.Message(m, "POST", "/mcp")
				if i%100 == 0 {
					spare, _ = l.queue.take(spare)
					l.release(spare)
					l.file.Checkpoint("n1", uint64(i))
				}
			}
		})
	}
}
