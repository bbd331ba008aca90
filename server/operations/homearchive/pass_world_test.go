package homearchive

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob/blobtest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
	"github.com/mcpraft/mcpraft/server/upstreams/homes/hometar"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

// A passWorld has the nodes n1 and n2, which share a destination. Its users have homes at the upstream notes.
type passWorld struct {
	*testing.T
	cluster  *cluster.Cluster
	upstream record.Upstream
	store    *blobtest.Memory
	ring     seal.Ring
	nodes    map[string]*passNode
}

// A passNode is one process of a node.
type passNode struct {
	*cluster.Node
	archiver *Archiver
	homes    *homes.Store
	dir      string
	stopped  chan struct{}

	full         atomic.Bool // its disk
	frozen       atomic.Bool // its calls to other nodes hang
	losesReplies atomic.Bool // its proposals are applied, and fail
}

func (n *passNode) Propose(ctx context.Context, r raftnode.Request) (raftnode.Receipt, error) {
	receipt, err := n.Node.Propose(ctx, r)
	if n.losesReplies.Load() {
		return raftnode.Receipt{}, fault.New(fault.OutcomeUnknown, "the leader has changed")
	}
	return receipt, err
}

func (n *passNode) Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error) {
	if n.frozen.Load() {
		<-ctx.Done()
	}
	return n.Node.Call(ctx, node, op, body)
}

func newPassWorld(t *testing.T) *passWorld {
	w := &passWorld{T: t, cluster: cluster.New(t, t.Context()), store: blobtest.NewMemory(), nodes: make(map[string]*passNode)}
	w.upstream = record.Upstream{Alias: "notes", Transport: record.TransportStdio, Command: "notes", SessionMode: record.ModePerPrincipal, Files: record.FilesKeep}
	w.replaceKeys()
	w.start("n1", t.TempDir(), nil)
	w.start("n2", t.TempDir(), nil)
	w.cluster.Announce()
	w.commit(&fsm.PutUpstream{Upstream: w.upstream})
	return w
}

func (w *passWorld) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *passWorld) commit(c fsm.Command) {
	w.Helper()
	outcome, _ := w.cluster.Append(record.Principal{Issuer: "token", Subject: "admin"}, c)
	w.check(outcome.Err())
}

// replaceKeys loses the keys of all archives.
func (w *passWorld) replaceKeys() {
	key, err := seal.NewKey()
	w.check(err)
	w.ring = seal.NewRing(key)
}

func (w *passWorld) command(context.Context, *record.Upstream) (process.Command, bool) {
	return process.Command{Path: "notes", Sandbox: confine.Policy{Level: confine.Shield}}, true
}

// start starts a process of a node on the disk dir. configure can be nil.
func (w *passWorld) start(name, dir string, configure func(*Config)) {
	n := &passNode{dir: dir, stopped: make(chan struct{})}
	logger := slog.New(slog.DiscardHandler)
	config := Config{Self: name, Actor: record.Principal{Issuer: record.NodeIssuer, Subject: name}, Store: w.store, Logger: logger}
	if configure != nil {
		configure(&config)
	}
	w.cluster.Start(name, func(node *cluster.Node) {
		n.Node = node
		hasRoom := func(int64, int64) bool { return !n.full.Load() }
		n.homes = homes.New(node, w.command, func() bool { return false }, homes.Config{Self: name, Dir: dir, HasRoom: hasRoom, Logger: logger})
		n.archiver = New(n, n.homes, &w.ring, config)
	})
	go func() {
		defer close(n.stopped)
		_ = n.archiver.Run(n.Context())
	}()
	w.Cleanup(func() { <-n.stopped })
	w.nodes[name] = n
}

func (w *passWorld) restart(name string, configure func(*Config)) {
	old := w.nodes[name]
	old.Kill()
	<-old.stopped
	w.start(name, old.dir, configure)
}

func (w *passWorld) id(user string) record.FilesID {
	return record.FilesID{Alias: "notes", User: record.Principal{Issuer: "corp", Subject: user}}
}

func (w *passWorld) path(node, user string) string {
	return filepath.Join(w.nodes[node].dir, "files", "notes", w.id(user).Owner())
}

// open returns the home of a process that has written text.
func (w *passWorld) open(node, user, text string) *homes.Home {
	w.Helper()
	command, _ := w.command(w.Context(), &w.upstream)
	h, err := w.nodes[node].homes.Open(w.Context(), &w.upstream, record.HomeSlot(w.id(user), ""), w.id(user), &command)
	w.check(err)
	w.check(os.WriteFile(filepath.Join(w.path(node, user), "notes.txt"), []byte(text), 0o600))
	w.check(h.End(w.Context()))
	return h
}

// save writes text in a home. In virtual time, a change must also change the size.
func (w *passWorld) save(node, user, text string) {
	w.Helper()
	w.open(node, user, text).Close(w.Context())
}

func (w *passWorld) binding(user string) record.Files {
	w.Helper()
	view, err := w.cluster.View()
	w.check(err)
	defer view.Close()
	f, err := view.Files(0, "notes", w.id(user).Owner())
	w.check(err)
	return f
}

func (w *passWorld) objects() Objects {
	return Objects{Store: w.store, Cluster: cluster.ID, Keys: &w.ring}
}

// prefixOf begins the names of a user's archives.
func (w *passWorld) prefixOf(user string) string {
	return w.objects().prefix() + "notes/" + w.id(user).Owner()
}

// extract returns a directory with the archive of f.
func (w *passWorld) extract(f record.Files) string {
	w.Helper()
	stream, err := w.objects().Open(w.Context(), &f)
	w.check(err)
	defer stream.Close()
	dirs, err := hometar.Extract(w.Context(), stream, w.TempDir(), hometar.Size{Bytes: f.Archive.Bytes, Files: f.Archive.Files})
	w.check(err)
	return dirs.Home
}

func (w *passWorld) wantArchive(f record.Files, want string) {
	w.Helper()
	got, err := os.ReadFile(filepath.Join(w.extract(f), "notes.txt"))
	if string(got) != want {
		w.Errorf("the archive of %s has %q, want %q: %v", f.ID.User.Subject, got, want, err)
	}
}

// wantPass runs the pass of a backup on n1, and compares its counts.
func (w *passWorld) wantPass(want adminapi.HomePass) adminapi.HomePass {
	w.Helper()
	got, err := w.nodes["n1"].archiver.ArchiveAll(w.Context(), nil)
	w.check(err)
	if got.Archived != want.Archived || got.Unchanged != want.Unchanged || got.Failed != want.Failed || got.Unfinished != want.Unfinished {
		w.Fatalf("pass = %+v, want %+v", got, want)
	}
	return got
}

// wantProblems checks that node has one problem for each of the texts.
func (w *passWorld) wantProblems(node string, texts ...string) {
	w.Helper()
	list := w.nodes[node].archiver.Problems()
	if len(list) != len(texts) {
		w.Fatalf("problems = %v, want %q", list, texts)
	}
	for i, p := range list {
		if !strings.Contains(p.String(), texts[i]) || p.NextStep == "" {
			w.Errorf("problem = %q, want %q", p, texts[i])
		}
	}
}
