// Package nodestats stores the last hour of a node's metrics and aggregates them across the cluster. It
// does not require a leader. Create a [Recorder] with [New], and call [Recorder.Take] about once a
// second.
//
// The package does not depend on HTTP, on the sources of the metrics, or on their consumers.
package nodestats

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/machine"
)

const (
	// Interval is the time between two samples.
	Interval = 5 * time.Second

	maxSamples = int(time.Hour / Interval)
)

// App is a snapshot of the application's counters and gauges.
type App struct {
	Messages    uint64 // client messages since the node started; likewise the next two
	Errors      uint64
	ToolErrors  uint64
	Took        *Tally // since the previous sample; likewise Commits and the lists
	Commits     *Tally // Raft commit latency
	Sessions    uint64 // replicated sessions
	OwnSessions uint64
	Resources   uint64
	Streams     uint64
	Raft        adminapi.RaftSample
	Tools       []Used
	Servers     []Used
	Users       []Used
	Denials     []Used // by reason
}

// A Recorder stores the metrics of one node. It is safe for concurrent use.
type Recorder struct {
	machine func() machine.Sample
	app     func() App

	mu      sync.Mutex
	samples []adminapi.Sample // oldest first; at most maxSamples samples
	traffic []traffic         // for each sample
	counts  []counts          // likewise
	former  *reading

	tools, servers, users, denials window
	busy                           *adminapi.Busy // cached result of Busy; reset by each sample
}

// A reading holds the raw values that a sample is computed from.
type reading struct {
	at      time.Time
	machine machine.Sample
	app     App
}

// New returns a Recorder that reads system metrics from machine and application metrics from app.
func New(machine func() machine.Sample, app func() App) *Recorder {
	return &Recorder{machine: machine, app: app}
}

// Take records a sample if a new Interval has begun. Intervals are aligned to the wall clock, so
// that samples from different nodes can be combined. Call Take about once a second.
func (p *Recorder) Take(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.former != nil && slot(p.former.at, Interval) == slot(now, Interval) {
		return
	}
	r := &reading{now, p.machine(), p.app()}
	if len(p.samples) == maxSamples {
		p.samples, p.traffic, p.counts = p.samples[1:], p.traffic[1:], p.counts[1:]
	}
	p.samples = append(p.samples, r.since(p.former))
	passed := time.Duration(0)
	if p.former != nil {
		passed = r.at.Sub(p.former.at)
	}
	p.tools.take(r.app.Tools, passed)
	p.servers.take(r.app.Servers, passed)
	p.users.take(r.app.Users, passed)
	p.denials.take(r.app.Denials, passed)
	p.traffic = append(p.traffic, trafficOf(r.app.Servers, passed))
	p.counts = append(p.counts, countsOf(&r.app))
	p.former, p.busy = r, nil
}

// Busy returns the most used tools, servers and users in the last Window. The caller must not
// modify the slices.
func (p *Recorder) Busy() adminapi.Busy {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.busy == nil {
		p.busy = &adminapi.Busy{Tools: p.tools.busy(), Servers: p.servers.busy(), Users: p.users.busy(), Denials: p.denials.busy()}
	}
	return *p.busy
}

// Machine returns the system reading from the latest sample, or false if there is no sample yet.
func (p *Recorder) Machine() (machine.Sample, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.former == nil {
		return machine.Sample{}, false
	}
	return p.former.machine, true
}

// Since returns the samples taken after since, an offset from the Unix epoch, merged into one
// sample per step. A step shorter than Interval is treated as Interval.
func (p *Recorder) Since(since, step time.Duration) []adminapi.Sample {
	return p.ServerSince("", since, step)
}

// ServerSince is like Since, and adds the traffic of server to the samples unless server is "".
func (p *Recorder) ServerSince(server string, since, step time.Duration) []adminapi.Sample {
	p.mu.Lock()
	defer p.mu.Unlock()
	first := len(p.samples)
	for first > 0 && time.Duration(p.samples[first-1].App.Timestamp)*time.Millisecond > since {
		first--
	}
	if first == len(p.samples) {
		return []adminapi.Sample{}
	}
	for first > 0 && slotOf(&p.samples[first-1], step) == slotOf(&p.samples[first], step) { // include the whole first step
		first--
	}
	list, rest := []adminapi.Sample{}, p.samples[first:]
	if server != "" {
		rest = slices.Clone(rest)
		for i := range rest {
			rest[i].App.Server = p.traffic[first+i].of(server)
		}
	}
	for len(rest) > 0 {
		n := 1
		for n < len(rest) && slotOf(&rest[n], step) == slotOf(&rest[0], step) {
			n++
		}
		list = append(list, mergeSamples(rest[:n]))
		rest = rest[n:]
	}
	return list
}

// slot returns the index of the step that contains at, counted from the Unix epoch.
func slot(at time.Time, step time.Duration) int64 {
	return at.UnixMilli() / max(step, Interval).Milliseconds()
}

func slotOf(s *adminapi.Sample, step time.Duration) int64 { return slot(s.App.Timestamp.Time(), step) }

// since computes the sample for r. Rates are relative to the previous reading, and are omitted if
// it is nil.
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
		if now == nil || before == nil || *now < *before { // unknown, or the counter was reset
			return nil
		}
		return new(float64(*now-*before) / passed)
	}
	s.System.Network = adminapi.Network{In: rate(m.Received, former.machine.Received), Out: rate(m.Sent, former.machine.Sent)}
	s.App.Messages.Rate = rate(&a.Messages, &former.app.Messages)
	s.App.ErrorRate = rate(&a.Errors, &former.app.Errors)
	denied := uint64(0)
	for _, reason := range a.Denials {
		denied += reason.Calls
	}
	s.App.DenialRate = new(float64(denied) / passed)
	failed := uint64(0)
	for _, server := range a.Servers {
		failed += server.upstreamErrors()
	}
	s.App.UpstreamErrorRate = new(float64(failed) / passed)
	if a.Took != nil {
		s.App.P50, s.App.P99 = a.Took.Quantile(0.5), a.Took.Quantile(0.99)
	}
	if a.Commits != nil {
		s.Raft.CommitP50, s.Raft.CommitP99 = a.Commits.Quantile(0.5), a.Commits.Quantile(0.99)
	}
	return s
}

// mergeSamples merges consecutive samples into one. It uses the last value for counts, the mean for
// CPU usage and rates, and the maximum for latencies.
func mergeSamples(list []adminapi.Sample) adminapi.Sample {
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
	s.App.DenialRate = mean(func(s *adminapi.Sample) *float64 { return s.App.DenialRate })
	s.App.UpstreamErrorRate = mean(func(s *adminapi.Sample) *float64 { return s.App.UpstreamErrorRate })
	s.App.Server = meanServer(list)
	for i := range list {
		s.App.P50, s.App.P99 = maxKnown(s.App.P50, list[i].App.P50), maxKnown(s.App.P99, list[i].App.P99)
		s.Raft.CommitP50, s.Raft.CommitP99 = maxKnown(s.Raft.CommitP50, list[i].Raft.CommitP50), maxKnown(s.Raft.CommitP99, list[i].Raft.CommitP99)
	}
	return s
}

// maxKnown returns the larger of a and b, either of which can be nil for unknown.
func maxKnown(a, b *float64) *float64 {
	if a == nil || b != nil && *b > *a {
		return b
	}
	return a
}

// Cluster aggregates the samples of all nodes for each step. It sums the counts and takes the
// maximum latency. Cluster-wide values, such as replicated sessions, are counted once.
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
	if n := len(order); n > 1 && told[order[n-1]] < told[order[n-2]] { // some nodes have not sampled the last step yet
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
	all.UpstreamErrorRate = sum(all.UpstreamErrorRate, s.UpstreamErrorRate)
	all.DenialRate, all.Server = sum(all.DenialRate, s.DenialRate), addServer(all.Server, s.Server, 1)
	all.ToolErrors += s.ToolErrors
	all.Streams += s.Streams
	all.P50, all.P99 = maxKnown(all.P50, s.P50), maxKnown(all.P99, s.P99)
}

// sum returns a+b, ignoring an operand that is nil.
func sum(a, b *float64) *float64 {
	if a == nil || b == nil {
		return maxKnown(a, b)
	}
	return new(*a + *b)
}
