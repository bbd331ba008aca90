// Package pulse keeps the newest hour of a node's own numbers, and answers for all nodes, also
// without a leader.
//
// It refuses to know HTTP, where the numbers come from, and who looks at them.
package pulse

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/machine"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	// Interval is the time between two samples.
	Interval = 5 * time.Second

	kept = int(time.Hour / Interval)
)

// App is what the program has done and has, at one moment.
type App struct {
	Messages    uint64 // of clients, since the node has started, and so are the next two
	Errors      uint64
	ToolErrors  uint64
	Took        *Tally // since the sample before, and so are Tools, Servers and Users
	Sessions    uint64 // replicated ones
	OwnSessions uint64
	Resources   uint64
	Streams     uint64
	Raft        adminapi.RaftSample
	Tools       []Used
	Servers     []Used
	Users       []Used
}

// A Pulse has the numbers of one node. Any goroutine may use it.
type Pulse struct {
	machine func() machine.Sample
	app     func() App

	mu      sync.Mutex
	samples []adminapi.Sample // oldest first, at most kept
	former  *reading

	tools, servers, users window
	busy                  *adminapi.Busy // of the windows; nil: nobody has asked since the newest sample
}

// A reading is what a sample is made of.
type reading struct {
	at      time.Time
	machine machine.Sample
	app     App
}

// New makes a Pulse that reads the machine and the program by these functions.
func New(machine func() machine.Sample, app func() App) *Pulse {
	return &Pulse{machine: machine, app: app}
}

// Take takes a sample if another Interval has begun, as all clocks count it: so samples of all nodes
// can be put together. Whoever has a ticker calls it, each second or so.
func (p *Pulse) Take(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.former != nil && slot(p.former.at, Interval) == slot(now, Interval) {
		return
	}
	r := &reading{now, p.machine(), p.app()}
	if len(p.samples) == kept {
		p.samples = p.samples[1:]
	}
	p.samples = append(p.samples, r.since(p.former))
	passed := time.Duration(0)
	if p.former != nil {
		passed = r.at.Sub(p.former.at)
	}
	p.tools.take(r.app.Tools, passed)
	p.servers.take(r.app.Servers, passed)
	p.users.take(r.app.Users, passed)
	p.former, p.busy = r, nil
}

// Busy is what was used most in the newest Window. Nobody may change its lists.
func (p *Pulse) Busy() adminapi.Busy {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.busy == nil {
		p.busy = &adminapi.Busy{Tools: p.tools.busy(), Servers: p.servers.busy(), Users: p.users.busy()}
	}
	return *p.busy
}

// Machine is what the newest sample was made of; false: there is none yet.
func (p *Pulse) Machine() (machine.Sample, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.former == nil {
		return machine.Sample{}, false
	}
	return p.former.machine, true
}

// Since are the samples behind a moment, put together for each step of at least an Interval.
func (p *Pulse) Since(since, step time.Duration) []adminapi.Sample {
	p.mu.Lock()
	defer p.mu.Unlock()
	first := len(p.samples)
	for first > 0 && time.Duration(p.samples[first-1].App.Timestamp)*time.Millisecond > since {
		first--
	}
	if first == len(p.samples) {
		return []adminapi.Sample{}
	}
	for first > 0 && slotOf(&p.samples[first-1], step) == slotOf(&p.samples[first], step) { // a step is told whole
		first--
	}
	list := []adminapi.Sample{}
	for rest := p.samples[first:]; len(rest) > 0; {
		n := 1
		for n < len(rest) && slotOf(&rest[n], step) == slotOf(&rest[0], step) {
			n++
		}
		list = append(list, together(rest[:n]))
		rest = rest[n:]
	}
	return list
}

// slot is the number of the step, since 1970, that a moment lies in.
func slot(at time.Time, step time.Duration) int64 {
	return at.UnixMilli() / max(step, Interval).Milliseconds()
}

func slotOf(s *adminapi.Sample, step time.Duration) int64 { return slot(s.App.Timestamp.Time(), step) }

// since is the sample that r gives when former was read before it, or nothing.
func (r *reading) since(former *reading) adminapi.Sample {
	at := adminapi.TimeOf(r.at)
	m, a := &r.machine, &r.app
	s := adminapi.Sample{
		System: adminapi.SystemSample{Timestamp: at, Memory: m.MemoryUsed, MemoryTotal: m.MemoryTotal, DiskTotal: m.DiskTotal},
		App: adminapi.AppSample{
			Timestamp: at, Sessions: a.Sessions + a.OwnSessions, OwnSessions: a.OwnSessions, Messages: adminapi.MessageCount{Total: a.Messages},
			Resources: a.Resources, Errors: a.Errors, ToolErrors: a.ToolErrors, Streams: a.Streams,
		},
		Raft: a.Raft,
	}
	if m.CPU != nil {
		s.System.CPU = new(*m.CPU * 100)
	}
	if m.DiskUsed != nil && m.DiskTotal != nil && *m.DiskTotal > 0 {
		s.System.Disk = new(float64(*m.DiskUsed) / float64(*m.DiskTotal) * 100)
	}
	if former == nil {
		return s
	}
	passed := r.at.Sub(former.at).Seconds()
	if passed <= 0 {
		return s
	}
	rate := func(now, before *uint64) *float64 {
		if now == nil || before == nil || *now < *before { // counted anew
			return nil
		}
		return new(float64(*now-*before) / passed)
	}
	s.System.Network = adminapi.Network{In: rate(m.Received, former.machine.Received), Out: rate(m.Sent, former.machine.Sent)}
	s.App.Messages.Rate = rate(&a.Messages, &former.app.Messages)
	s.App.ErrorRate = rate(&a.Errors, &former.app.Errors)
	if a.Took != nil {
		s.App.P50, s.App.P99 = a.Took.Quantile(0.5), a.Took.Quantile(0.99)
	}
	return s
}

// together is one sample in the place of some that follow each other: counts as they are at the end,
// shares and rates in the middle, the worst latency.
func together(list []adminapi.Sample) adminapi.Sample {
	s := list[len(list)-1]
	if len(list) == 1 {
		return s
	}
	mean := func(of func(*adminapi.Sample) *float64) *float64 {
		sum, n := 0.0, 0.0
		for i := range list {
			if v := of(&list[i]); v != nil {
				sum, n = sum+*v, n+1
			}
		}
		if n == 0 {
			return nil
		}
		return new(sum / n)
	}
	s.System.CPU = mean(func(s *adminapi.Sample) *float64 { return s.System.CPU })
	s.System.Network.In = mean(func(s *adminapi.Sample) *float64 { return s.System.Network.In })
	s.System.Network.Out = mean(func(s *adminapi.Sample) *float64 { return s.System.Network.Out })
	s.App.Messages.Rate = mean(func(s *adminapi.Sample) *float64 { return s.App.Messages.Rate })
	s.App.ErrorRate = mean(func(s *adminapi.Sample) *float64 { return s.App.ErrorRate })
	for i := range list {
		s.App.P50, s.App.P99 = worst(s.App.P50, list[i].App.P50), worst(s.App.P99, list[i].App.P99)
	}
	return s
}

// worst is the larger of two numbers that may be unknown.
func worst(a, b *float64) *float64 {
	if a == nil || b != nil && *b > *a {
		return b
	}
	return a
}

// Cluster is what all nodes do together in each step: sums, and the worst latency. What each node has of
// the cluster, such as its replicated sessions, is counted once.
func Cluster(nodes []adminapi.NodeNumbers, step time.Duration) []adminapi.AppSample {
	steps, told := make(map[int64]*adminapi.AppSample), make(map[int64]int)
	for _, n := range nodes {
		for i := range n.Samples {
			at := slotOf(&n.Samples[i], step)
			if steps[at] == nil {
				steps[at] = &adminapi.AppSample{Timestamp: adminapi.Time(at * max(step, Interval).Milliseconds())}
			}
			add(steps[at], &n.Samples[i].App)
			told[at]++
		}
	}
	order := slices.Sorted(maps.Keys(steps))
	if n := len(order); n > 1 && told[order[n-1]] < told[order[n-2]] { // some have yet to take theirs
		order = order[:n-1]
	}
	list := make([]adminapi.AppSample, 0, len(order))
	for _, at := range order {
		list = append(list, *steps[at])
	}
	return list
}

func add(all, s *adminapi.AppSample) {
	replicated := max(all.Sessions-all.OwnSessions, s.Sessions-s.OwnSessions)
	all.OwnSessions += s.OwnSessions
	all.Sessions, all.Resources = replicated+all.OwnSessions, max(all.Resources, s.Resources)
	all.Messages.Total += s.Messages.Total
	all.Messages.Rate = sum(all.Messages.Rate, s.Messages.Rate)
	all.Errors += s.Errors
	all.ErrorRate = sum(all.ErrorRate, s.ErrorRate)
	all.ToolErrors += s.ToolErrors
	all.Streams += s.Streams
	all.P50, all.P99 = worst(all.P50, s.P50), worst(all.P99, s.P99)
}

// sum is that of two numbers that may be unknown.
func sum(a, b *float64) *float64 {
	if a == nil || b == nil {
		return worst(a, b)
	}
	return new(*a + *b)
}
