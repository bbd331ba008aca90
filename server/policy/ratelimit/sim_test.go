package ratelimit

import (
	"container/heap"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

var (
	simRuns  = flag.Int("limit.runs", 0, "played clusters for each case, instead of a few")
	simWatch = flag.String("limit.watch", "", "with a seed: the count of which all messages are shown")
	simSeed  = flag.Uint64("limit.seed", 0, "the only one to play")
)

// A world is a cluster with played clocks, network and crashes, around the real machines.
type world struct {
	events  events
	now     time.Duration
	seq     int
	r       *rand.Rand
	c       simCase
	rules   map[string]*rule
	names   []string
	nodes   []*simNode
	pipes   map[[2]int]*pipe
	leader  int // -1: none
	term    uint64
	apart   []int // which side each node is on
	offered int

	admitted map[string][]time.Duration
	per      map[string]map[uint64]int // by window
	alone    int
	refused  int
	wrong    int // while somebody reachable had one
	claims   int // to have had more than the leader knows
	messages int
	longest  time.Duration
	trace    bool
	watch    string
}

type simCase struct {
	name    string
	nodes   int
	limits  []record.Limit
	offered int // calls a second
	seconds int
	faults  string
	exactly bool // each window of the first limit is used up
	refunds bool // a third of the admitted calls are refunded
	lossy   bool // see disrupt
	share   int  // shares of the limit that may come on top: those of nodes that are cut off
}

type simNode struct {
	i     int
	m     *machine
	dead  bool
	born  time.Duration // its clock begins there
	drift float64
	skew  time.Duration
	heard map[int]int // streams
}

type pipe struct {
	last   time.Duration
	stream int
	down   bool
}

type simEvent struct {
	at  time.Duration
	seq int
	do  func()
}
type events []simEvent

func (q events) Len() int { return len(q) }
func (q events) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].seq < q[j].seq
}
func (q events) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *events) Push(x any)   { *q = append(*q, x.(simEvent)) }
func (q *events) Pop() any     { o := *q; e := o[len(o)-1]; *q = o[:len(o)-1]; return e }

func (w *world) after(d time.Duration, do func()) {
	w.seq++
	heap.Push(&w.events, simEvent{w.now + d, w.seq, do})
}

func (w *world) between(a, b time.Duration) time.Duration {
	return a + time.Duration(w.r.Int64N(int64(b-a)))
}

// at runs something on a node, by its clocks.
func (n *simNode) at(w *world, do func(m *machine)) {
	if n.dead {
		return
	}
	n.m.now = time.Duration(float64(w.now-n.born) * n.drift)
	n.m.wall = simEpoch + w.now + n.skew
	do(n.m)
}

// simEpoch is a whole number of windows after 1970.
const simEpoch = 1000 * time.Hour

func (w *world) start(i int) {
	n := &simNode{i: i, born: w.now - w.between(0, time.Hour), drift: 1 + (w.r.Float64()-0.5)/10_000, heard: make(map[int]int)}
	if w.c.faults != "" {
		n.skew = w.between(-time.Millisecond, time.Millisecond)
	}
	n.m = &machine{self: w.names[i], serial: w.r.Uint64() >> 1, send: func(to string, m message) { w.send(i, slices.Index(w.names, to), m) }, log: func(what string, args ...any) {
		w.claims++
		if w.trace {
			fmt.Println(w.now, what, args)
		}
	}}
	w.nodes[i] = n
	n.at(w, func(m *machine) { m.configure(w.rules, w.names, w.names) })
	var tick func()
	tick = func() {
		if w.nodes[i] == n && !n.dead {
			n.at(w, func(m *machine) { m.tick(20 * time.Millisecond) })
			w.after(20*time.Millisecond, tick)
		}
	}
	w.after(w.between(1, 20*time.Millisecond), tick)
}

func (w *world) reaches(a, b int) bool {
	return !w.nodes[a].dead && !w.nodes[b].dead && w.apart[a] == w.apart[b]
}

func (w *world) send(from, to int, msg message) {
	w.messages++
	if msg.Kind == msgReject && !msg.Full {
		w.check(from, to, msg.ID)
	}
	if w.trace && msg.ID == w.watch {
		fmt.Println(w.now, w.names[from], "to", w.names[to], fmt.Sprintf("%+v", msg))
	}
	p := w.pipes[[2]int{from, to}]
	if p == nil {
		p = new(pipe)
		w.pipes[[2]int{from, to}] = p
	}
	if p.down {
		return
	}
	sender, receiver := w.nodes[from], w.nodes[to]
	breaks := func() {
		if p.down {
			return
		}
		p.down = true
		w.after(w.between(time.Millisecond, 800*time.Millisecond), func() {
			p.down = false
			p.stream++
			if w.nodes[from] == sender {
				sender.at(w, func(m *machine) { m.streamReset(w.names[to]) })
			}
		})
	}
	if !w.reaches(from, to) {
		breaks()
		return
	}
	d := w.between(80*time.Microsecond, 400*time.Microsecond)
	if w.r.IntN(200) == 0 {
		d += w.between(0, 20*time.Millisecond)
	}
	p.last = max(w.now+d, p.last+1)
	stream := p.stream
	w.after(p.last-w.now, func() {
		switch {
		case p.stream != stream || p.down:
		case w.nodes[to] != receiver || !w.reaches(from, to):
			breaks()
		default:
			receiver.at(w, func(m *machine) {
				if known, ok := receiver.heard[from]; !ok || known != stream {
					receiver.heard[from] = stream
					m.streamReset(w.names[from])
				}
				m.receive(w.names[from], []message{msg})
			})
		}
	})
}

// check looks whether somebody has one while it is said that there are none.
func (w *world) check(from, to int, id string) {
	if asker := w.nodes[to].m.leases.byID[id]; asker == nil || asker.hadCalls {
		return
	}
	for i, n := range w.nodes {
		if i == to || !w.reaches(from, i) || !w.nodes[from].m.lead.peers[w.names[i]].joined {
			continue
		}
		if a := n.m.leases.byID[id]; a != nil && a.n > 0 && time.Duration(float64(w.now-n.born)*n.drift) < a.ends {
			if w.trace {
				loan := w.nodes[from].m.counts.byID[id]
				fmt.Println(w.now, "refused", w.names[to], id, "while", w.names[i], "has", a.n, "of window", a.window, "until", a.ends, "asked", a.requesting, "leader", w.names[from], fmt.Sprintf("%+v", loan))
			}
			w.wrong++
		}
	}
}

// call is one call that a client makes at a node.
func (w *world) call(i int) {
	n := w.nodes[i]
	if n.dead {
		return
	}
	w.offered++
	user := w.r.IntN(3)
	n.at(w, func(m *machine) {
		t := &acquisition{}
		var ids []string
		for _, l := range w.c.limits {
			id := l.Name + " "
			if len(l.Per) > 0 {
				id += fmt.Sprint("user", user)
			}
			ids = append(ids, id)
			t.from = append(t.from, m.leaseFor(w.rules[l.Name], id))
		}
		came, ended := w.now, false
		end := func() {
			if ended {
				panic("a call has ended twice")
			}
			ended = true
			w.longest = max(w.longest, w.now-came)
			if t.rejectedBy != nil {
				w.refused++
				return
			}
			if w.c.refunds && w.r.IntN(3) == 0 {
				w.after(w.between(0, 2*time.Second)>>w.r.IntN(12), func() { n.at(w, func(m *machine) { m.refund(t) }) })
				return
			}
			if t.leaderless {
				w.alone++
			}
			if w.trace && t.leaderless {
				fmt.Println(w.now, "admitted alone at", i, "window", t.from[0].share.window, "leader", w.leader)
			}
			for i, id := range ids {
				w.admitted[id] = append(w.admitted[id], w.now)
				window := t.from[i].window
				if t.from[i].share != nil && t.leaderless {
					window = t.from[i].share.window
				}
				if w.per[id] == nil {
					w.per[id] = make(map[uint64]int)
				}
				w.per[id][window]++
			}
		}
		t.wake = end
		m.take(t)
	})
}

// elect has a node lead of those who can reach most.
func (w *world) elect() {
	var can []int
	for i := range w.nodes {
		reached := 0
		for j := range w.nodes {
			if w.reaches(i, j) {
				reached++
			}
		}
		if reached > len(w.nodes)/2 {
			can = append(can, i)
		}
	}
	if len(can) == 0 {
		w.after(100*time.Millisecond, w.elect)
		return
	}
	w.term++
	w.leader = can[w.r.IntN(len(can))]
	term := w.term
	if w.trace {
		fmt.Println(w.now, "leads", w.leader, w.apart)
	}
	w.nodes[w.leader].at(w, func(m *machine) { m.becomeLeader(term) })
}

// lose takes the leader from the cluster; it may believe that it leads for a while.
func (w *world) lose() {
	old, term := w.nodes[w.leader], w.term
	w.leader = -1
	w.after(w.between(0, 2*time.Second), func() { old.at(w, func(m *machine) { m.stop(term) }) })
	w.after(w.between(400*time.Millisecond, time.Second), w.elect)
}

func (w *world) kill(i int) {
	if w.nodes[i].dead {
		return
	}
	w.nodes[i].dead = true
	if w.leader == i {
		w.lose()
	}
	w.after(w.between(time.Second, 4*time.Second), func() {
		w.start(i)
		for j := range w.nodes {
			if p := w.pipes[[2]int{i, j}]; p != nil {
				p.stream, p.down = p.stream+1, false
			}
		}
		if w.leader >= 0 { // it says that it is there
			w.nodes[w.leader].at(w, func(m *machine) { m.streamReset(w.names[i]) })
		}
	})
}

// transfer moves the leadership without a failure. The old leader drops the messages that it receives.
func (w *world) transfer() {
	if w.leader < 0 {
		return
	}
	w.nodes[w.leader].at(w, func(m *machine) { m.stop(w.term) })
	w.leader = -1
	w.after(w.between(0, 300*time.Millisecond), w.elect)
}

// transferTo makes node i the leader without a delay.
func (w *world) transferTo(i int) {
	w.nodes[w.leader].at(w, func(m *machine) { m.stop(w.term) })
	w.term++
	w.leader = i
	w.nodes[i].at(w, func(m *machine) { m.becomeLeader(w.term) })
}

// breakStream loses the messages in flight from one node to another.
func (w *world) breakStream(from, to int) {
	if p := w.pipes[[2]int{from, to}]; p != nil && !p.down {
		p.stream++
		w.nodes[from].at(w, func(m *machine) { m.streamReset(w.names[to]) })
	}
}

// disrupt transfers the leadership or breaks a stream, at random times for as long as the simulation runs.
func (w *world) disrupt() {
	if w.r.IntN(8) == 0 {
		w.transfer()
		w.after(w.between(400*time.Millisecond, time.Second), w.disrupt) // calls must not time out
		return
	}
	w.breakStream(w.r.IntN(w.c.nodes), w.r.IntN(w.c.nodes))
	w.after(w.between(0, 200*time.Millisecond), w.disrupt)
}

// part cuts some nodes off for a while.
func (w *world) part(who ...int) {
	for _, i := range who {
		w.apart[i] = 1
	}
	if slices.Contains(who, w.leader) {
		w.lose()
	}
	w.after(w.between(100*time.Millisecond, 5*time.Second), func() { clear(w.apart) })
}

// newWorld starts the nodes of c and elects a leader.
func newWorld(c simCase, seed uint64, trace bool) *world {
	w := &world{r: rand.New(rand.NewPCG(seed, 1)), c: c, rules: make(map[string]*rule), pipes: make(map[[2]int]*pipe), leader: -1, admitted: make(map[string][]time.Duration), per: make(map[string]map[uint64]int), trace: trace, watch: *simWatch}
	for _, l := range c.limits {
		l.Revision = 1
		w.rules[l.Name] = newRule(l)
	}
	w.apart, w.nodes = make([]int, c.nodes), make([]*simNode, c.nodes)
	for i := range c.nodes {
		w.names = append(w.names, fmt.Sprint("n", i+1))
	}
	for i := range c.nodes {
		w.start(i)
	}
	w.elect()
	return w
}

// step runs the next event.
func (w *world) step() {
	e := heap.Pop(&w.events).(simEvent)
	w.now = e.at
	e.do()
}

func play(c simCase, seed uint64, trace bool) *world {
	w := newWorld(c, seed, trace)
	end := time.Duration(c.seconds) * time.Second
	gap := float64(time.Second) / float64(c.offered)
	var next func()
	next = func() {
		if w.now >= end {
			return
		}
		i := 0
		if x := w.r.IntN(100); x >= 75 {
			i = 1 + w.r.IntN(c.nodes-1)
		}
		w.call((i + int(w.now/(7*time.Second))) % c.nodes) // the busy node changes
		w.after(time.Duration(w.r.ExpFloat64()*gap)+1, next)
	}
	w.after(50*time.Millisecond, next)
	if c.lossy {
		w.after(time.Second, w.disrupt)
	}
	for at := 3 * time.Second; at < end && c.faults != ""; at += 6 * time.Second {
		w.after(at+w.between(0, time.Second), func() {
			i := w.r.IntN(c.nodes)
			if w.r.IntN(2) == 0 && w.leader >= 0 {
				i = w.leader
			}
			switch c.faults {
			case "kill":
				w.kill(i)
			case "part":
				w.part(i)
			case "both":
				w.kill(i)
				w.part((i + 1) % c.nodes)
			}
		})
	}
	for len(w.events) > 0 && w.now < end+2*time.Second {
		w.step()
	}
	return w
}

// over is how many more than its limit a count has let through, and under how many fewer in a
// window that was used up.
func (w *world) over(id string) (over, under float64) {
	l := w.rules[nameOf(id)]
	if l.fixed() {
		first := uint64(simEpoch / l.length())
		for _, n := range w.per[id] {
			over = max(over, float64(n)-l.capacity())
		}
		for k := range uint64(time.Duration(w.c.seconds) * time.Second / l.length()) {
			under = max(under, l.capacity()-float64(w.per[id][first+k]))
		}
		return over, under
	}
	// From any moment on never more than the burst and what has become free since.
	level, last := 0.0, time.Duration(0)
	for _, at := range w.admitted[id] {
		level = max(0, level-float64(at-last)*l.rate()*1.0001) + 1
		last = at
		over = max(over, level-l.capacity()-0.01)
	}
	return over, 0
}

func window(name string, limit uint64, per ...string) record.Limit {
	return record.Limit{Name: name, Window: 1000, Limit: limit, Algorithm: record.FixedWindow, Per: per, Refuse: true}
}

func bucket(name string, limit, burst uint64, per ...string) record.Limit {
	return record.Limit{Name: name, Window: 1000, Limit: limit, Burst: burst, Algorithm: record.TokenBucket, Per: per, Refuse: true}
}

func alone(l record.Limit) record.Limit {
	l.Refuse = false
	return l
}

var simCases = []simCase{
	{name: "window, ten times", nodes: 3, limits: []record.Limit{window("a", 1000)}, offered: 10_000, seconds: 5, exactly: true},
	{name: "window, a little more", nodes: 3, limits: []record.Limit{window("a", 1000)}, offered: 1300, seconds: 10, exactly: true},
	{name: "window of 10", nodes: 5, limits: []record.Limit{window("a", 10)}, offered: 100, seconds: 20, exactly: true},
	{name: "window of 3", nodes: 3, limits: []record.Limit{window("a", 3)}, offered: 60, seconds: 20, exactly: true},
	{name: "bucket, ten times", nodes: 3, limits: []record.Limit{bucket("a", 1000, 500)}, offered: 10_000, seconds: 5},
	{name: "bucket, a little more", nodes: 5, limits: []record.Limit{bucket("a", 100, 50)}, offered: 110, seconds: 20},
	{name: "several limits", nodes: 3, limits: []record.Limit{window("a", 100), window("b", 50, record.PerUser), bucket("c", 40, 10, record.PerUser)}, offered: 400, seconds: 10},
	{name: "window, nodes killed", nodes: 3, limits: []record.Limit{window("a", 100)}, offered: 1000, seconds: 30, faults: "kill"},
	{name: "bucket, nodes killed", nodes: 3, limits: []record.Limit{bucket("a", 100, 50)}, offered: 300, seconds: 30, faults: "kill"},
	{name: "window, parted", nodes: 3, limits: []record.Limit{window("a", 100)}, offered: 300, seconds: 30, faults: "part"},
	{name: "bucket, parted", nodes: 5, limits: []record.Limit{bucket("a", 100, 50)}, offered: 300, seconds: 30, faults: "part"},
	{name: "killed and parted", nodes: 5, limits: []record.Limit{window("a", 100), bucket("b", 30, 10, record.PerUser)}, offered: 300, seconds: 30, faults: "both"},
	{name: "window, refunds", nodes: 3, limits: []record.Limit{window("a", 20)}, offered: 60, seconds: 30, faults: "kill", refunds: true},
	{name: "bucket, refunds", nodes: 5, limits: []record.Limit{bucket("a", 10, 5)}, offered: 15, seconds: 30, faults: "both", refunds: true},
	{name: "window, messages lost", nodes: 3, limits: []record.Limit{window("a", 200)}, offered: 1000, seconds: 20, refunds: true, lossy: true},
	{name: "bucket, messages lost", nodes: 3, limits: []record.Limit{bucket("a", 200, 50)}, offered: 400, seconds: 20, lossy: true},
	{name: "killed, parted and lost", nodes: 5, limits: []record.Limit{window("a", 100), bucket("b", 30, 10, record.PerUser)}, offered: 300, seconds: 30, faults: "both", lossy: true},
	{name: "with shares, killed", nodes: 3, limits: []record.Limit{alone(window("a", 100))}, offered: 300, seconds: 30, faults: "kill", share: 1},
	{name: "with shares, parted", nodes: 5, limits: []record.Limit{alone(window("a", 100))}, offered: 300, seconds: 30, faults: "part", share: 1},
}

// TestNeverMoreThanTheLimitAndNoneIsRefusedInVain plays clusters. With -limit.runs=10000 it plays
// that many of each case.
func TestNeverMoreThanTheLimitAndNoneIsRefusedInVain(t *testing.T) {
	for _, c := range simCases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			runs := uint64(max(*simRuns, 3))
			if testing.Short() {
				runs = 1
			}
			var worst, under float64
			var wrong, offered, alone, admitted, messages int
			var longest time.Duration
			for seed := range runs {
				if *simSeed != 0 {
					seed = *simSeed
				}
				w := play(c, seed, *simSeed != 0)
				for id := range w.admitted {
					over, less := w.over(id)
					allowed := float64(c.share) * w.rules[nameOf(id)].capacity() / float64(c.nodes)
					if c.refunds && !w.rules[nameOf(id)].fixed() {
						allowed += 0.99 // the part of a call that was refilled before its refund
					}
					if over > allowed {
						t.Errorf("%s: %.1f more than the limit; -run '%s' -limit.seed=%d", id, over, t.Name(), seed)
					}
					if c.exactly && less != 0 {
						t.Errorf("%s: %.0f fewer than the limit; -run '%s' -limit.seed=%d", id, less, t.Name(), seed)
					}
					worst, under = max(worst, over), max(under, less)
					admitted = admitted + len(w.admitted[id])
				}
				if w.claims != 0 {
					t.Errorf("%d times a node gave back more than it had; -run '%s' -limit.seed=%d", w.claims, t.Name(), seed)
				}
				if w.wrong != 0 {
					t.Errorf("%d refused while another node had one; -run '%s' -limit.seed=%d", w.wrong, t.Name(), seed)
				}
				if w.longest > leaderless+recallTimeout+50*time.Millisecond {
					t.Errorf("a call has waited %v; -limit.seed=%d", w.longest, seed)
				}
				wrong, offered, alone, messages, longest = wrong+w.wrong, offered+w.offered, alone+w.alone, messages+w.messages, max(longest, w.longest)
				if t.Failed() {
					break
				}
			}
			t.Logf("most over %.1f, most under %.0f, %d of %d admitted, %d alone, %.3f messages a call, longest wait %v", worst, under, admitted, offered, alone, float64(messages)/float64(offered), longest)
		})
	}
}
