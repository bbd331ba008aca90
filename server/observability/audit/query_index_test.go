package audit

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// fakeKeys is a auditstore.Sealer that only adds its key as a prefix. Key 0 disables it.
type fakeKeys struct {
	key   byte
	delay time.Duration // of each Open
	opens atomic.Int64
}

func (k *fakeKeys) Sealing() bool              { return k.key != 0 }
func (k *fakeKeys) Current(sealed []byte) bool { return sealed[0] == k.key }

func (k *fakeKeys) Seal(dst, plain, _ []byte) ([]byte, error) {
	return append(append(dst, k.key), plain...), nil
}

func (k *fakeKeys) Open(sealed, _ []byte) ([]byte, error) {
	if k.opens.Add(1); k.delay > 0 {
		<-time.After(k.delay)
	}
	return sealed[1:], nil
}

// A randomLog is one chain of random events on the node n1.
type randomLog struct {
	*Reader
	t       *testing.T
	random  *rand.Rand
	keys    *fakeKeys
	chain   string
	writer  *auditstore.Writer
	now     int64
	changes uint64
}

func newRandomLog(t *testing.T, seed uint64, chain string) *randomLog {
	l := &randomLog{t: t, random: rand.New(rand.NewPCG(seed, 0)), keys: &fakeKeys{key: 1}, chain: chain}
	l.Reader = NewReader(asked{&net{handlers: make(map[string]peer.Handler)}, "n1"}, idleWriter{}, ReaderConfig{Self: "n1", Dir: t.TempDir(), Disk: auditstore.Disk{Keys: l.keys}})
	var err error
	l.writer, err = l.disk.Open(filepath.Join(l.dir, chain), auditstore.Chain{Cluster: cluster, Name: chain})
	l.must(err)
	t.Cleanup(func() { l.must(l.writer.Close()) })
	for range 3 {
		l.now += (24 * time.Hour).Microseconds()
		l.write(12)
	}
	return l
}

func (l *randomLog) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *randomLog) pick(values ...string) string { return values[l.random.IntN(len(values))] }

// mostly returns usual so often that many batches lack the other values.
func (l *randomLog) mostly(usual string, rare ...string) string {
	if l.random.IntN(150) > 0 {
		return usual
	}
	return l.pick(rare...)
}

func (l *randomLog) event() *auditstore.Row {
	r := &auditstore.Row{
		Time: l.now + l.random.Int64N(30)*1e5, User: l.mostly("user:a#u", "user:a#v", "user:b#w", ""),
		Action: l.mostly("tools.call", "prompts.get", "upstreams.put"), Type: l.mostly("tool", "resource", "prompt"),
		Resource: l.mostly("crm/get", "crm/a.b", "erp/get", "erp/\x00"),
		Details: auditstore.Details{
			Outcome: l.mostly("ok", Outcomes...), Error: l.pick("", "-32000"), Client: l.mostly("", "desk"), Endpoint: l.mostly("/mcp", adminEndpoint),
			RequestID: l.mostly("r0", "r1", "r2"), Task: l.mostly("", "t1"), Denial: l.mostly("", "role"),
			Cause: l.mostly("", callcause.NodeLost), Guardrails: l.mostly("", `[{"guardrail":"pii"}]`),
		},
	}
	if l.random.IntN(200) == 0 {
		l.changes++
		change := record.ChangeRow{Number: l.changes, At: record.LogTimeAt(time.UnixMicro(r.Time)), On: "upstream/erp", RequestID: "r2"}
		change.Origin.Action = "upstreams.put"
		data, err := record.Marshal(&change)
		l.must(err)
		return &auditstore.Row{Time: r.Time, Details: auditstore.Details{Change: data}}
	}
	return r
}

// write adds blocks, of which four fill a batch.
func (l *randomLog) write(blocks int) {
	for range blocks {
		l.now += 1e6
		rows := make([]*auditstore.Row, 64+l.random.IntN(8))
		for i := range rows {
			rows[i] = l.event()
		}
		l.must(l.writer.Append(rows...))
		_, err := l.writer.Seal()
		l.must(err)
	}
}

func (l *randomLog) filter() (f Filter) {
	setters := []func(){
		func() {
			f.Users = strings.Split(l.pick("user:a#v", "user:a#v,user:b#w", "", "issuer:b", "client:a#desk"), ",")
		},
		func() { f.On = l.pick("server/erp", "tool/crm/a_b", "tool/erp/*", "upstream/erp", "prompt/crm/get") },
		func() { f.Action = l.pick("prompts.*", "*.put") },
		func() { f.On, f.Outcome = "server/erp", "ok" },
		func() { f.Outcomes = []string{"failed", "lost"} },
		func() {
			f.Causes = []string{l.pick(callcause.Errors, callcause.RPCError, callcause.Denied, callcause.NodeLost)}
		},
		func() { f.Denials = []string{"role"} },
		func() { f.IDs = strings.Split(l.pick("r1", "r2", "t1", "r1,t1", ""), ",") },
		func() { f.Guardrail = "pii" },
		func() { f.Text = "desk" },
		func() { f.Chain, f.Number = l.pick(auditstore.Changes, l.chain), l.random.Uint64N(l.changes+1) },
		func() { f.Calls, f.HiddenReads, f.Since = true, []string{"tools.call"}, l.now-l.random.Int64N(9e6) },
	}
	for range 1 + l.random.IntN(3)/2 {
		setters[l.random.IntN(len(setters))]()
	}
	return f
}

func (l *randomLog) erase(user string) {
	if _, err := l.writer.Erase(func(r *auditstore.Row) bool { return r.User == user }); fault.Of(err) != fault.Integrity {
		l.must(err)
	}
}

func (l *randomLog) reseal() {
	l.keys.key = (l.keys.key + 1) % 3
	for step, err := l.writer.Reseal(""); step.Segment != "" || err != nil; step, err = l.writer.Reseal(step.Segment) {
		l.must(err)
	}
}

func (l *randomLog) trim() {
	_, err := l.writer.Trim(func(next auditstore.Head, _ int64) bool { return next.Number < 20 })
	l.must(err)
}

func (l *randomLog) damage() {
	spans, err := auditstore.Spans(filepath.Join(l.dir, l.chain))
	l.must(err)
	for _, span := range spans {
		data, err := os.ReadFile(span.Path)
		l.must(err)
		data[100+l.random.IntN(len(data)-100)]++
		l.must(os.WriteFile(span.Path, data, 0o600))
	}
}

// scan evaluates q without batches or the index.
func (l *randomLog) scan(q Query) (rows []adminapi.AuditRow, damage []string) {
	m, err := q.Filter.matcher()
	l.must(err)
	text := &textMatcher{words: strings.Fields(q.Filter.Text)}
	for b, err := range l.disk.Blocks(filepath.Join(l.dir, l.chain), m.mayMatchBlock) {
		if err != nil {
			damage = append(damage, "n1: "+fault.As(err).Message)
			continue
		}
		for r, err := range b.Read(m.mayMatch) {
			if row := RowOf(l.chain, &r); err == nil && m.match(&row) && text.match(row) {
				rows = append(rows, row)
			}
		}
	}
	slices.SortFunc(rows, func(a, b adminapi.AuditRow) int { return order{q.Oldest}.compare(positionOf(&a), positionOf(&b)) })
	return rows, damage
}

func (l *randomLog) pages(q Query) (rows []adminapi.AuditRow, damage []string) {
	for q.Chains = []string{l.chain}; ; q.Limit *= 2 {
		a, err := l.searchLocal(l.t.Context(), &q)
		l.must(err)
		for _, f := range a.Rows {
			rows = append(rows, f.Row)
		}
		if damage, q.After = append(damage, a.Missing...), a.Reached; q.After == nil {
			slices.Sort(damage)
			return rows, slices.Compact(damage)
		}
	}
}

func TestSearchesReturnTheSameAsAFullScan(t *testing.T) {
	seeds := uint64(12)
	if testing.Short() {
		seeds = 2
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			l := newRandomLog(t, seed, []string{"n1", "n2"}[seed%2]) // n2 is a copy
			l.slots = make(cpuSlots, 1+seed%4)
			if seed%3 == 1 {
				l.index.free = 15_000
			}
			steps := []func(){l.reseal, l.reseal, l.trim, l.damage, l.index.prune, func() { l.write(6) }, func() { l.erase("user:a#v") }}
			for _, step := range l.random.Perm(len(steps)) {
				l.prebuild(t.Context())
				steps[step]()
				for i := range 10 {
					q := Query{Filter: l.filter(), Oldest: l.random.IntN(2) == 0, Limit: 1 + l.random.IntN(20)}
					if i == 0 { // skips as many batches as possible, and must still report damage
						q.Filter = Filter{IDs: []string{"none"}}
					}
					got, damage := l.pages(q)
					want, wantDamage := l.scan(q)
					if !reflect.DeepEqual(got, want) || q.Filter.Since == 0 && !slices.Equal(damage, wantDamage) {
						t.Fatalf("step %d, %+v: %d events and %q, want %d and %q", step, q, len(got), damage, len(want), wantDamage)
					}
					if l.index.free < 0 {
						t.Fatalf("the index exceeds its limit by %d bytes", -l.index.free)
					}
				}
			}
		})
	}
}

// inVirtualTime writes the log outside the bubble, because the first use of the compressor creates a
// global channel.
func inVirtualTime(t *testing.T, test func(*testing.T, *randomLog)) {
	l := *newRandomLog(t, 1, "n1")
	synctest.Test(t, func(t *testing.T) {
		l.t, l.slots = t, make(cpuSlots, cap(l.slots))
		test(t, &l)
	})
}

func TestIndexIsBuiltInTheBackgroundAndDropsErasedUsers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *randomLog) {
		go func() { _ = l.Run(t.Context()) }()
		l.pages(Query{Limit: 1, Filter: Filter{Action: "none"}})
		if _, err := l.writer.Erase(func(r *auditstore.Row) bool { return r.User == "user:a#u" || r.Resource == "erp/\x00" }); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		for path, s := range l.index.segments {
			if strings.Contains(strings.Join(s.keys, ""), "user:a#u") {
				t.Errorf("the index of %s has the erased user", path)
			}
		}
		l.keys.opens.Store(0)
		for _, f := range []Filter{{On: "server/none"}, {Users: []string{"user:a#u"}}, {Action: "*.remove"}, {Outcomes: []string{"none"}}} {
			f.Until = l.now - time.Hour.Microseconds()
			if l.pages(Query{Limit: 1, Filter: f}); l.keys.opens.Load() > 0 {
				t.Fatalf("%+v decrypted %d blocks, want none", f, l.keys.opens.Load())
			}
		}
	})
}

func TestSearchesShareHalfOfTheCores(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *randomLog) {
		l.keys.delay = time.Second
		half := max(runtime.GOMAXPROCS(0)/2, 1)
		var long sync.WaitGroup
		var finished atomic.Bool
		for range half + 1 {
			long.Go(func() {
				l.pages(Query{Limit: 1, Filter: Filter{Text: "none"}})
				finished.Store(true)
			})
		}
		synctest.Wait()
		if running := l.keys.opens.Load(); running != int64(half) {
			t.Errorf("%d steps are running, want %d", running, half)
		}
		rows, _ := l.pages(Query{Limit: 1, Filter: Filter{Chain: "n1", Number: l.writer.Head().First, Since: l.now}})
		if len(rows) != 1 || half == 1 && finished.Load() { // with more slots, no search of this log is long
			t.Errorf("a short search found %d events; a long search finished first: %v", len(rows), finished.Load())
		}
		long.Wait()
	})
}

func TestExpiredSearchDoesNotMoveItsCursorBack(t *testing.T) {
	l := newRandomLog(t, 1, "n1")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, oldest := range []bool{false, true} {
		after := Position{l.now, "n1", 7}
		a, err := l.searchLocal(ctx, &Query{Limit: 1, Oldest: oldest, After: &after})
		l.must(err)
		if *a.Reached != after || len(a.Kept) != 1 {
			t.Errorf("reached %v in %v, want %v in one chain", a.Reached, a.Kept, after)
		}
	}
}
