package audit

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// A net are nodes that ask each other.
type net struct {
	handlers map[string]peer.Handler // by node and operation
	away     map[string]bool
}

type asked struct {
	*net
	self string
}

func (a asked) Handle(op uint16, serve peer.Handler) { a.handlers[fmt.Sprint(a.self, op)] = serve }

func (a asked) Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error) {
	if a.away[node] {
		return nil, errors.New("no connection")
	}
	return a.handlers[fmt.Sprint(node, op)](ctx, peer.From{}, body)
}

// A bench is a cluster of three nodes whose files are written by the test.
type bench struct {
	*net
	replica *solo.Replica
	readers map[string]*Reader
	dirs    map[string]string
	chains  map[string]*auditstore.Writer // by node and chain
	heads   map[string]record.AuditHead
}

var cluster = record.ID{2}

func newBench(t *testing.T) *bench {
	b := &bench{
		net: &net{handlers: make(map[string]peer.Handler), away: make(map[string]bool)}, replica: solo.NewAt(t, 1), heads: make(map[string]record.AuditHead),
		readers: make(map[string]*Reader), dirs: make(map[string]string), chains: make(map[string]*auditstore.Writer),
	}
	for i, node := range []string{"n1", "n2", "n3"} {
		b.replica.Must(t, record.Principal{Issuer: "node", Subject: node}, &fsm.PutMember{Member: record.Member{
			Node: node, Disk: record.ID{byte(i + 1)}, Process: record.ID{byte(i + 1)}, PeerAddr: "a:1", Supports: fsm.MaxVersion,
		}})
		b.dirs[node] = t.TempDir()
		b.readers[node] = NewReader(asked{b.net, node}, idleWriter{}, ReaderConfig{Self: node, Dir: b.dirs[node]})
	}
	b.replica.Must(t, record.Principal{Issuer: "node", Subject: "n1"}, &fsm.SetClusterVersion{Version: fsm.MaxVersion}) // last, so that the members have no events
	return b
}

// write adds a block with rows to a chain, on its node and where there is a copy.
func (b *bench) write(t *testing.T, chain string, copies []string, rows ...*auditstore.Row) {
	t.Helper()
	blocks := b.seal(t, nodeOf(chain), chain, rows)
	for _, node := range copies {
		for _, block := range blocks {
			if err := b.writer(t, node, chain).Put(block); err != nil {
				t.Fatal(err)
			}
		}
	}
	last := blocks[len(blocks)-1]
	b.replica.Must(t, record.Principal{Issuer: "node", Subject: "n1"}, &fsm.AnchorAudit{Heads: []record.AuditHead{{Chain: chain, Block: last.Number, Hash: last.Hash, Row: last.Last()}}})
}

func (b *bench) seal(t *testing.T, node, chain string, rows []*auditstore.Row) []*auditstore.Block {
	t.Helper()
	w := b.writer(t, node, chain)
	if err := w.Append(rows...); err != nil {
		t.Fatal(err)
	}
	blocks, err := w.Seal()
	if err != nil {
		t.Fatal(err)
	}
	return blocks
}

func (b *bench) writer(t *testing.T, node, chain string) *auditstore.Writer {
	t.Helper()
	key := node + "/" + chain
	if b.chains[key] == nil {
		w, err := auditstore.Plain.Open(filepath.Join(b.dirs[node], chain), auditstore.Chain{Cluster: cluster, Name: chain})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := w.Close(); err != nil {
				t.Error(err)
			}
		})
		b.chains[key] = w
	}
	return b.chains[key]
}

// find asks a node page by page.
func (b *bench) find(t *testing.T, node string, q Query) (ids, missing []string) {
	t.Helper()
	view, err := b.replica.Machine.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	for {
		a, err := b.readers[node].Find(t.Context(), view, &q)
		if err != nil {
			t.Fatal(err)
		}
		if len(a.Rows) > q.Limit {
			t.Errorf("%d rows, the limit is %d", len(a.Rows), q.Limit)
		}
		for _, f := range a.Rows {
			ids = append(ids, f.Row.ID)
		}
		missing = a.Missing
		if q.After = a.Reached; q.After == nil {
			return ids, missing
		}
	}
}

// Whatever the filter, the order and the size of pages: each row comes once, by time, whichever node
// is asked.
func TestPagesHaveEachRowOnceByTime(t *testing.T) {
	b := newBench(t)
	random := rand.New(rand.NewPCG(1, 2))
	begin := time.Now().Add(-time.Hour).UnixMicro()
	var all []adminapi.AuditRow
	for second := range 60 {
		for _, node := range []string{"n1", "n2", "n3"} {
			var rows []*auditstore.Row
			for range random.IntN(5) + 1 {
				rows = append(rows, &auditstore.Row{
					Time: begin + int64(second)*1e6 + random.Int64N(3e6)/1e5*1e5, // blocks overlap, and times are equal
					User: fmt.Sprintf("user:a#u%d", random.IntN(3)), Action: "tools.call", Type: "tool", Resource: fmt.Sprintf("crm/t%d", random.IntN(4)),
				})
			}
			b.write(t, node, nil, rows...)
			for _, row := range rows {
				all = append(all, RowOf(node, row))
			}
		}
	}
	for range 60 {
		q := Query{Limit: random.IntN(40) + 1, Oldest: random.IntN(2) == 0}
		if random.IntN(2) == 0 {
			q.Filter.Users = []string{"user:a#u1", "user:a#u2"}[:random.IntN(2)+1]
		}
		if random.IntN(2) == 0 {
			q.Filter.On = "tool/crm/t2"
		}
		if random.IntN(2) == 0 {
			q.Filter.Since = begin + random.Int64N(30e6)
			q.Filter.Until = q.Filter.Since + random.Int64N(30e6) + 1
		}
		m, err := q.Filter.matcher()
		if err != nil {
			t.Fatal(err)
		}
		var want []string
		o := order{q.Oldest}
		slices.SortFunc(all, func(x, y adminapi.AuditRow) int { return o.compare(positionOf(&x), positionOf(&y)) })
		for _, row := range all {
			if m.match(&row) {
				want = append(want, row.ID)
			}
		}
		if got, missing := b.find(t, []string{"n1", "n2", "n3"}[random.IntN(3)], q); !slices.Equal(got, want) || len(missing) > 0 {
			t.Fatalf("%+v: %d rows %v\nwant %d %v\nmissing: %q", q, len(got), got, len(want), want, missing)
		}
	}
}

func TestCopiesStandInForNodesThatAreAway(t *testing.T) {
	b := newBench(t)
	now := time.Now().UnixMicro()
	b.write(t, "n1", nil, &auditstore.Row{Time: now - 5e6, Action: "a"})
	b.write(t, "n3", []string{"n1"}, &auditstore.Row{Time: now - 4e6, Action: "a"})
	b.write(t, "n3", []string{"n1"}, &auditstore.Row{Time: now - 3e6, Action: "a"})
	b.away["n3"] = true
	ids, missing := b.find(t, "n2", Query{Limit: 10})
	if want := "n3-2 n3-1 n1-1"; strings.Join(ids, " ") != want {
		t.Errorf("rows %v, want %s", ids, want)
	}
	if want := "n3 is not responding: a copy has its events up to "; len(missing) != 1 || !strings.HasPrefix(missing[0], want) {
		t.Errorf("missing %q, want one that begins with %q", missing, want)
	}
	b.write(t, "n3", nil, &auditstore.Row{Time: now - 1e6, Action: "a"})
	_, missing = b.find(t, "n2", Query{Limit: 10})
	if want := "n3 is not responding, and no node has a copy of blocks 3 to 3 of n3"; len(missing) != 1 || missing[0] != want {
		t.Errorf("missing %q, want %q", missing, want)
	}
	if _, missing = b.find(t, "n2", Query{Limit: 10, Filter: Filter{Until: now - 3e6}}); len(missing) > 0 {
		t.Errorf("what is asked for is all there, and %q is missing", missing)
	}
}

// A row of a change stays in the state after it was moved to a chain.
func TestMovedChangesAreShownOnce(t *testing.T) {
	b := newBench(t)
	alice := record.Principal{Issuer: "https://idp", Subject: "alice"}
	for range 3 {
		b.replica.Must(t, alice, &fsm.HideTools{Of: []string{"tool/crm/x"}})
	}
	view, err := b.replica.Machine.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	for change, err := range view.Changes(0, 0) {
		if err != nil {
			t.Fatal(err)
		}
		data, err := record.Marshal(&change)
		if err != nil {
			t.Fatal(err)
		}
		row := RowOfChange(&change)
		b.write(t, "n2", nil, &auditstore.Row{
			Time: row.Timestamp.UnixMicro(), User: row.User, Action: row.Action, Type: row.ResourceType, Resource: row.ResourceID, Details: auditstore.Details{Change: data},
		})
	}
	ids, _ := b.find(t, "n1", Query{Limit: 2, Filter: Filter{Users: []string{"user:https://idp#alice"}}})
	if len(ids) != 3 || len(slices.Compact(slices.Clone(ids))) != 3 || !strings.HasPrefix(ids[0], "s-") {
		t.Errorf("rows %v, want three of changes", ids)
	}
}

func TestRowIsFoundByItsID(t *testing.T) {
	b := newBench(t)
	b.replica.Must(t, record.Principal{Issuer: "https://idp", Subject: "alice"}, &fsm.HideTools{Of: []string{"tool/crm/x"}})
	for range 5 {
		b.write(t, "n3", []string{"n2"}, &auditstore.Row{Time: time.Now().UnixMicro(), Action: "a"}, &auditstore.Row{Time: time.Now().UnixMicro(), Action: "b"})
	}
	view, err := b.replica.Machine.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	for _, away := range []bool{false, true} {
		b.away["n3"] = away
		for id, action := range map[string]string{"n3-6": "b", "n3-1": "a", "s-1": "tools.hide"} {
			if row, err := b.readers["n1"].Row(t.Context(), view, id); err != nil || row.ID != id || row.Action != action {
				t.Errorf("%s is %+v (%v), want action %s", id, row, err, action)
			}
		}
		for _, id := range []string{"n3-11", "s-99", "x", "n1-1"} {
			if row, err := b.readers["n1"].Row(t.Context(), view, id); err == nil {
				t.Errorf("%s is %+v", id, row)
			}
		}
	}
}
