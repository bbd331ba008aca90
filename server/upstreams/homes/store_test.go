package homes

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

var (
	notes = record.Upstream{Alias: "notes", Transport: record.TransportStdio, Command: "notes", SessionMode: record.ModePerPrincipal, Files: record.FilesKeep}
	ann   = record.FilesID{Alias: "notes", User: record.Principal{Issuer: "corp", Subject: "ann"}}
	bob   = record.FilesID{Alias: "notes", User: record.Principal{Issuer: "corp", Subject: "bob"}}
)

// A world has two nodes, each with a directory for the path that the command names.
type world struct {
	*testing.T
	cluster *cluster.Cluster
	n1, n2  *Store

	edit func(c *process.Command, dir string) // if not nil, it completes the command of the node with dir
}

func newWorld(t *testing.T, dirs ...string) *world {
	w := &world{T: t, cluster: cluster.New(t, t.Context())}
	dirs = append(dirs, t.TempDir(), t.TempDir())
	start := func(name, dir string) (s *Store) {
		command := func(context.Context, *record.Upstream) (process.Command, bool) {
			c := process.Command{Path: "notes", Sandbox: confine.Policy{Level: confine.Shield}}
			if w.edit != nil {
				w.edit(&c, dir)
			}
			return c, true
		}
		w.cluster.Start(name, func(n *cluster.Node) {
			s = New(n, command, func() bool { return false }, Config{Self: name, Dir: dir, Logger: slog.New(slog.DiscardHandler)})
		})
		return s
	}
	w.n1, w.n2 = start("n1", dirs[0]), start("n2", dirs[1])
	w.cluster.Announce()
	w.commit(&fsm.PutUpstream{Upstream: notes})
	return w
}

func (w *world) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) commit(c fsm.Command) {
	w.Helper()
	_, err := w.n1.propose(w.Context(), ann, c)
	w.check(err)
	w.sync()
}

// sync waits until both nodes know all bindings.
func (w *world) sync() {
	w.Helper()
	for _, s := range []*Store{w.n1, w.n2} {
		view, _, err := s.node.Read(w.Context(), raftnode.ReadOptions{Mode: raftnode.Linearizable})
		w.check(err)
		view.Close()
		s.invalidateAll()
	}
}

func (w *world) open(s *Store, id record.FilesID) (*Home, error) {
	c, _ := s.command(w.Context(), &notes)
	return s.Open(w.Context(), &notes, record.HomeSlot(id, ""), id, &c)
}

// save starts a process that writes a file in its home.
func (w *world) save(s *Store, id record.FilesID) *Home {
	w.Helper()
	h, err := w.open(s, id)
	w.check(err)
	write(w.T, h.dir+"/notes.txt", "milk")
	w.check(h.End(w.Context()))
	return h
}

func (w *world) wantNode(id record.FilesID, want string) {
	w.Helper()
	view, err := w.cluster.View()
	w.check(err)
	defer view.Close()
	if f, err := view.Files(0, id.Alias, id.Owner()); err != nil || f.Node != want {
		w.Fatalf("the files are on %q, want %q: %v", f.Node, want, err)
	}
}

func TestFirstFileBindsOnlyItsUser(t *testing.T) {
	w := newWorld(t)
	empty, err := w.open(w.n1, bob)
	w.check(err)
	w.check(os.MkdirAll(empty.dir+"/.cache", 0o700))
	w.check(empty.End(t.Context()))
	late, err := w.open(w.n2, ann)
	w.check(err)
	w.save(w.n1, ann)
	w.wantNode(ann, "n1")
	w.wantNode(bob, "")

	write(t, late.dir+"/notes.txt", "tea")
	if late.End(t.Context()) == nil {
		t.Error("a second node acknowledged a write")
	}
	late.Close(t.Context())
	if w.check(w.n2.scan(t.Context())); len(w.n2.unused) != 1 || !hasFiles(late.dir) {
		t.Errorf("unused copies = %v", w.n2.unused)
	}
}

func TestAHomeIsAnnouncedAgainWithItsHolder(t *testing.T) {
	w := newWorld(t)
	delegate := ann
	delegate.Holder.Delegate = 7
	own := w.save(w.n1, ann)
	other := w.save(w.n2, delegate)
	other.Close(t.Context())
	if own.id.Owner() == other.id.Owner() {
		t.Fatal("two holders have one home")
	}
	before, err := w.n2.Binding(delegate)
	w.check(err)

	// A restore loses the binding, and the node's scan finds the home.
	restored := newWorld(t, w.n1.c.Dir, w.n2.c.Dir)
	restored.check(restored.n2.scan(t.Context()))
	after, err := restored.n2.Binding(delegate)
	if err != nil || after.Node != "n2" || after.FirstUsed == 0 || after.FirstUsed != before.FirstUsed {
		t.Errorf("the binding is %+v, and was %+v: %v", after, before, err)
	}
}

func TestABoundHomeIsReportedIfTheCommandWouldNotUseIt(t *testing.T) {
	w := newWorld(t)
	w.save(w.n1, ann).Close(t.Context())
	unconfined := process.Command{Path: "notes", Sandbox: confine.Policy{Level: confine.Off}}
	if _, err := w.n1.Open(t.Context(), &notes, record.HomeSlot(ann, ""), ann, &unconfined); err == nil {
		t.Error("the process starts without its files")
	}
}

func TestMissingHomeIsNeverReplaced(t *testing.T) {
	w := newWorld(t)
	h := w.save(w.n1, ann)
	w.check(os.RemoveAll(h.dir))
	_, reopened := w.open(w.n1, ann)
	for _, err := range []error{h.Begin(t.Context()), reopened} {
		if err == nil || !strings.Contains(err.Error(), "missing on node n1") || exists(h.dir) {
			t.Errorf("error = %v", err)
		}
	}
}

func TestNamedPathBindsAllUsers(t *testing.T) {
	w := newWorld(t)
	w.edit = func(c *process.Command, dir string) { c.Env = []string{"SETTINGS=" + dir + "/data/notes.yaml"} }
	write(t, w.n1.c.Dir+"/data/notes.yaml", "")
	write(t, w.n2.c.Dir+"/data/notes.yaml", "")
	other, err := w.open(w.n2, bob)
	w.check(errors.Join(err, other.End(t.Context())))
	w.commit(&fsm.AcquireClaim{Claim: record.Claim{Name: record.ChildClaim("notes", other.slot), Node: "n2", Process: record.ID{2}}})
	h, err := w.open(w.n1, ann)
	w.check(err)
	file := h.paths[0].path
	write(t, file, "milk")
	w.check(h.End(t.Context()))
	if err := other.Begin(t.Context()); !errors.Is(err, ErrElsewhere) {
		t.Errorf("another node serves its own path: %v", err)
	}
	h.Close(t.Context())
	w.check(os.Remove(file))
	if _, err := w.open(w.n1, bob); err == nil {
		t.Error("a process started without the file")
	}
}

func TestNodeAnnouncesFilesAfterARestore(t *testing.T) {
	before := newWorld(t)
	before.save(before.n2, ann)
	w := newWorld(t, before.n1.c.Dir, before.n2.c.Dir)
	w.check(w.n2.scan(t.Context()))
	w.wantNode(ann, "n2")
}

func TestACopyByHandRetainsTheOriginalUntilADiscard(t *testing.T) {
	w := newWorld(t)
	h := w.save(w.n1, ann)
	moving := &record.Files{ID: ann, Node: "n1", Home: true}
	if w.n2.accept(t.Context(), moving, false) == nil {
		t.Error("a node accepted files that it lacks")
	}
	write(t, w.n2.path(ann)+"/notes.txt", "milk")
	w.check(w.n2.accept(t.Context(), moving, false))
	w.commit(&fsm.MoveFiles{ID: ann, From: "n1", To: "n2"})
	if err := h.Begin(t.Context()); !errors.Is(err, ErrElsewhere) {
		t.Errorf("the first node still serves: %v", err)
	}
	if w.check(w.n1.scan(t.Context())); exists(h.dir) || !hasFiles(h.dir+movedSuffix) {
		t.Error("the original was not renamed")
	}
	w.commit(&fsm.EraseAudit{Erasure: record.Erasure{Of: record.ErasureOf(record.UserOf(ann.User).String())}})
	w.check(errors.Join(w.n1.scan(t.Context()), w.n2.scan(t.Context())))
	w.wantNode(ann, "n2")
	if !hasFiles(w.n2.path(ann)) {
		t.Error("an erasure has deleted the home")
	}
	w.commit(&fsm.MoveFiles{ID: ann, From: "n2", Others: []string{"n1"}})
	w.check(errors.Join(w.n1.scan(t.Context()), w.n2.scan(t.Context())))
	w.wantNode(ann, "")
	if hasFiles(w.n1.c.Dir) || hasFiles(w.n2.c.Dir) {
		t.Error("a copy of the discarded home remains")
	}
	w.save(w.n2, ann)
	w.check(w.n2.scan(t.Context()))
	w.wantNode(ann, "n2")
}

func TestDiscardedFilesDoNotReturn(t *testing.T) {
	w := newWorld(t)
	w.save(w.n1, ann).Close(t.Context())
	w.commit(&fsm.MoveFiles{ID: ann, From: "n1", Others: []string{"n2"}})
	h, err := w.open(w.n1, ann) // before any scan
	if w.check(err); hasFiles(h.dir) {
		t.Error("the home has the discarded files")
	}
}
