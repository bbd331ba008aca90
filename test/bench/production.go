package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// productionCase describes one workload of `bench production`. In every case the node serves /mcp with
// tokens, sessions, enforced roles and the audit log, and its limits have their default values.
type productionCase struct {
	name     string
	response string // responseJSON, responseTS, responsePy or responseSDK
	size     int    // of the result's text, in bytes
	callers  int    // each is a different user, with one connection and one session
	plain    bool   // no TLS on either side
	http2    bool   // between the client and the proxy
	memory   bool   // report the growth of resident memory
	python   bool   // the callers identify as the Python SDK, which needs early headers, and not as Node.js
	company  bool   // mcpraft is the cluster of withCompany instead of one node with JWTs

	// The upstream takes a uniformly distributed time in this range for each call.
	minDelay, maxDelay time.Duration
}

// The ways in which the upstream responds to a call.
const (
	responseJSON = "JSON"
	responseTS   = "SSE-ts"     // the stream ends in the write that has the result, as in the TypeScript SDK
	responsePy   = "SSE-py"     // the stream ends in a separate write, as in the Python SDK
	responseSDK  = "Python SDK" // the real server instead of the native upstream
)

var productionCases = []productionCase{
	{name: "all-ts", response: responseTS, size: 4 << 10, callers: 32},
	{name: "all-py", response: responsePy, size: 4 << 10, callers: 32},
	{name: "http2", response: responsePy, size: 4 << 10, callers: 32, http2: true},
	{name: "64kb", response: responsePy, size: 64 << 10, callers: 32},
	{name: "1mb", response: responsePy, size: 1 << 20, callers: 8},
	{name: "1mb-json", response: responseJSON, size: 1 << 20, callers: 32, plain: true},
	{
		name: "slow", response: responsePy, size: 4 << 10, callers: 1000,
		minDelay: 50 * time.Millisecond, maxDelay: 200 * time.Millisecond,
	},
	{
		name: "slow-python", response: responsePy, size: 4 << 10, callers: 1000, python: true,
		minDelay: 50 * time.Millisecond, maxDelay: 200 * time.Millisecond,
	},
	{
		name: "in-flight", response: responseTS, size: 4 << 10, callers: 5000, memory: true,
		minDelay: time.Second, maxDelay: 1900 * time.Millisecond,
	},
	{name: "company", response: responsePy, size: 4 << 10, callers: 32, company: true},
	{name: "python-sdk", response: responseSDK, size: 4 << 10, callers: 32},
}

func (c productionCase) userAgent() string {
	if c.python {
		return "python-httpx/0.28.1"
	}
	return "node"
}

func (c productionCase) String() string {
	transport := "HTTP/1.1, TLS 1.3 on both sides"
	if c.plain {
		transport = "HTTP/1.1 without TLS"
	} else if c.http2 {
		transport = "HTTP/2 from the client, TLS 1.3 on both sides"
	}
	text := fmt.Sprintf("%s, User-Agent %s, %s, %d KB results", transport, c.userAgent(), c.response, c.size>>10)
	if c.maxDelay > 0 {
		text += fmt.Sprintf(" after %v to %v", c.minDelay, c.maxDelay)
	}
	return text
}

func productionCaseNames() string {
	var names []string
	for _, c := range productionCases {
		names = append(names, c.name)
	}
	return strings.Join(names, ",")
}

func productionCaseNamed(name string) (productionCase, error) {
	for _, c := range productionCases {
		if c.name == name {
			return c, nil
		}
	}
	return productionCase{}, fmt.Errorf("invalid case %q: must be one of %s", name, productionCaseNames())
}

// benchProduction compares tool calls through mcpraft with calls through nginx, HAProxy and agentgateway, in
// the configurations that deployments use. It prints one line for each case and proxy.
func benchProduction(ctx context.Context, o options) error {
	var cases []productionCase
	for name := range strings.SplitSeq(o.cases, ",") {
		c, err := productionCaseNamed(name)
		if err != nil {
			return err
		}
		cases = append(cases, c)
	}
	proxies, err := productionProxies(o)
	if err != nil {
		return err
	}
	if o.profile != "" {
		if err := os.MkdirAll(o.profile, 0o755); err != nil {
			return err
		}
	}
	certs, err := newCertificates()
	if err != nil {
		return err
	}
	defer certs.remove()
	issuer, err := newTokenIssuer(certs)
	if err != nil {
		return err
	}
	for _, c := range cases {
		if c.response == responseSDK && o.python == "" {
			progress("production/%s skipped: -python must name an interpreter that has the mcp package", c.name)
			continue
		}
		if err := (productionRun{o: o, productionCase: c, certs: certs, issuer: issuer}).compare(ctx, proxies); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return nil
}

// A productionRun measures one case.
type productionRun struct {
	o options
	productionCase
	certs   certificates
	issuer  *tokenIssuer
	members int // if not 0, the number of nodes, which each get o.rate calls per second
}

// compare measures the proxies in turn and prints their lines.
func (r productionRun) compare(ctx context.Context, proxies []proxy) error {
	if r.company { // agentgateway is not configured for those features
		proxies = slices.DeleteFunc(slices.Clone(proxies), func(p proxy) bool { return p.name == agentgateway })
	}
	samples := make(map[string][]sample)
	for round := range r.o.rounds {
		for i := range proxies {
			p := proxies[(i+round)%len(proxies)] // no proxy is always first
			s, err := r.measure(ctx, p, round+1)
			if err != nil {
				return fmt.Errorf("%s: %w", p.name, err)
			}
			progress("production/%s round %d %-8s %8.0f/s p99 %v failed %d cpu %.0f+%.0f µs, %.4f connections per call %s",
				r.name, round+1, p.name, s.rate(), s.P99, s.Failed, nodesCPU(s), loadCPU(s), connectionsPerCall(s), s.Note)
			samples[p.name] = append(samples[p.name], s)
		}
	}
	for _, p := range proxies {
		r.line(p, samples[p.name], samples["nginx"]).print()
	}
	against := func(other string) string {
		return fmt.Sprintf("against %s; %d alternating rounds of %v; %s", other, r.o.rounds, r.o.duration, machine())
	}
	if other := samples[agentgateway]; other != nil {
		paired("production/"+r.name+"/rate-against-agentgateway", "calls/s", 1, against(agentgateway), samples["mcpraft"], other, rates).print()
	}
	if before := samples["before"]; before != nil {
		paired("production/"+r.name+"/cpu-against-before", "µs of CPU time per call", 1, against(r.o.before), samples["mcpraft"], before, nodesCPU).print()
	}
	return nil
}

// measure runs one round. The proxy and the upstream are new processes, so that an earlier round
// leaves no connections, sessions or memory behind.
func (r productionRun) measure(ctx context.Context, p proxy, round int) (sample, error) {
	upstream, stop, err := r.startUpstream(ctx)
	if err != nil {
		return sample{}, err
	}
	defer stop()
	r.o.binary = p.binary
	l := productionLoad{Case: r.name, Upstream: r.url(upstream), Certs: r.certs, Duration: r.o.duration, Callers: r.callers, Rate: r.members * r.o.rate}
	if r.o.profile != "" {
		l.Profile = filepath.Join(r.o.profile, fmt.Sprintf("%s-%s-%d", r.name, p.name, round))
	}
	if r.company && p.binary != "" {
		return r.measureCompany(ctx, l)
	}
	l.Gateway = p.gateway
	if l.Tokens, err = r.issuer.tokensFor(r.callers); err != nil {
		return sample{}, err
	}
	w, err := p.start(r, ctx, upstream)
	if err != nil {
		return sample{}, err
	}
	defer w.close()
	return r.load(ctx, w, l)
}

// load runs l against a running proxy.
func (r productionRun) load(ctx context.Context, w *way, l productionLoad) (sample, error) {
	l.Addrs, l.Admins, l.Tool, l.PIDs = w.addrs, w.admins, w.tool, w.pids()
	idle, idleErr := w.residentKiB("VmRSS")
	s, err := l.measure(ctx)
	peak, peakErr := w.residentKiB("VmHWM") // fails if the proxy has exited
	private, privateErr := w.residentKiB("RssAnon")
	if err := errors.Join(idleErr, err, peakErr, privateErr); err != nil {
		return s, fmt.Errorf("%w\n%s", err, w.logs())
	}
	if s.PrivateMiB = private / 1024; r.memory {
		s.GrownKiB = (peak - idle) / float64(r.callers)
	}
	return s, nil
}

// url returns the origin of the server at addr.
func (c productionCase) url(addr string) string {
	if c.plain {
		return "http://" + addr
	}
	return "https://" + addr
}

// residentKiB returns the sum of a field of /proc/PID/status over the processes of the proxy.
func (c *cluster) residentKiB(field string) (sum float64, err error) {
	for _, pid := range c.nodes {
		mib, err := residentMiB(pid, field)
		if err != nil {
			return 0, err
		}
		sum += mib * 1024
	}
	return sum, nil
}

// ProductionFigures are the fields that only the lines of `bench production` have.
type ProductionFigures struct {
	Errors      int     `json:"errors"`   // in all rounds, including the warm-up
	Rejected    int     `json:"rejected"` // the errors that are status 429 or 503, or a JSON-RPC error
	Connections float64 `json:"upstream_conns_per_call"`
	Peak        float64 `json:"peak_in_flight,omitempty"` // at the upstream
	PrivateMiB  float64 `json:"private_mib"`              // anonymous resident memory after the calls
	GrownKiB    float64 `json:"kib_per_call,omitempty"`
	Allocations float64 `json:"allocations_per_call,omitempty"` // including background work
}

// line summarizes the rounds of one proxy. nginx is empty if nginx was not measured.
func (r productionRun) line(p proxy, samples, nginx []sample) line {
	figures := &ProductionFigures{
		Connections: math.Round(median(samples, connectionsPerCall)*1e4) / 1e4,
		Allocations: math.Round(median(samples, func(s sample) float64 { return s.Mallocs / float64(max(s.Done, 1)) })),
		Peak:        median(samples, func(s sample) float64 { return float64(s.Upstream.Peak) }),
		PrivateMiB:  round(median(samples, func(s sample) float64 { return s.PrivateMiB })),
		GrownKiB:    round(median(samples, func(s sample) float64 { return s.GrownKiB })),
	}
	for _, s := range samples {
		figures.Errors += s.Failed
		figures.Rejected += s.Rejected
	}
	features, count := "RS256 tokens, sessions, roles and audit", 1
	if r.company {
		features = companyFeatures
		if p.binary != "" {
			count = nodes
		}
	}
	l := line{
		Bench: fmt.Sprintf("production/%s/%s", r.name, p.name), Ours: median(samples, rates), Unit: "calls/s",
		P50: median(samples, p50s), P99: median(samples, p99s), CPU: median(samples, nodesCPU), LoadCPU: median(samples, loadCPU),
		ProductionFigures: figures, Conns: r.callers, Nodes: count,
		Conditions: fmt.Sprintf("%s against nginx with two workers; %s; /mcp, %s on mcpraft; interleaved medians of %d rounds of %v; %s",
			p.name, r.productionCase, features, r.o.rounds, r.o.duration, machine()),
	}
	if len(nginx) > 0 {
		var ratios []float64
		for i, s := range samples {
			ratios = append(ratios, s.rate()/cmp.Or(nginx[i].rate(), 1))
		}
		l.Ratio = median(ratios, func(ratio float64) float64 { return ratio })
		l.Theirs, l.TheirsCPU = median(nginx, rates), median(nginx, nodesCPU)
		l.TheirsP50, l.TheirsP99 = median(nginx, p50s), median(nginx, p99s)
	}
	return l
}

func connectionsPerCall(s sample) float64 {
	return float64(s.Upstream.Connections) / float64(max(s.Done, 1))
}
