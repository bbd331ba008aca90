package usage

import (
	"cmp"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

const day = 24 * time.Hour

// A fixture is a Recorder on one replica, whose servers crm and wiki have the tools read and write.
type fixture struct {
	*Recorder
	t        testing.TB
	replica  *solo.Replica
	mode     record.UsageMode
	listings *catalog.Snapshot
	now      time.Time // of calls and reports
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{t: t, replica: solo.New(t), mode: record.UsageUsers, now: time.Now()}
	f.Recorder = New(f.replica, func() record.UsageMode { return f.mode }, func() *catalog.Snapshot { return f.listings }, Config{
		Actor: record.Principal{Issuer: record.NodeIssuer, Subject: "n1"}, Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler),
	})
	f.addServer("crm")
	f.addServer("wiki")
	f.list("read", "write")
	return f
}

func (f *fixture) must(err error) {
	if f.t.Helper(); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) apply(c fsm.Command) { f.replica.Must(f.t, f.c.Actor, c) }

func (f *fixture) addServer(alias string) {
	f.apply(&fsm.PutUpstream{Upstream: record.Upstream{Alias: alias, Transport: "http", URL: "https://" + alias + ".example/mcp"}})
}

func (f *fixture) list(tools ...string) {
	var items []record.ListItem
	for _, name := range tools {
		items = append(items, record.ListItem{Kind: catalog.Tool, Name: name, Raw: []byte(`{"inputSchema":{"type":"object"}}`)})
	}
	listing := func(alias string) *catalog.Slice {
		return catalog.NewSlice(&record.Slice{ID: record.SliceID{Alias: alias}, Listed: record.LogTimeAt(f.now)}, items)
	}
	f.listings = catalog.NewSnapshot(catalog.NewView(listing("crm"), listing("wiki")), new(record.HiddenTools), nil, nil)
}

func (f *fixture) call(user, server, tool string, groups ...string) *exchange.Message {
	caller := exchange.Caller{Principal: record.Principal{Issuer: "corp", Subject: user}, Method: auth.MethodJWT, ClientID: "editor", Groups: groups}
	return &exchange.Message{
		Message: mcp.Request(mcp.NumberID(1), mcp.ToolsCall, []byte(`{}`)), Request: &exchange.Request{Caller: caller.Identified()},
		Server: server, Item: tool, Began: f.now,
	}
}

func (f *fixture) history() *History {
	f.must(f.commit(f.t.Context(), true))
	view, _, err := f.replica.Read(f.t.Context(), raftnode.ReadOptions{Mode: raftnode.Any})
	f.must(err)
	f.t.Cleanup(view.Close)
	return &History{View: view, Now: f.now, Catalog: f.listings, SeesUsers: true, Sees: func(record.PatternKind, string) bool { return true }}
}

func (f *fixture) report(r adminapi.UsageRequest) adminapi.UsageReport {
	r.Since = cmp.Or(r.Since, "1000d")
	q, err := ParseQuery(&r, f.now)
	f.must(err)
	report, err := f.history().Report(f.t.Context(), q)
	f.must(err)
	return report
}

// expect compares the keys, calls and users of a report's rows.
func (f *fixture) expect(by, want string) {
	f.t.Helper()
	var rows []string
	for _, r := range f.report(adminapi.UsageRequest{By: by}).Items {
		rows = append(rows, strings.Join(strings.Fields(fmt.Sprintln(r.Server, r.Tool, r.User, r.Group, r.Client, r.Calls, r.Users)), " "))
	}
	if got := strings.Join(rows, ", "); got != want {
		f.t.Errorf("by %s: %s, want %s", by, got, want)
	}
}

func TestCountingNeitherAllocatesNorCommits(t *testing.T) {
	f := newFixture(t)
	m, commits := f.call("a", "crm", "read"), len(f.replica.Log())
	f.must(f.commit(t.Context(), false))
	if n := testing.AllocsPerRun(99, func() { f.Count(m) }); n != 0 || len(f.replica.Log()) != commits {
		t.Errorf("%v allocations for each call, and %d commits", n, len(f.replica.Log())-commits)
	}
	f.expect("tool", "crm read 100 1")
}

func TestClientsCannotCreateRowsOrFailABatch(t *testing.T) {
	f := newFixture(t)
	for _, name := range []string{"x", "y", record.UsagePrompts} {
		f.Count(f.call("a", "crm", name))
		m := f.call("a", name, "read")
		m.Outcome.Result, m.Request.Alias = exchange.Refused, name
		f.Count(m)
	}
	f.Count(f.call("b", "crm", "read", strings.Repeat("g", 1<<20)))
	f.Count(f.call("c", "crm", "read", "\xff"))
	f.expect("tool,user", "(unknown) (unknown) user:corp#a 3 1, crm (unknown) user:corp#a 3 1, crm read (other) 2 0")
}

func TestTotalsModeProposesNoIdentity(t *testing.T) {
	f := newFixture(t)
	for _, f.mode = range []record.UsageMode{record.UsageTotals, record.UsageOff} {
		f.Count(f.call("private", "crm", "read", "private"))
	}
	f.expect("tool,user", "crm read (anonymous) 1 0")
	if data, _ := record.Encode(f.replica.Log()); strings.Contains(string(data), "private") {
		t.Error("the log names the user")
	}
}

func TestLargeTalliesSpanSeveralCommands(t *testing.T) {
	f := newFixture(t)
	for i := range 1200 {
		f.Count(f.call(fmt.Sprint(i), "crm", "read", strings.Repeat("g", i)))
	}
	f.expect("tool", "crm read 1200 1200")
}

func TestFailedCommitsWaitOrBecomeGaps(t *testing.T) {
	for kind, calls := range map[fault.Kind]uint64{fault.NoLeader: 2, fault.OutcomeUnknown: 1} {
		f := newFixture(t)
		f.Count(f.call("a", "crm", "read"))
		f.must(f.prepare(t.Context(), false))
		f.replica.Break(fault.New(kind, "broken"))
		err := f.commit(t.Context(), false)
		f.replica.Break(nil)
		f.now = time.Now()
		f.Count(f.call("a", "crm", "read"))
		if r := f.report(adminapi.UsageRequest{}); err == nil || r.Total.Calls != calls || len(r.Coverage.Gaps) != int(2-calls) {
			t.Errorf("after %v: error %v, %d calls, gaps %v", kind, err, r.Total.Calls, r.Coverage.Gaps)
		}
	}
}

func TestOldMonthsAreRemoved(t *testing.T) {
	f := newFixture(t)
	now := f.now
	for _, age := range []time.Duration{470 * day, 390 * day, 0} {
		f.now = now.Add(-age)
		f.Count(f.call("a", "crm", "read"))
	}
	f.expect("tool", "crm read 3 1")
	f.must(f.maintain(t.Context(), 0))
	f.expect("tool", "crm read 2 1")

	today := record.DayOf(now)
	for oldest, want := range map[int]int{-5: -4, 0: 0} {
		full := record.UsageHistory{Bytes: fsm.MaxUsageBytes, Months: []record.Day{today.Month(oldest)}}
		if got := firstRetained(&full, today); got != today.Month(want) {
			t.Errorf("a full history from %v is retained from %v", full.Months, got)
		}
	}
}

func TestReleaseErasesUncommittedCounts(t *testing.T) {
	f := newFixture(t)
	user := record.Principal{Issuer: "corp", Subject: "a@example.org"}
	countAfter := func(delay time.Duration) {
		f.Count(f.call(user.Subject, "crm", "read"))
		f.tally.from = f.now.Add(delay)
	}
	f.apply(&fsm.ObserveUsers{Observations: []fsm.Observation{{User: user}}})
	countAfter(time.Hour) // as on a partitioned node, which applies the release late
	f.apply(&fsm.ReleaseAddress{Email: user.Subject, From: user})
	f.expect("user", "(erased) 1 0")
	countAfter(0) // a call that was in flight
	f.expect("user", "(erased) 2 0")
	countAfter(time.Hour) // the next owner of the address
	f.expect("user", "(erased) 2 0, user:corp#a@example.org 1 1")
}
