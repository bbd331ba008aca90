package cache

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/defaults"
)

// stepsOfASeed is the length of one history. CACHE_STEPS says how many steps there are in all.
const stepsOfASeed = 10_000

// TestNobodyGetsWhatIsAnothersOrTooOld plays random histories on three nodes with all levels. The model knows
// every fetch and what each node has heard by the number of the step, and judges each hit by that.
func TestNobodyGetsWhatIsAnothersOrTooOld(t *testing.T) {
	steps, err := strconv.Atoi(os.Getenv("CACHE_STEPS"))
	if err != nil {
		steps = 3 * stepsOfASeed
	}
	for seed := range uint64(max(1, steps/stepsOfASeed)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				m := newModel(w, seed)
				for m.step < stepsOfASeed && !t.Failed() {
					m.next()
				}
				if t.Failed() {
					t.Logf("CACHE_STEPS=%d go test ./server/calls/cache -run '%s$'", steps, t.Name())
				} else if m.hits["memory"] == 0 || m.hits["disk"] == 0 || m.hits["redis"] == 0 {
					t.Errorf("a level had no hits, and was not tried: %v", m.hits)
				}
				t.Logf("hits: %v", m.hits)
			})
		})
	}
}

// A fetch is a call that an upstream has got.
type fetch struct {
	of       *actor
	question *Question
	request  Request
	record   record.Upstream
	began    int

	ended    time.Time
	failed   bool
	declared time.Duration
	public   bool // by the server's word
}

// An actor is a process, with the newest step at which something happened, by what it was about.
type actor struct {
	*node
	heard map[[2]string]int // {server, what}
	own   map[[2]string]int // of those, what it has heard of first, and tells the others
	quiet map[[2]string]int // the same while it knew of nobody who keeps such results
	floor int               // it was away until then
	has   map[string]*peerState
}

type model struct {
	w       *world
	r       *rand.Rand
	step    int
	actors  []*actor
	fetches []*fetch // a result names its place here
	open    []int
	taken   map[key][]byte // values of Redis, to be put back later
	hits    map[string]int
}

var modelServers = []string{"crm", "docs"}

func newModel(w *world, seed uint64) *model {
	w.redis = newMapStore()
	m := &model{w: w, r: rand.New(rand.NewPCG(seed, 22)), actors: make([]*actor, len(nodeNames)), hits: make(map[string]int)}
	for i := range m.actors {
		m.restart(i)
	}
	for _, alias := range modelServers {
		m.newRules(alias)
	}
	return m
}

func pick[T any](m *model, from ...T) T { return from[m.r.IntN(len(from))] }

func (m *model) restart(i int) {
	levels := []Options{{Memory: defaults.CacheMemory}, {Memory: defaults.CacheMemory, MaxSize: 4, Disk: 1 << 20}, {Disk: 40 * diskBlock}}
	m.actors[i] = &actor{
		node: m.w.make(nodeNames[i], levels[i]), floor: m.step,
		heard: make(map[[2]string]int), own: make(map[[2]string]int), quiet: make(map[[2]string]int),
		has: map[string]*peerState{"n1": {}, "n2": {}, "n3": {}},
	}
}

func (m *model) newRules(alias string) {
	u := record.Upstream{Alias: alias, SessionMode: pick(m, "", "", "", record.ModeShared, record.ModePerPrincipal)}
	for _, about := range [][2]string{{record.CacheTool, "search"}, {record.CacheResource, "doc://a"}, {record.CacheLists, ""}} {
		if m.r.IntN(2) == 0 {
			u.Cache = append(u.Cache, record.CacheRule{
				What: about[0], Name: about[1], TTL: pick[uint64](m, 500, 5000, 60_000), MaxSize: pick[uint32](m, 0, 0, 3),
				Public: !record.KeepsApart(u.SessionMode) && m.r.IntN(2) == 0, WriteThrough: m.r.IntN(2) == 0,
				IgnoreEvents: m.r.IntN(5) == 0, IgnoreWrites: m.r.IntN(5) == 0,
			})
		}
	}
	m.w.put(u)
}

func (m *model) next() {
	m.step++
	i := m.r.IntN(len(m.actors))
	a, server := m.actors[i], pick(m, modelServers...)
	switch n := m.r.IntN(2000); {
	case n < 900:
		m.ask(a, server)
	case n < 1600:
		m.answer()
	case n < 1800:
		m.deliver(a, pick(m, m.actors...))
	case n < 1900:
		for _, l := range a.outer {
			for len(l.queue) > 0 {
				q := <-l.queue
				l.put(context.Background(), q.key, q.entry)
			}
		}
	case n < 1940:
		time.Sleep(time.Duration(m.r.IntN(600)) * time.Millisecond)
		for _, a := range m.actors {
			a.refreshConnected()
		}
	case n < 1980:
		m.happen(a, server)
	case n < 1990:
		m.tamper()
	case n < 1993:
		m.newRules(server)
	case n < 1995:
		m.restart(i)
	case n < 1997:
		m.away(a)
	default:
		a.sweep()
	}
}

// away cuts a node off for long enough, and brings it back.
func (m *model) away(a *actor) {
	a.cut.Store(true)
	for range AwayAfter/tick + 1 {
		time.Sleep(tick)
		for _, a := range m.actors {
			a.refreshConnected()
		}
	}
	a.cut.Store(false)
	a.floor = m.step
}

// happen has a node hear of something first.
func (m *model) happen(a *actor, server string) {
	ctx, told := context.Background(), a.Watches(server)
	what := pick(m, "write", "write", "clear", mcp.ToolsListChanged, mcp.ResourcesListChanged, "doc://a", "doc://b")
	switch what {
	case "write":
		a.Wrote(ctx, server)
	case "clear":
		a.Clear(ctx, server)
		told = true
	case "doc://a", "doc://b":
		a.Heard(server, mcp.Notification(mcp.ResourceUpdated, fmt.Appendf(nil, `{"uri":%q}`, what)))
	default:
		a.Heard(server, mcp.Notification(what, nil))
	}
	about := [2]string{server, what}
	if a.heard[about] = m.step; told {
		a.own[about] = m.step
	} else {
		a.quiet[about] = m.step
	}
}

// deliver has one node tell another its news; one message in five is lost.
func (m *model) deliver(from, to *actor) {
	if from == to {
		return
	}
	to.deaf.Store(m.r.IntN(5) == 0)
	defer to.deaf.Store(false)
	if from.peers.send(context.Background(), &link{node: to.name}, from.has[to.name]) != nil || to.deaf.Load() {
		return
	}
	for about, step := range from.quiet {
		if from.Watches(about[0]) {
			from.own[about] = max(from.own[about], step)
		}
	}
	for about, step := range from.own {
		to.heard[about] = max(to.heard[about], step)
	}
}

// tamper does to Redis what anybody can who may write to it.
func (m *model) tamper() {
	values := m.w.redis.values
	names := slices.SortedFunc(maps.Keys(values), func(x, y key) int { return slices.Compare(x[:], y[:]) })
	switch n := m.r.IntN(8); {
	case len(names) == 0:
	case n == 0:
		clear(values)
	case n < 3:
		m.taken = maps.Clone(values)
	case n < 5:
		maps.Copy(values, m.taken)
	default:
		for range len(names) / 4 {
			x, y := pick(m, names...), pick(m, names...)
			values[x], values[y] = values[y], values[x]
		}
	}
}

func (m *model) ask(a *actor, server string) {
	who := fmt.Sprint("user-", min(m.r.IntN(10), m.r.IntN(10)))
	r := pick(m, search(who, 1), search(who, 2), read(who, "doc://a"), read(who, "doc://b"), request(who, mcp.ToolsList, "", `{}`))
	r.Server = server
	q := a.Consider(r).Question
	if q == nil {
		return
	}
	gone, cancel := context.WithCancel(context.Background())
	cancel() // there is one goroutine, so nobody can wait for another's call
	answer, err := q.Find(gone, nil)
	if answer == nil && err == nil {
		m.open = append(m.open, len(m.fetches))
		m.fetches = append(m.fetches, &fetch{of: a, question: q, request: r, record: m.w.records[server], began: m.step})
		return
	}
	q.Done(gone, answer)
	if answer != nil {
		m.hits[levelOf(answer)]++
		number, _ := strconv.Atoi(string(mcp.Field(answer.Result(), "fetch")))
		if wrong := m.judge(a, r, m.fetches[number]); wrong != "" {
			m.w.t.Errorf("step %d: %s gave %s %s for %s of %s: %s", m.step, a.name, who, answer.Result(), r.Message.Bytes(), server, wrong)
		}
	}
}

// answer ends one of the open fetches.
func (m *model) answer() {
	if len(m.open) == 0 {
		return
	}
	i := m.r.IntN(len(m.open))
	number := m.open[i]
	m.open = slices.Delete(m.open, i, i+1)
	f := m.fetches[number]
	if !slices.Contains(m.actors, f.of) { // it has died with its process
		return
	}
	f.ended, f.failed = time.Now(), m.r.IntN(20) == 0
	f.declared, f.public = pick(m, 0, time.Second, time.Minute, time.Minute), m.r.IntN(3) == 0
	result := fmt.Sprintf(`{"fetch":%d,"isError":%t,"ttlMs":%d,"cacheScope":%q}`, number, f.failed, f.declared.Milliseconds(), map[bool]string{true: "public", false: "private"}[f.public])
	f.question.Done(context.Background(), mcp.Answer(f.request.Message.ID(), []byte(result)))
}

// judge says why the result of f must not be the answer to r at a; "" if it may.
func (m *model) judge(a *actor, r Request, f *fetch) string {
	method := r.Message.Method()
	what := map[string]string{mcp.ToolsCall: record.CacheTool, mcp.ResourcesRead: record.CacheResource, mcp.ToolsList: record.CacheLists}[method]
	terms := record.CacheRule{TTL: uint64(f.declared.Milliseconds()), Public: f.public && f.record.SessionMode != record.ModePerPrincipal}
	if method == mcp.ToolsCall {
		terms.TTL = 0
	}
	for _, rule := range f.record.Cache {
		if rule.What == what && rule.Name == r.Item {
			terms = rule
		}
	}
	switch {
	case f.request.Server != r.Server || string(f.request.Message.Bytes()) != string(r.Message.Bytes()):
		return "it answers another request"
	case f.request.Principal != r.Principal && !terms.Public:
		return "it belongs to " + f.request.Principal.Subject
	case f.failed:
		return "it is an error"
	case f.record.Revision != m.w.records[r.Server].Revision:
		return "the record has changed"
	case time.Since(f.ended).Milliseconds() >= int64(terms.TTL):
		return "its time is up"
	case f.began < a.floor:
		return "the node was away since"
	}
	ends := []string{"clear"}
	if !terms.IgnoreWrites {
		ends = append(ends, "write")
	}
	if !terms.IgnoreEvents && method == mcp.ResourcesRead {
		ends = append(ends, mcp.ResourcesListChanged, r.Item)
	} else if !terms.IgnoreEvents {
		ends = append(ends, mcp.ToolsListChanged)
	}
	for _, event := range ends {
		if step := a.heard[[2]string{r.Server, event}]; step > f.began {
			return fmt.Sprintf("its fetch began at step %d, and the node has heard of %s at %d", f.began, event, step)
		}
	}
	return ""
}
