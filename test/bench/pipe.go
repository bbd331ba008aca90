package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// pipes are the benchmarks of connections: `make bench-pipes`.
var pipes = []benchmark{
	{"pipe-notify", func(ctx context.Context, o options) error { return benchPipes(ctx, o, "notify") }},
	{"pipe-ping", func(ctx context.Context, o options) error { return benchPipes(ctx, o, "ping") }},
	{"pipe-call", func(ctx context.Context, o options) error { return benchPipes(ctx, o, "call", "call-modern") }},
	{"pipe-upstream", benchPipeUpstream},
	{"pipe-nuisance", benchNuisance},
	{"fan-out", benchFanOut},
}

// A pipeSetting is how the node of a run is set up, and reached.
type pipeSetting struct {
	name     string
	scheme   string
	governed bool // with a limit, rights that are enforced, and the audit log
}

var pipeSettings = []pipeSetting{{"tcp", "tcp", false}, {"tls", "tls", false}, {"websocket", "ws", false}, {"governed", "tcp", true}}

// benchPipes measures workloads that a node answers by itself, in each setting.
func benchPipes(ctx context.Context, o options, works ...string) error {
	for _, setting := range pipeSettings {
		if o.setting != "" && o.setting != setting.name {
			continue
		}
		n, err := startPipeNode(ctx, o, setting)
		if err != nil {
			return err
		}
		for _, work := range works {
			l := n.load(o, work, "/mcp/find")
			err = errors.Join(err, n.measure(ctx, o, "pipe-"+work+"/"+setting.name, l))
		}
		if n.close(); err != nil {
			return err
		}
	}
	return nil
}

// A pipeNode is one node that takes TCP, before the native upstream with a thousand tools.
type pipeNode struct {
	*way
	base string // URL without a path
	ca   string
	stop func() // the upstream
}

func (n *pipeNode) close() {
	n.way.close()
	n.stop()
}

func startPipeNode(ctx context.Context, o options, s pipeSetting) (*pipeNode, error) {
	addr, _, err := twoPorts()
	if err != nil {
		return nil, err
	}
	upstream, stop, err := startNative(ctx, fmt.Sprintf("-tools=%d", listed))
	if err != nil {
		return nil, err
	}
	environment := map[string]string{"MCPRAFT_LISTEN__TCP__ADDR": addr, "MCPRAFT_AUDIT__CALLS": strconv.FormatBool(s.governed)}
	if s.scheme == "tls" {
		environment["MCPRAFT_LISTEN__TCP__TLS"] = "peer"
	}
	for key, value := range environment {
		_ = os.Setenv(key, value)
		defer os.Unsetenv(key)
	}
	w, err := startFront(ctx, o, upstream, 1)
	if err != nil {
		stop()
		return nil, err
	}
	if s.scheme == "ws" {
		addr = w.addrs[0]
	}
	n := &pipeNode{way: w, base: s.scheme + "://" + addr, ca: filepath.Join(w.dir, "ca.crt"), stop: stop}
	if err := n.prepare(ctx, s.governed); err != nil {
		n.close()
		return nil, err
	}
	return n, nil
}

// prepare waits for the catalogue, and gives every caller a role and a limit that it does not reach.
func (n *pipeNode) prepare(ctx context.Context, governed bool) error {
	admin, err := n.administrator()
	if err != nil {
		return err
	}
	defer admin.Close()
	if err := allListed(ctx, admin, 1, listed); err != nil || !governed {
		return err
	}
	change := adminapi.AccessChange{
		Settings: &adminapi.AccessSettingsChange{Mode: "enforce"},
		Roles:    []adminapi.RoleSpec{{Name: "caller", Permissions: []string{"tools.call"}, Resources: []string{"tool/*/*", "!tool/native/secret"}}},
	}
	for i := range principals {
		change.Grants = append(change.Grants, grantOf(benchUser(i), "caller"))
	}
	if _, _, err := admin.ChangeAccess(ctx, &adminapi.ChangeAccessRequest{AccessChange: change}); err != nil {
		return err
	}
	limit := adminapi.LimitSpec{Limit: 100_000_000, Window: adminapi.DurationOf(time.Minute), Per: []string{"user"}}
	_, _, err = admin.PutLimit(ctx, &adminapi.PutLimitRequest{Name: "each", LimitSpec: limit})
	return err
}

func (n *pipeNode) load(o options, work, path string) pipeLoad {
	return pipeLoad{Work: work, URL: n.base + path, CA: n.ca, Conns: o.pipes, Batch: 256, Window: 4, Duration: o.duration, PIDs: n.pids()}
}

// measure prints the rate of a load, and its latency at half of that rate.
func (n *pipeNode) measure(ctx context.Context, o options, bench string, l pipeLoad) error {
	var samples []sample
	var all []float64
	for round := range o.rounds {
		s, err := n.counted(ctx, l)
		if err != nil {
			return err
		}
		progress("%s round %d %9.0f/s cpu %.2f+%.2f µs", bench, round+1, s.rate(), nodesCPU(s), loadCPU(s))
		samples, all = append(samples, s), append(all, s.rate())
	}
	l.Rate, l.Window, l.Duration = median(samples, rates)/2, 2*l.Window, min(l.Duration, 5*time.Second)
	half, err := n.counted(ctx, l)
	if err != nil {
		return err
	}
	line{
		Bench: bench, Ours: median(samples, rates), Least: slices.Min(all), Most: slices.Max(all), Unit: "messages/s",
		P50: p50s(half), P99: p99s(half), CPU: median(samples, nodesCPU), LoadCPU: median(samples, loadCPU), Conns: l.Conns, Nodes: 1,
		Conditions: fmt.Sprintf("%d messages a write; median of %d rounds of %v; latency of a write's last answer, from when it was due, at half of that rate; %s",
			l.Batch, o.rounds, o.duration, machine()),
	}.print()
	return nil
}

// counted runs a load, and fails unless the node has counted as many good messages as were sent.
func (n *pipeNode) counted(ctx context.Context, l pipeLoad) (sample, error) {
	before, err := n.count(workloads[l.Work].method)
	if err != nil {
		return sample{}, err
	}
	s, err := l.measure(ctx)
	if err != nil {
		return sample{}, err
	}
	return s.Sample, waitFor(ctx, 5*time.Second, func() error {
		now, err := n.count(workloads[l.Work].method)
		if err == nil && now-before != s.Sent {
			err = fmt.Errorf("%d messages were sent, and the node has counted %d", s.Sent, now-before)
		}
		return err
	})
}

// count is how many messages of a method the node has dealt with well.
func (n *pipeNode) count(method string) (int, error) {
	return n.metric(`mcpraft_mcp_messages_total{method="` + method + `",result="ok"}`)
}
