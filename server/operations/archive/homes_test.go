package archive

import (
	"bytes"
	"context"
	"io"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/storage/blob/blobtest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/operations/homearchive"
	"github.com/mcpraft/mcpraft/server/upstreams/homes/hometar"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// A homesWorld is a world with the upstream notes, whose users have homes. Its clock can be advanced outside a bubble.
type homesWorld struct {
	*world
	a       *Archiver
	clocked *clockedStore
	objects homearchive.Objects
	stream  []byte // of every home
	size    hometar.Size
}

func newHomesWorld(t *testing.T, o Options) *homesWorld {
	w := &homesWorld{world: newWorld(t)}
	w.clocked = &clockedStore{Store: w.store, stored: map[string]time.Time{}, deletesLeft: -1}
	w.disk = w.clocked
	w.a = w.make(o)
	w.a.replica = clockedReplica{w.replica}
	w.a.keys = fixedRing{ring: w.policy.Ring}
	w.objects = homearchive.Objects{Store: w.clocked, Cluster: w.replica.Machine.Meta().ClusterID, Keys: w.policy.Ring}
	w.objects.Timeline = w.replica.Machine.Meta().Timeline
	w.replica.Watch(w.a.HomesChanged)
	notes := record.Upstream{Alias: "notes", Transport: record.TransportStdio, Command: "notes", Files: record.FilesKeep, SessionMode: record.ModePerPrincipal}
	w.replica.Must(t, self, &fsm.PutUpstream{Upstream: notes})

	home := t.TempDir()
	w.must(os.WriteFile(filepath.Join(home, "note"), []byte("text"), 0o600))
	var stream bytes.Buffer
	summary, err := hometar.Write(t.Context(), &stream, hometar.Dirs{Home: home})
	w.must(err)
	w.stream = stream.Bytes()
	w.size = summary.Size
	return w
}

func (w *homesWorld) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *homesWorld) advance(d time.Duration) {
	w.replica.Behind -= d
	w.clocked.ahead += d
}

func homeOf(user string) record.FilesID {
	return record.FilesID{Alias: "notes", User: record.Principal{Issuer: "test", Subject: user}}
}

func (w *homesWorld) files(user string) record.Files {
	view, err := w.replica.Machine.View()
	w.must(err)
	defer view.Close()
	files, err := view.Files(0, "notes", homeOf(user).Owner())
	w.must(err)
	return files
}

// upload stores an archive of a user's home, which it creates if necessary. It does not record the archive.
func (w *homesWorld) upload(user string) record.Files {
	w.replica.Must(w.t, self, &fsm.BindFiles{Files: record.Files{ID: homeOf(user), Node: solo.Node, Home: true}})
	files := w.files(user)
	files.Archive = record.HomeArchive{Bytes: w.size.Bytes, Files: w.size.Files}
	w.must(w.objects.Put(w.t.Context(), &files, bytes.NewReader(w.stream)))
	return files
}

// archive stores and records an archive, and returns its name.
func (w *homesWorld) archive(user string) string {
	files := w.upload(user)
	w.replica.Must(w.t, self, &fsm.RecordHomeArchive{ID: files.ID, Node: files.Node, Since: files.Since, Archive: files.Archive})
	return w.objects.Name(&files)
}

// discard discards a home, and reports that its node has deleted it.
func (w *homesWorld) discard(user string) {
	w.replica.Must(w.t, self, &fsm.MoveFiles{ID: homeOf(user), From: solo.Node})
	w.replica.Must(w.t, self, &fsm.ClearFiles{ID: homeOf(user), Former: w.files(user).Former[0]})
}

func (w *homesWorld) backUp() snapshot.Manifest {
	w.t.Helper()
	m, err := w.a.Backups.Run(w.t.Context(), "", nil)
	w.must(err)
	return m
}

func (w *homesWorld) prune() Pruning {
	w.t.Helper()
	p, err := w.a.Prune(w.t.Context(), false)
	w.must(err)
	return p
}

func (w *homesWorld) named(part string) []string {
	return slices.DeleteFunc(w.store.Names(), func(name string) bool { return !strings.Contains(name, part) })
}

// wantArchives checks which archives the destination has.
func (w *homesWorld) wantArchives(when string, want ...string) {
	w.t.Helper()
	slices.Sort(want)
	if got := w.named("/homes/"); !slices.Equal(got, want) {
		w.t.Errorf("%s, the archives are\n%q, want\n%q", when, got, want)
	}
}

func (w *homesWorld) flip(name string, offset int) {
	data := w.store.Bytes(name)
	data[offset] ^= 1
	w.store.Set(name, data)
}

type fixedRing struct {
	noRing
	ring seal.Ring
}

func (k fixedRing) RingOf(*fsm.View) (seal.Ring, error) { return k.ring, nil }

type clockedReplica struct{ *solo.Replica }

func (r clockedReplica) RetentionTime() time.Time { return time.Now().Add(-r.Behind) }

// A clockedStore has a clock that can be ahead, records the archives that are read, and can stop deleting.
type clockedStore struct {
	blob.Store
	ahead time.Duration

	mu          sync.Mutex
	stored      map[string]time.Time
	read        []string
	deletesLeft int // negative: no limit
	onDelete    func()
}

func (s *clockedStore) Put(ctx context.Context, name string, body io.Reader, when blob.Condition) error {
	s.mu.Lock()
	s.stored[name] = time.Now().Add(s.ahead)
	s.mu.Unlock()
	return s.Store.Put(ctx, name, body, when)
}

func (s *clockedStore) Get(ctx context.Context, name string, r blob.Range) (io.ReadCloser, error) {
	if strings.HasSuffix(name, ".home") {
		s.mu.Lock()
		s.read = append(s.read, name)
		s.mu.Unlock()
	}
	return s.Store.Get(ctx, name, r)
}

// takeRead returns the archives that were read since its last call.
func (s *clockedStore) takeRead() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	read := s.read
	s.read = nil
	return read
}

func (s *clockedStore) Stat(ctx context.Context, name string) (blob.Info, error) {
	info, err := s.Store.Stat(ctx, name)
	return s.dated(info), err
}

func (s *clockedStore) List(ctx context.Context, prefix, after string) iter.Seq2[blob.Info, error] {
	return func(yield func(blob.Info, error) bool) {
		for info, err := range s.Store.List(ctx, prefix, after) {
			if !yield(s.dated(info), err) {
				return
			}
		}
	}
}

func (s *clockedStore) dated(info blob.Info) blob.Info {
	s.mu.Lock()
	defer s.mu.Unlock()
	info.Modified = s.stored[info.Name]
	return info
}

func (s *clockedStore) Delete(ctx context.Context, name string) error {
	s.mu.Lock()
	crashed := s.deletesLeft == 0
	if s.deletesLeft > 0 {
		s.deletesLeft--
	}
	onDelete := s.onDelete
	s.onDelete = nil
	s.mu.Unlock()
	if crashed {
		return blobtest.ErrBroken
	}
	if onDelete != nil {
		onDelete()
	}
	return s.Store.Delete(ctx, name)
}
