package audit

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

var caller = record.Principal{Issuer: "https://idp.example.org", Subject: "user-7"}

func callEvent(at time.Time, request string, d auditstore.Details) *auditstore.Row {
	d.RequestID = request
	return &auditstore.Row{Time: at.UnixMicro(), User: UserOf(caller), Action: record.MayCallTools, Type: "tool", Resource: "crm/search", Details: d}
}

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func viewOf(t testing.TB, replica *solo.Replica) *fsm.View {
	view, err := replica.Machine.View()
	noError(t, err)
	t.Cleanup(func() { view.Close() })
	return view
}

func TestCallsListsEachCallOnce(t *testing.T) {
	b, start := newBench(t), time.Now().Add(-time.Hour)
	at := func(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }
	began, ok := auditstore.Details{Outcome: Began}, auditstore.Details{Outcome: "ok"}
	other := callEvent(at(8), "killed", ok)
	other.User += "0"
	b.write(t, "n1", nil,
		callEvent(at(1), "slow", began), callEvent(at(2), "killed", began), callEvent(at(3), "moved", began),
		callEvent(at(4), "moved", auditstore.Details{Outcome: "lost", Cause: callcause.NodeLost}),
		callEvent(at(5), "old", auditstore.Details{Outcome: "lost", Error: "outcome_unknown"}),
		callEvent(at(6), "login", auditstore.Details{Outcome: "refused", Cause: callcause.LoginRequired}),
		other, callEvent(at(30), "slow", ok))
	b.write(t, "n2", nil, callEvent(at(40), "moved", ok))
	view := viewOf(t, b.replica)
	for want, filter := range map[string]Filter{
		"killed old login slow moved": {Users: []string{UserOf(caller)}},
		"killed old":                  {Outcomes: []string{Began, "lost"}},
		"killed":                      {Until: at(5).UnixMicro()},
		"old":                         {Causes: []string{callcause.Errors}},
	} {
		for _, q := range []Query{{Limit: 1}, {Limit: 2, Oldest: true}, {Limit: 100}} {
			var got []string
			q.Filter = filter
			for more := true; more; more = q.After != nil {
				page, err := b.readers["n3"].Calls(t.Context(), view, &q)
				noError(t, err)
				for _, f := range page.Rows {
					got = append(got, f.Row.Details.RequestID)
				}
				q.After = page.Reached
			}
			if !q.Oldest {
				slices.Reverse(got)
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%+v: got %v, want %s", q, got, want)
			}
		}
	}
}

func TestOwnCallsDoNotRevealDeniedNames(t *testing.T) {
	b, now := newBench(t), time.Now()
	unknown := callEvent(now, "r", auditstore.Details{Outcome: "refused", Cause: callcause.UnknownName})
	unknown.Resource = "crm__search"
	stranger := callEvent(now, "r", auditstore.Details{Outcome: "ok"})
	stranger.User += "0"
	b.write(t, "n1", nil, stranger, unknown,
		callEvent(now, "r", auditstore.Details{Outcome: "refused", Cause: callcause.Denied, Denial: "role"}),
		callEvent(now, "r", auditstore.Details{Outcome: "refused", Cause: callcause.Denied, Denial: "rate_limit", Rule: "few", ErrorText: "private"}))
	r, view := b.readers["n1"], viewOf(t, b.replica)
	own, err := r.CallsOf(t.Context(), view, caller, 0)
	if err != nil || len(own.Calls) != 3 || own.Calls[1] != own.Calls[2] || own.Calls[1].Kind != "tool" || strings.Contains(fmt.Sprint(own), "private") {
		t.Errorf("got %+v, %v", own, err)
	}
	for range maxOwnSearches {
		r.ownSearches <- struct{}{}
	}
	if _, err := r.CallsOf(t.Context(), view, caller, 0); fault.Of(err) != fault.Overloaded {
		t.Errorf("a third search returned %v", err)
	}
}

func TestOwnCallsShowResolvedAndUnknownNamesAlike(t *testing.T) {
	shown := func(name, code, denial string) string {
		row := &adminapi.AuditRow{ResourceType: "tool", ResourceID: resourceID("tool", name)}
		row.Details = adminapi.AuditDetails{Outcome: "refused", Cause: code, Denial: denial, Endpoint: "/mcp"}
		return ownCallOf(nil, row).Name
	}
	long, token := strings.Repeat("x", 3000), "mcpraft_ann_"+strings.Repeat("A", 26)
	names := map[string]string{"a_b_0123abcd": "a.b", long[:37] + "_0123abcd": long[:60]} // public and upstream names
	for _, name := range []string{long, long[:maxResource-3], strings.Repeat("é", 600), strings.Repeat("_0123abcd", 114)[5:], token, token + long, "eyJhbGciOiJIUzI1.e30.x", "sk-" + long[:20] + " mcpraft_"} {
		names[name] = name
	}
	for public, own := range names {
		if unknown, denied := shown("hr__"+public, callcause.UnknownName, ""), shown("hr/"+own, callcause.Denied, "role"); unknown != denied {
			t.Errorf("an unknown name is shown as %.60q (%d bytes), and a denied name as %.60q (%d bytes)", unknown, len(unknown), denied, len(denied))
		}
	}
}

func TestOwnCallsOmitTheFormerHolderOfAnID(t *testing.T) {
	b, user := newBench(t), record.Principal{Issuer: caller.Issuer, Subject: "pat@example.org"}
	b.replica.Must(t, caller, &fsm.SignOutUser{User: user, All: true})
	b.replica.Must(t, caller, &fsm.ReleaseAddress{Email: user.Subject, From: user})
	ok := auditstore.Details{Outcome: "ok"}
	former, next := callEvent(time.Now().Add(-time.Hour), "former", ok), callEvent(time.Now(), "next", ok)
	former.User, next.User = UserOf(user), UserOf(user)
	b.write(t, "n1", nil, former, next)
	view := viewOf(t, b.replica)
	heldSince, err := view.HeldSince(0, user)
	if err != nil {
		t.Fatal(err)
	}
	own, err := b.readers["n1"].CallsOf(t.Context(), view, user, heldSince)
	if err != nil || len(own.Calls) != 1 || own.Calls[0].RequestID != "next" {
		t.Errorf("got %+v, %v", own, err)
	}
}

func TestAUserHoldsOneSearchSlot(t *testing.T) {
	b := newBench(t)
	r, view := b.readers["n1"], viewOf(t, b.replica)
	paused, resume := make(chan struct{}), make(chan struct{})
	var once atomic.Bool
	r.flush = func() error {
		if !once.Swap(true) {
			close(paused)
			<-resume
		}
		return nil
	}
	search := func(user record.Principal, want error) {
		if _, err := r.CallsOf(t.Context(), view, user, 0); !errors.Is(err, want) {
			t.Errorf("%v: got %v, want %v", user, err, want)
		}
	}
	var first sync.WaitGroup
	first.Go(func() { search(caller, nil) })
	<-paused
	search(caller, errSearchesRunning)
	search(record.Principal{Issuer: caller.Issuer, Subject: "other"}, nil)
	close(resume)
	first.Wait()
	search(caller, nil)
}

var benchEvents = flag.Int("events", 100_000, "number of events in BenchmarkCallsAround")

// writeDay writes the calls of 1,000 users over a day, in blocks of at least a second and 100 events.
// Every tenth event is the start of a slow call.
func writeDay(b *testing.B, disk auditstore.Disk, dir string, start time.Time) {
	w, err := disk.Open(filepath.Join(dir, "n1"), auditstore.Chain{Cluster: cluster, Name: "n1"})
	noError(b, err)
	random, step := rand.New(rand.NewPCG(1, 2)), 24*time.Hour/time.Duration(*benchEvents)
	var block []*auditstore.Row
	for i := range *benchEvents {
		row := callEvent(start.Add(time.Duration(i)*step), fmt.Sprintf("%016x", random.Uint64()), auditstore.Details{
			Outcome: "ok", Role: "user", Endpoint: "/mcp", Session: fmt.Sprintf("%032x", random.Uint64()), Took: random.Uint64N(50_000), Arguments: []byte(`["query","limit"]`),
		})
		row.User = UserOf(record.Principal{Issuer: caller.Issuer, Subject: fmt.Sprint("user-", random.IntN(1000))})
		if i == *benchEvents/20*10+1 { // even a small log has a slow call to find
			row.User = UserOf(caller)
		}
		if i%10 == 1 && len(block) > 0 {
			began := block[len(block)-1]
			began.User, began.Details.RequestID, began.Details.Outcome = row.User, row.Details.RequestID, Began
		}
		if block = append(block, row); len(block) >= max(100, *benchEvents/86400) || i == *benchEvents-1 {
			noError(b, w.Append(block...))
			_, err := w.Seal()
			noError(b, err)
			block = block[:0]
		}
	}
	noError(b, w.Close())
}

// BenchmarkCallsAround finds one user's calls within five minutes of a time, in one node's encrypted log.
func BenchmarkCallsAround(b *testing.B) {
	root, err := seal.NewKey()
	noError(b, err)
	keys, err := atrest.Create(atrest.Place{FS: vfs.NewMem()}, atrest.Settings{Mode: atrest.Encrypt, Roots: seal.NewRing(root)}, true)
	noError(b, err)
	disk, dir, middle := auditstore.Disk{Keys: keys}, b.TempDir(), time.Now().Add(-12*time.Hour)
	writeDay(b, disk, dir, middle.Add(-12*time.Hour))
	r := NewReader(asked{&net{handlers: make(map[string]peer.Handler)}, "n1"}, idleWriter{}, ReaderConfig{Self: "n1", Dir: dir, Disk: disk})
	view := viewOf(b, solo.New(b))
	filter := Filter{Users: []string{UserOf(caller)}, Since: middle.Add(-5 * time.Minute).UnixMicro(), Until: middle.Add(5 * time.Minute).UnixMicro()}
	for b.Loop() {
		found, err := r.Calls(b.Context(), view, &Query{Filter: filter, Limit: MaxFound})
		if err != nil || len(found.Rows) == 0 || found.Reached != nil || len(found.Missing) > 0 {
			b.Fatalf("got %+v, %v", found, err)
		}
		b.ReportMetric(float64(len(found.Rows)), "calls")
	}
}
