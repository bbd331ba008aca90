package session

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// backendStories are told of each backend.
var backendStories = append(promiseStories(), []clusterStory{
	{"a session expires when it is not used, and not while it is used or open on another node", expiryIsTheSame},
	{"a list has each session once, in order, and names the nodes that did not answer", listIsWhole},
	{"a change is told to who follows the session on another node", changesAreFollowed},
}...)

// logStories are about the log and its leader, and so of replicated sessions only.
var logStories = []clusterStory{
	{"a node that is behind waits for the session", laggingNodeWaits},
	{"404 needs proof, and until then it is 503", notFoundNeedsProof},
	{"a known session needs no leader", knownSessionNeedsNoLeader},
	{"a change between read and store is not lost", invalidationRace},
	{"a node that ends a session does not know it afterwards", endWaitsForItsNode},
	{"without a leader a session is refused after five seconds", creationNeedsLeader},
	{"a second look finds all live sessions among the known and the new", secondLookIsWhole},
	{"nodes that were apart agree again", partedNodesAgree},
	{"who is late to take a call over does not", lateTakerGetsNothing},
	{"without a leader the client is told to come back", comeBackLater},
	{"short calls have no record, answered ones none any more", recordsAreRare},
}

// homeStories are about what only a node that alone has sessions does.
var homeStories = []clusterStory{
	{"token, settings, wish and connection choose the backend", backendIsChosen},
	{"until the cluster's version has risen all sessions are replicated", newIDsNeedAMemberRecord},
	{"a damaged folder is put aside, with an alarm until it is removed", damagedFolderIsPutAside},
	{"a full disk takes no new session, and keeps the others", fullDiskTakesNoSession},
	{"a session that was open when its node lost power goes on with its call", callOutlivesItsHome},
	{"streams on other nodes end with a session in memory", streamsEndWithTheirHome},
	{"an end that another node did not hear of is found by its next visit", missedEndIsFound},
	{"a node that stops lets go what its sessions in memory hold", stoppingLetsGo},
	{"a home takes no other commands than those about a session", homeTakesOnlyChanges},
}

// mishaps are what the rows of the table of promises say happens to node a, which has opened the session id.
var mishaps = map[string]func(w *world, id string){
	"has crashed":    func(w *world, _ string) { w.die(w.node("a")) },
	"has restarted":  func(w *world, _ string) { w.start("a") },
	"is unreachable": func(w *world, id string) { w.cutOff(id, time.Second) },
	"reconnects within 30 s": func(w *world, id string) {
		w.cutOff(id, abandonAfter-time.Second)
		w.mend()
	},
	"has been unreachable for 30 s": func(w *world, id string) { w.cutOff(id, abandonAfter) },
	"reconnects after 30 s": func(w *world, id string) {
		w.cutOff(id, abandonAfter)
		_, _ = w.node("b").Get(w.ctx, id, alice) // and c, which has not been asked, agrees
		w.mend()
	},
	"was removed from the cluster": func(w *world, id string) {
		w.cutOff(id, 0)
		w.Remove("a")
		time.Sleep(nodesFor)
	},
	"restarted with a different disk": func(w *world, _ string) {
		w.die(w.node("a"))
		w.Remove("a")
		delete(w.disks, "a")
		w.start("a")
		w.Announce()
	},
	"has a damaged session directory": func(w *world, _ string) {
		w.die(w.node("a"))
		w.damage("a", "")
		w.start("a")
	},
	"is in a cluster without a leader": func(w *world, _ string) { w.Change(func() { w.Leaderless = true }) },
}

// cutOff parts node a from the others, which are asked for the session, and lets time pass.
func (w *world) cutOff(id string, d time.Duration) {
	w.Change(func() { w.node("a").Isolated = true })
	for _, name := range []string{"b", "c"} {
		_, _ = w.node(name).Get(w.ctx, id, alice)
	}
	time.Sleep(d)
}

func (w *world) mend() {
	w.Change(func() { w.node("a").Isolated = false })
	time.Sleep(pollInterval + time.Second)
}

// damage overwrites the middle of those files in a node's folder of sessions whose names have that end.
func (w *world) damage(node, suffix string) (damaged int) {
	disk := w.disks[node]
	var walk func(dir string)
	walk = func(dir string) {
		names, _ := disk.List(dir) // a file has none
		for _, name := range names {
			path := disk.PathJoin(dir, name)
			info, err := disk.Stat(path)
			if err == nil && info.IsDir() {
				walk(path)
				continue
			}
			if err != nil || info.Size() == 0 || !strings.HasSuffix(name, suffix) {
				continue
			}
			f, err := disk.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
			if err == nil {
				_, err = f.WriteAt([]byte("????"), info.Size()/8)
			}
			if err != nil || f.Sync() != nil || f.Close() != nil {
				w.t.Fatalf("damaging %s: %v", path, err)
			}
			damaged++
		}
	}
	walk("sessions")
	return damaged
}

// promiseStories has one for each row of the table in docs/guides/sessions.md.
func promiseStories() (list []clusterStory) {
	page, err := os.ReadFile("../../../docs/guides/sessions.md")
	_, table, _ := strings.Cut(string(page), "| The node that opened the session | `memory` | `node` | `replicated` |\n| --- | --- | --- | --- |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	for row := range strings.Lines(table) {
		cells := strings.Split(strings.Trim(row, "| \n"), " | ")
		list = append(list, clusterStory{"the node that opened it " + cells[0], func(t *testing.T, w *world) {
			keepsPromises(t, w, mishaps[cells[0]], cells[w.backend])
		}})
	}
	rows := len(list)
	return append(list, clusterStory{"the table of promises is whole", func(t *testing.T, _ *world) {
		if rows != len(mishaps) {
			t.Errorf("it has %d rows, want %d: %v", rows, len(mishaps), err)
		}
	}})
}

func keepsPromises(t *testing.T, w *world, mishap func(*world, string), want string) {
	id := w.node("a").begin(alice, mcp.V20250618)
	if err := w.node("b").SetLogLevel(w.ctx, w.node("b").get(id, alice), "debug"); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	mishap(w, id)
	for _, name := range []string{"b", "c"} {
		l, err := w.node(name).Get(w.ctx, id, alice)
		got := "continues"
		switch e := fault.As(err); {
		case err == nil && l.Record.LogLevel != "debug":
			got = "a session that has lost a change"
		case err == nil:
		case e.Kind.Status() == 404:
			got = "404"
		case e.Kind.Status() == 503 && e.RetryAfter > 0:
			got = "503"
		default:
			got = err.Error()
		}
		if got != want {
			t.Errorf("on %s: %s, want %s", name, got, want)
		}
	}
}

// state is that of a session as node c finds it, "gone" if there is no record.
func (w *world) state(id string) string {
	r, err := w.node("c").Record(w.ctx, recordOf(id))
	if fault.Of(err) == fault.NotFound {
		return "gone"
	}
	if err != nil {
		w.t.Fatal(err)
	}
	return r.State.String()
}

func expiryIsTheSame(t *testing.T, w *world) {
	w.settle(func(s *record.SessionSettings) { s.TTL, s.TombstoneTTL = 60_000, 60_000 })
	a, b := w.node("a"), w.node("b")
	go func() { _ = NewExpiry(a.Node, alice, testKeys{}, ignore, ExpiryConfig{}).Run(a.ctx, 0) }()
	for _, n := range w.nodes {
		go func() { _ = n.cluster.activity.Run(n.ctx) }()
	}
	idle, used, listening := a.begin(alice, mcp.V20250618), a.begin(alice, mcp.V20250618), a.begin(alice, mcp.V20250618)
	end := b.listen(listening, new(wire), ListenOptions{})
	for minute := range 4 {
		time.Sleep(55 * time.Second)
		b.get(used, alice)
		if want := []string{"initializing", "dead", "gone", "gone"}[minute]; w.state(idle) != want {
			t.Errorf("after %d times 55 s the idle session is %s, want %s", minute+1, w.state(idle), want)
		}
	}
	if got := w.state(listening); got != "active" {
		t.Errorf("the session with a stream is %s", got)
	}
	_ = end()
	time.Sleep(2 * time.Minute)
	for _, id := range []string{used, listening} {
		_, err := b.Get(w.ctx, id, alice)
		wantKind(t, err, fault.NotFound, "a session that was left")
	}
}

func (w *world) list(q Query) (ids, silent []string) {
	n := w.node("c")
	view, _, err := n.Read(w.ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		w.t.Fatal(err)
	}
	defer view.Close()
	all, missing := n.List(w.ctx, view, q)
	for r, err := range all {
		if err != nil {
			w.t.Fatal(err)
		}
		if q.Keeps(&r) {
			ids = append(ids, r.ID)
		}
	}
	return ids, missing()
}

func listIsWhole(t *testing.T, w *world) {
	w.settle(func(s *record.SessionSettings) { s.MaxPerPrincipal = 1000 })
	var all, ofA, ofBob []string
	for i := range listRecords + 10 { // more than one part
		ofA = append(ofA, recordOf(w.node("a").begin(alice, mcp.V20250618)))
		if i%50 == 0 {
			replicated, err := w.node("b").Create(w.ctx, draft(bob, mcp.V20250618))
			if err != nil {
				t.Fatal(err)
			}
			ofBob = append(ofBob, recordOf(replicated), recordOf(w.node("b").begin(bob, mcp.V20250618)), recordOf(w.node("c").begin(bob, mcp.V20250618)))
		}
	}
	slices.Sort(ofBob)
	all = slices.Sorted(slices.Values(slices.Concat(ofA, ofBob)))
	for _, c := range []struct {
		q    Query
		want []string
	}{
		{Query{}, all},
		{Query{After: all[99]}, all[100:]},
		{Query{User: &bob}, ofBob},
		{Query{Hash: Hash(ofA[7])[:8]}, ofA[7:8]},
		{Query{State: record.Dead}, nil},
	} {
		if got, silent := w.list(c.q); !slices.Equal(got, c.want) || silent != nil {
			t.Errorf("%+v: %d sessions, want %d; silent: %v", c.q, len(got), len(c.want), silent)
		}
	}
	w.die(w.node("a"))
	want, wantSilent := ofBob, []string{"a"}
	if w.backend == record.BackendReplicated {
		want = all
	}
	if got, silent := w.list(Query{}); !slices.Equal(got, want) || !slices.Equal(silent, wantSilent) {
		t.Errorf("without a: %d sessions, want %d; silent: %v", len(got), len(want), silent)
	}
}

func changesAreFollowed(t *testing.T, w *world) {
	b, c := w.node("b"), w.node("c")
	id := w.node("a").begin(alice, mcp.V20250618)
	b.get(id, alice)
	changed, stop := b.Follow(recordOf(id))
	defer stop()
	time.Sleep(time.Second)
	<-changed
	if err := c.Subscribe(w.ctx, c.get(id, alice), "files", "note://a", record.EventUpdate); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	if uris, _ := b.Subscribed(recordOf(id), "files"); len(changed) != 1 || !slices.Equal(uris, []string{"note://a"}) {
		t.Errorf("told %d times; subscribed to %v", len(changed), uris)
	}
}

func (n *testNode) chosen(c Choice) record.Backend {
	id, err := n.NewID(n.ctx, c)
	if err != nil {
		n.w.t.Fatal(err)
	}
	return BackendOf(id)
}

func backendIsChosen(t *testing.T, w *world) {
	const memory, node, replicated = record.BackendMemory, record.BackendNode, record.BackendReplicated
	for _, c := range []struct {
		settings record.Backend
		Choice
		want record.Backend
	}{
		{0, Choice{}, replicated},
		{node, Choice{}, node},
		{0, Choice{Token: memory}, memory},
		{memory, Choice{Token: replicated}, replicated},
		{0, Choice{Wish: node}, node},
		{memory, Choice{Wish: replicated}, memory},
		{0, Choice{Token: node, Wish: replicated}, node},
		{0, Choice{Token: node, Wish: memory}, memory},
		{0, Choice{Token: replicated, Connected: true}, memory},
	} {
		w.settle(func(s *record.SessionSettings) { s.Backend = c.settings })
		if got := w.node("a").chosen(c.Choice); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func newIDsNeedAMemberRecord(t *testing.T, w *world) {
	choice := Choice{Wish: record.BackendMemory, Connected: true}
	if got := w.node("a").chosen(choice); got != record.BackendMemory {
		t.Errorf("on a member: %v", got)
	}
	if got := w.start("new").chosen(choice); got != record.BackendReplicated {
		t.Errorf("on a node that the others have no record of: %v", got)
	}
}

func (n *testNode) alarm() string {
	synctest.Wait()
	for _, a := range n.Status().Alarms {
		if a.Name == raftnode.AlarmSessions {
			return a.Message
		}
	}
	return ""
}

func damagedFolderIsPutAside(t *testing.T, w *world) {
	for _, file := range []string{"CURRENT", ".sst"} {
		lost := w.node("a").begin(alice, mcp.V20250618)
		if alarm := w.start("a").alarm(); alarm != "" { // which has moved the records into tables
			t.Errorf("a sound folder: %s", alarm)
		}
		w.die(w.node("a"))
		if w.damage("a", file) == 0 {
			t.Fatalf("there is no %s", file)
		}
		a := w.start("a")
		if alarm := a.alarm(); !strings.Contains(alarm, "remove sessions.damaged") {
			t.Errorf("%s: the alarm is %q", file, alarm)
		}
		_, err := a.Get(w.ctx, lost, alice)
		wantKind(t, err, fault.NotFound, "a session of the damaged folder")
		kept := a.begin(alice, mcp.V20250618)
		if a = w.start("a"); a.alarm() == "" {
			t.Errorf("%s: a restart has ended the alarm", file)
		}
		a.get(kept, alice)
		if err := w.disks["a"].RemoveAll("sessions.damaged"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(maintenanceInterval)
		if alarm := a.alarm(); alarm != "" {
			t.Errorf("%s: without the folder: %s", file, alarm)
		}
		a.begin(alice, mcp.V20250618) // syncs are what a restart keeps
		if dir, err := w.disks["a"].OpenDir(""); err != nil || dir.Sync() != nil || dir.Close() != nil {
			t.Fatal(err)
		}
	}
}

func fullDiskTakesNoSession(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20250618)
	w.Change(func() { a.Full = true })
	_, err := a.open(w.ctx, draft(alice, mcp.V20250618))
	wantKind(t, err, fault.Overloaded, "a new session")
	if err := a.End(w.ctx, a.get(id, alice), nil); err != nil {
		t.Errorf("ending one: %v", err)
	}
	w.backend = record.BackendMemory
	a.begin(alice, mcp.V20250618)
}

func callOutlivesItsHome(t *testing.T, w *world) {
	a, first := w.node("a"), new(wire)
	id := a.begin(alice, mcp.V20251125)
	a.call(id, "7", first).Reached(ResumePoint{Alias: "demo", Protocol: "2025-11-25", Request: "1", LastEventID: "up-3"})
	time.Sleep(shortCall + time.Second)
	w.start("a")
	second := new(wire)
	err := w.node("b").Listen(w.ctx, w.node("b").get(id, alice), second, ListenOptions{
		LastEventID: first.lastID(),
		Resume:      func(c *Call, _ ResumePoint) (*mcp.Message, error) { return answerTo(c.Request()), nil },
	})
	if got := second.messages(); err != nil || len(got) != 1 || got[0].Err() != nil || got[0].ID() != "7" {
		t.Errorf("the rest of the call: %v, %v", second.seen(), err)
	}
}

// listening opens a GET stream on b, and gives where its error comes.
func (w *world) listening(id string) <-chan error {
	b, ended := w.node("b"), make(chan error, 1)
	l := b.get(id, alice)
	go func() { ended <- b.Listen(b.ctx, l, new(wire), ListenOptions{}) }()
	synctest.Wait()
	return ended
}

func streamsEndWithTheirHome(t *testing.T, w *world) {
	stays := w.listening(w.node("a").begin(alice, mcp.V20250618))
	w.backend = record.BackendMemory
	ends := w.listening(w.node("a").begin(alice, mcp.V20250618))
	w.die(w.node("a"))
	time.Sleep(pollInterval + time.Second)
	if len(stays) != 0 || len(ends) != 1 {
		t.Fatalf("ended: %d of the backend node, %d of memory", len(stays), len(ends))
	}
	wantKind(t, <-ends, fault.NotFound, "the stream of a session in memory")
}

func missedEndIsFound(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20250618)
	ended := w.listening(id)
	w.Change(func() { a.Isolated = true })
	if err := a.End(w.ctx, a.get(id, alice), nil); err != nil {
		t.Fatal(err)
	}
	if synctest.Wait(); len(ended) != 0 {
		t.Fatal("b has heard of it")
	}
	w.mend()
	if len(ended) != 1 || a.isExported(recordOf(id)) {
		t.Errorf("streams that ended: %d; lent: %v", len(ended), a.isExported(recordOf(id)))
	}
}

func stoppingLetsGo(t *testing.T, w *world) {
	told := make(chan string, 2)
	a := w.start("a", func(c *setup) {
		c.LetGo = func(_ context.Context, l *Live) { told <- BackendOf(l.Record.ID).String() }
	})
	for _, w.backend = range []record.Backend{record.BackendNode, record.BackendMemory} {
		d := draft(alice, mcp.V20250618)
		d.Attachments = []record.Attachment{{Alias: "demo", Session: []byte("up")}}
		if _, err := a.open(w.ctx, d); err != nil {
			t.Fatal(err)
		}
	}
	a.Drain(w.ctx)
	if len(told) != 1 || <-told != "memory" {
		t.Error("want the session in memory let go, and the other kept")
	}
}

func homeTakesOnlyChanges(t *testing.T, w *world) {
	id := recordOf(w.node("a").begin(alice, mcp.V20250618))
	_, err := w.node("b").Change(w.ctx, id, raftnode.Request{Actor: alice, Command: &fsm.PutSessionSettings{Settings: record.DefaultSessionSettings()}})
	if err == nil || !strings.Contains(err.Error(), "does not change an existing session") {
		t.Errorf("settings from another node: %v", err)
	}
}
