package cache

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/defaults"
)

// A world is three nodes with the records of their upstreams, and a map in the place of Redis.
type world struct {
	t     *testing.T
	keys  keys
	redis *mapStore // nil: there is none

	mu       sync.Mutex
	records  map[string]record.Upstream
	revision uint64
	nodes    map[string]*node
}

var nodeNames = []string{"n1", "n2", "n3"}

type keys struct{ seal.Ring }

func (keys) MAC(_ string, parts ...[]byte) []byte {
	sum := sha256.Sum256(parts[0])
	return sum[:16]
}

func newWorld(t *testing.T) *world {
	k, err := seal.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	return &world{t: t, keys: keys{seal.NewRing(k)}, records: make(map[string]record.Upstream), nodes: make(map[string]*node)}
}

// inWorld runs a test in virtual time.
func inWorld(t *testing.T, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) { test(t, newWorld(t)) })
}

func (w *world) put(u record.Upstream) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.revision++
	u.Revision = w.revision
	w.records[u.Alias] = u
}

// rules gives the upstream crm these.
func (w *world) rules(rules ...record.CacheRule) { w.put(record.Upstream{Alias: "crm", Cache: rules}) }

var searches = record.CacheRule{What: record.CacheTool, Name: "search", TTL: 3_600_000}

func (w *world) lookup(alias string) (record.Upstream, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	u, ok := w.records[alias]
	if !ok {
		return u, fault.New(fault.NotFound, "no upstream %s", alias)
	}
	return u, nil
}

// A node is one process.
type node struct {
	*Cache
	w        *world
	name     string
	fs       *fullFS
	handlers map[uint16]peer.Handler
	alarms   sync.Map
	stop     func()

	cut  atomic.Bool // from the leader and the others
	deaf atomic.Bool // the others do not reach it
	slow atomic.Bool // it answers them nothing
}

// make makes a new process of a node, which does not run.
func (w *world) make(name string, o Options) *node {
	n := &node{w: w, name: name, fs: &fullFS{FS: vfs.NewMem()}, handlers: make(map[uint16]peer.Handler)}
	w.mu.Lock()
	defer w.mu.Unlock()
	if old := w.nodes[name]; old != nil {
		n.fs = old.fs
	}
	n.Cache = newCache(n, w.keys, w.lookup, Config{Options: o, Dir: "/cache", FS: n.fs})
	if w.redis != nil {
		n.outer = append(n.outer, newLevel(n.Cache, inRedis, w.redis, raftnode.AlarmCacheRedis))
	}
	w.nodes[name] = n
	return n
}

func newCache(n *node, keys Keys, lookup func(string) (record.Upstream, error), c Config) *Cache {
	return New(clusterNode{n}, n.name, keys, lookup, func(string) uint64 { return 0 }, nil, c)
}

// A clusterNode is the Node of a node's Cache.
type clusterNode struct{ *node }

func (clusterNode) Status() raftnode.Status       { return raftnode.Status{Voters: nodeNames} }
func (n clusterNode) Raise(alarm, message string) { n.alarms.Store(alarm, message) }
func (n clusterNode) Clear(alarm string)          { n.alarms.Delete(alarm) }

func (n clusterNode) Staleness() time.Duration {
	if n.cut.Load() {
		return math.MaxInt64
	}
	return 0
}

var inMemoryOnly = Options{Memory: defaults.CacheMemory}

// start runs a new process of a node until the test ends, and lets the others meet it.
func (w *world) start(name string, o Options) *node {
	n := w.make(name, o)
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = n.Run(ctx) })
	n.stop = func() {
		n.cut.Store(true)
		cancel()
		running.Wait()
	}
	w.t.Cleanup(n.stop)
	time.Sleep(2 * tick)
	synctest.Wait()
	return n
}

func (w *world) startAll(o Options) (n1, n2, n3 *node) {
	return w.start("n1", o), w.start("n2", o), w.start("n3", o)
}

func (n *node) Handle(op uint16, h peer.Handler) { n.handlers[op] = h }

func (n *node) Call(ctx context.Context, to string, op uint16, body []byte) ([]byte, error) {
	n.w.mu.Lock()
	other := n.w.nodes[to]
	n.w.mu.Unlock()
	switch {
	case other == nil || n.cut.Load() || other.cut.Load() || other.deaf.Load():
		return nil, fault.New(fault.Unreachable, "%s cannot be reached", to)
	case other.slow.Load():
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return other.handlers[op](ctx, peer.From{Node: n.name}, body)
}

func (n *node) alarm(name string) string {
	message, _ := n.alarms.Load(name)
	text, _ := message.(string)
	return text
}

func request(who, method, item, params string) Request {
	return Request{
		Server: "crm", Message: mcp.Request(mcp.NumberID(7), method, []byte(params)), Item: item, ReadOnly: true,
		Principal: record.Principal{Issuer: "test", Subject: who},
	}
}

func search(who string, q int) Request {
	return request(who, mcp.ToolsCall, "search", fmt.Sprintf(`{"name":"search","arguments":{"q":%d}}`, q))
}

func read(who, uri string) Request {
	return request(who, mcp.ResourcesRead, uri, fmt.Sprintf(`{"uri":%q}`, uri))
}

// ask does what the dispatcher does. It gives the result, and the level that had it: "" if the upstream was asked.
func (n *node) ask(r Request, upstream func() string) (result []byte, level string) {
	ctx := n.w.t.Context()
	q := n.Consider(r).Question
	if q == nil {
		return []byte(upstream()), ""
	}
	answer, err := q.Find(ctx, func() (context.Context, error) { return ctx, nil })
	if err != nil {
		n.w.t.Error(err)
	}
	if answer == nil {
		answer = mcp.Answer(r.Message.ID(), []byte(upstream()))
	}
	q.Done(ctx, answer)
	return answer.Result(), levelOf(answer)
}

func levelOf(answer *mcp.Message) string {
	level, _ := mcp.Text(mcp.Field(answer.Result(), "_meta", MetaCache, "level"))
	return level
}

const found = `{"content":[{"type":"text","text":"a secret"}]}`

// wants asks, lets what follows from it happen, and fails unless that level had the result.
func (n *node) wants(level string, r Request, result ...string) {
	n.w.t.Helper()
	_, got := n.ask(r, func() string { return append(result, found)[0] })
	synctest.Wait()
	if got != level {
		n.w.t.Errorf("%s: %s of %s came from %q, want %q", n.name, r.Message.Params(), r.Principal.Subject, got, level)
	}
}

// A mapStore has values that a test can reach.
type mapStore struct {
	mu            sync.Mutex
	values        map[key][]byte
	gets          int
	down, full    bool
	writesProceed chan struct{} // nil: at once
}

func newMapStore() *mapStore { return &mapStore{values: make(map[key][]byte)} }

func (s *mapStore) change(how func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	how()
}

func (s *mapStore) errs() (read, write error) {
	if s.down {
		return errors.New("refused"), errors.New("refused")
	}
	if s.full {
		return nil, errors.New("no room")
	}
	return nil, nil
}

func (s *mapStore) get(_ context.Context, k key) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gets++
	if err, _ := s.errs(); err != nil {
		return nil, err
	}
	return s.values[k], nil
}

func (s *mapStore) put(_ context.Context, k key, sealed []byte, _ *head) error {
	if s.writesProceed != nil {
		<-s.writesProceed
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	_, err := s.errs()
	if err == nil {
		s.values[k] = sealed
	}
	return err
}

func (s *mapStore) probe(context.Context) (read, write error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.errs()
}

func (*mapStore) describe() (name, advice string) { return "the map", "mend it" }
func (*mapStore) close()                          {}

// A fullFS makes no files while it is full.
type fullFS struct {
	vfs.FS
	full atomic.Bool
}

func (f *fullFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if f.full.Load() {
		return nil, errors.New("no space left on device")
	}
	return f.FS.Create(name, category)
}

// files are the paths of all values on a node's disk.
func (n *node) files() (paths []string) {
	folders, _ := n.fs.List("/cache")
	for _, folder := range folders {
		names, _ := n.fs.List("/cache/" + folder)
		for _, name := range names {
			paths = append(paths, "/cache/"+folder+"/"+name)
		}
	}
	return paths
}
