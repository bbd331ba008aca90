package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

const (
	fanOut        = 100_000 // subscriptions
	fanOutEach    = 1000    // of one caller, who may have 1,024 streams, and of one connection
	fanOutURI     = "note://everybody"
	fanOutOpeners = 64 // streams that are being opened at once
)

// benchFanOut: one change of a resource to all who have subscribed to it, and the next when all have it. This
// process is the clients, and the server that tells of the change.
func benchFanOut(ctx context.Context, o options) error {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return err
	}
	streams := int(min(files.Max/100*55, fanOut)) // the MCP port takes 60 % of the descriptors
	for _, a := range []*audience{
		{name: "tcp", transport: "tcp", size: fanOut, conns: fanOut / fanOutEach, join: (*audience).connect},
		{name: "streams", transport: "streamable-http", size: streams, conns: streams, join: (*audience).openStream},
	} {
		if o.setting != "" && o.setting != a.name {
			continue
		}
		if err := a.measure(ctx, o); err != nil {
			return fmt.Errorf("%s: %w", a.name, err)
		}
	}
	return nil
}

// An audience is the subscribers of one resource.
type audience struct {
	name        string
	transport   string // as the node's metrics call it
	size, conns int
	join        func(a *audience, ctx context.Context, i int) error // opens connection i, and subscribes

	tcp, http string // addresses of the node
	readers   sync.WaitGroup
	mu        sync.Mutex
	hangUps   []func()
	later     []func() error // what connections send once all are open: a node in the midst of a burst is slow to admit

	awaited atomic.Pointer[[]byte] // what each message must have now
	heard   atomic.Int64           // messages so far
	ids     atomic.Int64           // the sum of their subscriptions' ids
	all     chan error             // all have heard, or one has heard something else
	waves   int64                  // the acknowledgements, and each change
}

func (a *audience) measure(ctx context.Context, o options) error {
	source, err := startAnnouncer()
	if err != nil {
		return err
	}
	defer source.server.Close()
	if a.tcp, _, err = twoPorts(); err != nil {
		return err
	}
	_ = os.Setenv("MCPRAFT_LISTEN__TCP__ADDR", a.tcp)
	defer os.Unsetenv("MCPRAFT_LISTEN__TCP__ADDR")
	w, err := startFront(ctx, o, source.addr, 1)
	if err != nil {
		return err
	}
	defer w.close()
	a.http, a.all = w.addrs[0], make(chan error, 1)
	defer a.leave()

	node := &holder{pid: w.nodes[0]}
	before, err := node.resident(ctx) // by then the server is listed
	if err != nil {
		return err
	}
	took, err := a.wave(`"`+mcp.Acknowledged+`"`, func() error { return a.joinAll(ctx) })
	if err != nil {
		return err
	}
	after, err := node.resident(ctx)
	if err != nil {
		return err
	}
	progress("fan-out/%s %d subscriptions in %v", a.name, a.size, took.Round(time.Millisecond))

	var samples []sample
	var all []float64
	var slowest time.Duration
	for round := range o.rounds {
		s, longest, err := a.run(source, w.pids(), o.duration)
		if err != nil {
			return err
		}
		progress("fan-out/%s round %d %9.0f/s p50 %v slowest %v cpu %.2f+%.2f µs", a.name, round+1, s.rate(), s.P50, longest, nodesCPU(s), loadCPU(s))
		samples, all, slowest = append(samples, s), append(all, s.rate()), max(slowest, longest)
	}
	if err := a.agree(ctx, w.cluster); err != nil {
		return err
	}
	line{
		Bench: fmt.Sprintf("fan-out/%s/%d", a.name, a.size), Ours: median(samples, rates), Least: slices.Min(all), Most: slices.Max(all), Unit: "deliveries/s",
		P50: median(samples, p50s), P99: median(samples, p99s), CPU: median(samples, nodesCPU), LoadCPU: median(samples, loadCPU), Conns: a.conns, Nodes: 1,
		Conditions: fmt.Sprintf("times are from the server's word until the last subscription has it, %v at most; the server was asked to tell %d times; median of %d rounds of %v; %s",
			slowest.Round(time.Millisecond), source.listens.Load(), o.rounds, o.duration, machine()),
	}.print()
	line{
		Bench: fmt.Sprintf("fan-out-memory/%s/%d", a.name, a.size), Ours: (after - before) * 1024 / float64(a.size), Unit: "KiB resident, each", Conns: a.conns, Nodes: 1,
		Conditions: fmt.Sprintf("%.1f MiB before, %.1f after, with garbage; all were acknowledged within %v; %s", before, after, took.Round(time.Millisecond), machine()),
	}.print()
	return nil
}

// run has the resource change again and again for a while.
func (a *audience) run(source *announcer, node string, d time.Duration) (s sample, slowest time.Duration, err error) {
	began, cpu := time.Now(), []time.Duration{cpuTime(node), cpuTime(thisProcess)}
	var times []time.Duration
	for time.Since(began) < d {
		mark := fmt.Sprintf(`"change":"%d"`, a.waves)
		took, err := a.wave(mark, func() error { source.announce(mark); return nil })
		if err != nil {
			return s, 0, err
		}
		times = append(times, took)
	}
	s = summarise(times, 0, time.Since(began), "")
	s.Done, s.CPU = len(times)*a.size, []time.Duration{cpuTime(node) - cpu[0], cpuTime(thisProcess) - cpu[1]}
	return s, slices.Max(times), nil
}

// wave is how long it takes from begin until each subscription has had one message with mark in it.
func (a *audience) wave(mark string, begin func() error) (time.Duration, error) {
	a.awaited.Store(new([]byte(mark)))
	a.waves++
	began := time.Now()
	err := begin()
	if err == nil {
		select {
		case err = <-a.all:
		case <-time.After(time.Minute):
			err = fmt.Errorf("%d of %d subscriptions have heard %s", a.heard.Load()%int64(a.size), a.size, mark)
		}
	}
	if n := int64(a.size); err == nil && a.ids.Load() != a.waves*n*(n-1)/2 {
		err = fmt.Errorf("%s has come to some subscriptions twice, and to others not at all", mark)
	}
	return time.Since(began), err
}

// hear counts messages.
func (a *audience) hear(block [][]byte) {
	mark, ids := *a.awaited.Load(), int64(0)
	for _, m := range block {
		_, rest, _ := bytes.Cut(m, []byte(`/subscriptionId":`))
		id, err := strconv.Atoi(string(rest[:max(bytes.IndexAny(rest, ",}"), 0)]))
		if err != nil || !bytes.Contains(m, mark) {
			a.report(fmt.Errorf("the node says %s, where %s is awaited", m, mark))
			return
		}
		ids += int64(id)
	}
	a.ids.Add(ids)
	if len(block) > 0 && a.heard.Add(int64(len(block)))%int64(a.size) == 0 {
		a.report(nil)
	}
}

func (a *audience) report(err error) {
	select {
	case a.all <- err:
	default:
	}
}

// agree fails unless the node has counted as many messages as have arrived. It counts those of an HTTP
// stream at its end, with the result that nobody reads.
func (a *audience) agree(ctx context.Context, node *cluster) error {
	want := int(a.heard.Load())
	if a.transport != "tcp" {
		a.leave()
		want += a.size
	}
	return waitFor(ctx, 30*time.Second, func() error {
		sent, err := node.metric(`mcpraft_transport_messages_total{direction="out",transport="` + a.transport + `"}`)
		if err == nil && sent != want {
			err = fmt.Errorf("the node has counted %d messages, the clients %d", sent, want)
		}
		return err
	})
}

func (a *audience) joinAll(ctx context.Context) error {
	errs := make([]error, fanOutOpeners)
	var openers sync.WaitGroup
	for first := range fanOutOpeners {
		openers.Go(func() {
			for i := first; i < a.conns && errs[first] == nil; i += fanOutOpeners {
				errs[first] = a.join(a, ctx, i)
			}
		})
	}
	openers.Wait()
	for _, send := range a.later {
		errs = append(errs, send())
	}
	return errors.Join(slices.CompactFunc(errs, func(a, b error) bool { return a != nil && b != nil })...)
}

func (a *audience) joined(hangUp func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.hangUps = append(a.hangUps, hangUp)
}

func (a *audience) leave() {
	for _, hangUp := range a.hangUps {
		hangUp()
	}
	a.hangUps = nil
	a.readers.Wait()
}

func subscription(to []byte, id int) []byte {
	return append(request(to, id), `"subscriptions/listen","params":{"notifications":{"resourceSubscriptions":["`+fanOutURI+`"]}`+modernMeta+`}}`...)
}

func subscriber(id int) string { return signed(benchKey, fmt.Sprint("user-", id/fanOutEach)) }

// connect opens a connection with fanOutEach subscriptions.
func (a *audience) connect(ctx context.Context, i int) error {
	first := i * fanOutEach
	p, err := pipe.TCP{}.Open(ctx, pipe.Options{Endpoint: "tcp://" + a.tcp + "/servers/native/mcp", Header: pipe.Bearer(subscriber(first)), Deliver: a.hear})
	if err != nil {
		return err
	}
	a.joined(func() { _ = p.Close(nil) })
	var lines []byte
	for id := first; id < first+fanOutEach; id++ {
		lines = append(subscription(lines, id), '\n')
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.later = append(a.later, func() error { return p.Write(ctx, lines) })
	return nil
}

// openStream opens a connection with one subscription over HTTP.
func (a *audience) openStream(ctx context.Context, id int) error {
	var d net.Dialer
	if host := id / 20_000; host > 0 { // one address has too few ports for all
		d.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(1+host))}
	}
	nc, err := d.DialContext(ctx, "tcp", a.http)
	if err != nil {
		return err
	}
	a.joined(func() { nc.Close() })
	body := subscription(nil, id)
	if _, err := fmt.Fprintf(nc, "POST /servers/native/mcp HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\n"+
		"Accept: application/json, text/event-stream\r\nMCP-Protocol-Version: 2026-07-28\r\nMcp-Method: subscriptions/listen\r\nContent-Length: %d\r\n\r\n%s",
		a.http, subscriber(id), len(body), body); err != nil {
		return err
	}
	answer, err := http.ReadResponse(bufio.NewReaderSize(nc, 512), nil)
	if err != nil {
		return err
	}
	if answer.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(answer.Body)
		return fmt.Errorf("%s: %s", answer.Status, text)
	}
	a.readers.Go(func() {
		lines := bufio.NewScanner(answer.Body)
		for lines.Buffer(make([]byte, 512), 1<<16); lines.Scan(); {
			if m, ok := bytes.CutPrefix(lines.Bytes(), []byte("data: ")); ok {
				a.hear([][]byte{m})
			}
		}
	})
	return nil
}

// An announcer is a server of 2026-07-28 with nothing but a resource that changes.
type announcer struct {
	addr    string
	server  *http.Server
	listens atomic.Int64 // for that resource, so far
	streams sync.Map     // of chan string: those that are open
}

func startAnnouncer() (*announcer, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	s := &announcer{addr: l.Addr().String()}
	s.server = &http.Server{Handler: s, ReadHeaderTimeout: time.Minute}
	go s.server.Serve(l) //nolint:errcheck // it ends with Close
	return s, nil
}

// announce tells of a change; mark is a member of its params.
func (s *announcer) announce(mark string) {
	for stream := range s.streams.Range {
		stream.(chan string) <- `{"jsonrpc":"2.0","method":"` + mcp.ResourceUpdated + `","params":{"uri":"` + fanOutURI + `",` + mark + `}}`
	}
}

func (s *announcer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	m, err := mcp.Parse(body, mcp.Inbound)
	if err != nil {
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	switch m.Method() {
	case mcp.Discover:
		_, _ = w.Write(mcp.Answer(m.ID(), []byte(`{"supportedVersions":["2026-07-28"],"capabilities":{"resources":{"subscribe":true}}}`)).Bytes())
	case mcp.ResourcesList, mcp.TemplatesList:
		_, _ = w.Write(mcp.Answer(m.ID(), []byte(`{"resources":[],"resourceTemplates":[]}`)).Bytes())
	case mcp.SubscriptionsListen:
		s.stream(w, r, mcp.Field(m.Params(), "notifications"))
	default:
		_, _ = w.Write(mcp.Failed(m.ID(), mcp.NoMethod(m.Method())).Bytes())
	}
}

func (s *announcer) stream(w http.ResponseWriter, r *http.Request, asked []byte) {
	events := make(chan string, 1)
	events <- string(mcp.Notification(mcp.Acknowledged, mcp.WithField(nil, asked, "notifications")).Bytes())
	if bytes.Contains(asked, []byte(fanOutURI)) { // else it is the catalogue
		s.listens.Add(1)
		s.streams.Store(events, nil)
		defer s.streams.Delete(events)
	}
	w.Header().Set("Content-Type", "text/event-stream")
	for {
		select {
		case m := <-events:
			fmt.Fprintf(w, "data: %s\n\n", m)
			_ = http.NewResponseController(w).Flush()
		case <-r.Context().Done():
			return
		}
	}
}
