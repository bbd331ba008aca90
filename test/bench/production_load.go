package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	callTimeout   = time.Minute
	startInterval = time.Millisecond       // between the first calls of two callers
	errorBackoff  = 100 * time.Millisecond // prevents a caller from spinning on rejections
	setupsAtOnce  = 32
	clientVersion = "2025-11-25"
)

var errRejected = errors.New("rejected")

// productionLoad describes one run of a case against one proxy.
type productionLoad struct {
	Case     string
	Callers  int
	Rate     int      // calls per second of all callers; 0: as many as possible
	Addrs    []string // of the proxy; the callers are spread over them
	Tokens   []string // one for each caller
	Gateway  bool     // the proxy must reject a forged token and a denied tool
	Tool     string
	Upstream string // origin, for /stats
	Certs    certificates
	Duration time.Duration
	PIDs     string
	Admins   []string // addresses of the nodes to profile
	Profile  string   // prefix of the profiles' file names; empty: no profiles
}

// measure runs l in a separate process.
func (l productionLoad) measure(ctx context.Context) (s sample, err error) {
	self, err := os.Executable()
	if err != nil {
		return s, err
	}
	spec, _ := json.Marshal(l) // strings and numbers always marshal
	cmd := exec.CommandContext(ctx, self, "productionload")
	cmd.Stdin, cmd.Stderr = bytes.NewReader(spec), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return s, fmt.Errorf("load: %w", err)
	}
	return s, json.Unmarshal(out, &s)
}

// runProductionLoad is the process of the load.
func runProductionLoad(ctx context.Context) error {
	var l productionLoad
	if err := json.NewDecoder(os.Stdin).Decode(&l); err != nil {
		return err
	}
	c, err := productionCaseNamed(l.Case)
	if err != nil {
		return err
	}
	config, err := l.Certs.clientConfig()
	if err != nil {
		return err
	}
	callers, err := l.connect(c, config)
	if err != nil {
		return err
	}
	if l.Gateway {
		if err := l.checkGuards(c, config, callers[0]); err != nil {
			return err
		}
	}
	s, err := l.run(ctx, callers, warmUp+c.maxDelay, config)
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(s)
}

// connect opens a connection and a session for each caller. They last until the process exits.
func (l productionLoad) connect(c productionCase, config *tls.Config) ([]*productionCaller, error) {
	callers, want := make([]*productionCaller, l.Callers), []byte(textMember(c.size))
	var setups errgroup.Group
	setups.SetLimit(setupsAtOnce)
	for i := range callers {
		addr, token := l.Addrs[i%len(l.Addrs)], l.Tokens[i]
		callers[i] = &productionCaller{tool: l.Tool, want: want, dial: func() (clientConn, error) { return dialProxy(c, addr, token, config) }}
		setups.Go(callers[i].initialize)
	}
	return callers, setups.Wait()
}

// checkGuards returns an error unless the gateway does the work that it is measured with. The upstream responds
// to any token and any tool.
func (l productionLoad) checkGuards(c productionCase, config *tls.Config, caller *productionCaller) error {
	token := l.Tokens[0]
	forged := token[:strings.LastIndexByte(token, '.')+1] + base64URL(make([]byte, 256))
	stranger := productionCaller{dial: func() (clientConn, error) { return dialProxy(c, l.Addrs[0], forged, config) }}
	if err := stranger.initialize(); stranger.response.status != http.StatusUnauthorized {
		return fmt.Errorf("a forged token got status %d instead of 401: %v", stranger.response.status, err)
	}
	caller.tool = strings.TrimSuffix(l.Tool, "echo") + "secret"
	defer func() { caller.tool = l.Tool }()
	if err := caller.call(); !errors.Is(err, errRejected) {
		return fmt.Errorf("the call of a denied tool was not rejected: %v", err)
	}
	return nil
}

// run measures from the time when every caller has finished its first call and warm has passed, so
// that a slow machine does not measure handshakes. It counts the calls that succeed within the
// measured time, whenever they began, and all errors from the first call to the last.
func (l productionLoad) run(ctx context.Context, callers []*productionCaller, warm time.Duration, config *tls.Config) (sample, error) {
	var (
		running, firstCalls sync.WaitGroup
		measuring, stopped  atomic.Bool
		rejected            atomic.Int64
	)
	results := make([]callerResult, len(callers))
	begin := time.Now()
	firstCalls.Add(len(callers))
	for i, c := range callers {
		r := &results[i]
		call := func() {
			start := time.Now()
			if err := c.call(); err != nil {
				r.failed, r.note = r.failed+1, err.Error()
				if errors.Is(err, errRejected) {
					rejected.Add(1)
				}
				sleepUntil(ctx, time.Now().Add(errorBackoff))
			} else if measuring.Load() {
				r.latencies = append(r.latencies, time.Since(start))
			}
		}
		running.Go(func() {
			sleepUntil(ctx, begin.Add(time.Duration(i)*startInterval))
			call()
			firstCalls.Done()
			for n := len(callers) + i; !stopped.Load() && ctx.Err() == nil; n += len(callers) {
				if l.Rate > 0 {
					sleepUntil(ctx, begin.Add(time.Duration(n)*time.Second/time.Duration(l.Rate)))
				}
				call()
			}
		})
	}
	firstCalls.Wait()

	from := time.Now().Add(warm)
	to := from.Add(l.Duration)
	var (
		observers errgroup.Group
		upstream  upstreamStats
	)
	observers.Go(func() (err error) {
		upstream, err = l.upstreamStats(ctx, config, from, to)
		return err
	})
	mallocs := make([]float64, len(l.Admins))
	for node := range l.Admins {
		if l.Rate > 0 { // reading the metrics costs as much as dozens of calls
			break
		}
		observers.Go(func() (err error) {
			mallocs[node], err = l.mallocs(ctx, node, from, to)
			return err
		})
	}
	if l.Profile != "" {
		for node := range l.Admins {
			observers.Go(func() error { return l.profile(ctx, node, from) })
		}
	}
	sleepUntil(ctx, from)
	began := time.Now()
	measuring.Store(true)
	cpu := used(ctx, append(strings.Split(l.PIDs, ","), thisProcess), began, to)
	measuring.Store(false)
	elapsed := time.Since(began)
	err := observers.Wait() // the heap profile must show the calls in flight
	stopped.Store(true)
	running.Wait()

	s := merge(results, elapsed)
	s.CPU, s.Upstream, s.Rejected = cpu, upstream, int(rejected.Load())
	for _, n := range mallocs {
		s.Mallocs += n
	}
	return s, errors.Join(err, ctx.Err())
}

// mallocs returns the number of objects that a node allocates between two points in time.
func (l productionLoad) mallocs(ctx context.Context, node int, from, to time.Time) (n float64, err error) {
	const series = "go_memstats_mallocs_total"
	for _, at := range []time.Time{from, to} {
		sleepUntil(ctx, at)
		m, err := (&cluster{admins: l.Admins}).metrics(node, series)
		if err != nil {
			return 0, err
		}
		n = m[series] - n
	}
	return n, nil
}

// upstreamStats returns the connections that the upstream accepts between two points in time, and
// its peak of calls in flight until the second.
func (l productionLoad) upstreamStats(ctx context.Context, config *tls.Config, from, to time.Time) (upstreamStats, error) {
	client := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}, Timeout: callTimeout}
	var stats [2]upstreamStats
	for i, at := range []time.Time{from, to} {
		sleepUntil(ctx, at)
		response, err := client.Get(l.Upstream + "/stats")
		if err == nil {
			err = json.NewDecoder(response.Body).Decode(&stats[i])
			response.Body.Close()
		}
		if err != nil {
			return upstreamStats{}, fmt.Errorf("cannot read the upstream's statistics: %w", err)
		}
	}
	stats[1].Connections -= stats[0].Connections
	return stats[1], nil
}

// profile saves a CPU profile of a node for the measured time, and a heap profile from its end.
func (l productionLoad) profile(ctx context.Context, node int, from time.Time) error {
	prefix := l.Profile
	if len(l.Admins) > 1 {
		prefix += "-" + nodeName(node)
	}
	sleepUntil(ctx, from)
	seconds := min(max(uint64(l.Duration.Seconds()), 1), adminapi.MaxProfileSeconds)
	return saveProfiles(ctx, l.Admins[node], prefix, []adminapi.DebugRequest{{Part: "cpu", Seconds: seconds}, {Part: "heap"}})
}

// saveProfiles saves profiles of the node at addr in files whose names start with prefix.
func saveProfiles(ctx context.Context, addr, prefix string, requests []adminapi.DebugRequest) error {
	const timeout = adminapi.MaxProfileSeconds*time.Second + callTimeout
	admin, err := adminapi.New(adminapi.Config{Addrs: []string{"http://" + addr}, Token: benchAdmin, Timeout: timeout})
	if err != nil {
		return err
	}
	defer admin.Close()
	for _, r := range requests {
		extension := ".pb.gz"
		if r.Part == "goroutines" {
			extension = ".txt"
		}
		data, err := admin.Debug(ctx, &r)
		if err == nil {
			err = os.WriteFile(prefix+"."+r.Part+extension, data, 0o644)
		}
		if err != nil {
			return fmt.Errorf("cannot save the %s profile: %w", r.Part, err)
		}
	}
	return nil
}

// productionCaller makes one call at a time, as one user with one session.
type productionCaller struct {
	dial     func() (clientConn, error)
	conn     clientConn // nil after a failure, until the next request
	session  string
	tool     string
	want     []byte // the text member that each result must have
	id       int
	request  []byte
	response response
}

// post sends c.request and reads the response to its end, into c.response.
func (c *productionCaller) post() error {
	if c.conn == nil {
		conn, err := c.dial()
		if err != nil {
			return err
		}
		c.conn = conn
	}
	c.response.reset()
	_ = c.conn.SetDeadline(time.Now().Add(callTimeout)) // post reports a broken connection
	err := c.conn.post(c.session, c.request, &c.response)
	if err != nil || c.response.last {
		c.conn.Close()
		c.conn = nil
	}
	return err
}

func (c *productionCaller) initialize() error {
	for _, message := range []string{
		`{"jsonrpc":"2.0","id":0,"method":"initialize","params":{"protocolVersion":"` + clientVersion + `","capabilities":{},"clientInfo":{"name":"bench","version":"1"}}}`,
		`{"jsonrpc":"2.0","method":"notifications/initialized"}`,
	} {
		c.request = append(c.request[:0], message...)
		if err := c.post(); err != nil {
			return fmt.Errorf("cannot initialize: %w", err)
		}
		if c.session = cmp.Or(c.session, c.response.session); c.session == "" || c.response.status/100 != 2 {
			return fmt.Errorf("cannot initialize: status %d: %.200s", c.response.status, c.response.body.Bytes())
		}
	}
	return nil
}

func (c *productionCaller) call() error {
	c.id++
	c.request = fmt.Appendf(c.request[:0], `{"jsonrpc":"2.0","id":%d,"method":"tools/call","params":{"name":"%s","arguments":{"text":"%s"}}}`, c.id, c.tool, argumentText(c.id))
	if err := c.post(); err != nil {
		return err
	}
	return verifyResult(c.response.status, c.response.body.Bytes(), c.id, c.want)
}

// gatewayFailure is the key of _meta in a tool error with which the gateway has failed a call.
const gatewayFailure = `"io.github.mcpraft/error"`

// verifyResult returns an error unless body, which is JSON or an event stream, has a result with
// that id and the text member want. It compares bytes, because parsing would take the processors
// from the proxy.
func verifyResult(status int, body []byte, id int, want []byte) error {
	if head, _, ok := bytes.Cut(body, []byte(`"result":`)); ok && status == http.StatusOK {
		message := body[bytes.LastIndexByte(head, '\n')+1:] // skips priming events
		text := bytes.Index(message, []byte(`"text":`))
		if text >= 0 && bytes.HasPrefix(message[text:], want) && string(rawID(message)) == strconv.Itoa(id) {
			return nil
		}
	}
	if status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable || bytes.Contains(body, []byte(`"error":`)) || bytes.Contains(body, []byte(gatewayFailure)) {
		return fmt.Errorf("%w: status %d: %.300q", errRejected, status, body)
	}
	return fmt.Errorf("unexpected response to request %d: status %d, %d bytes: %.300q", id, status, len(body), body)
}

// dialProxy opens a connection with the protocol of the case.
func dialProxy(c productionCase, addr, token string, config *tls.Config) (clientConn, error) {
	dialer := &net.Dialer{Timeout: callTimeout}
	if c.plain {
		nc, err := dialer.Dial("tcp", addr)
		if err != nil {
			return nil, err
		}
		return newHTTP1Conn(nc, addr, token, c.userAgent()), nil
	}
	config = config.Clone()
	if config.NextProtos = []string{"http/1.1"}; c.http2 {
		config.NextProtos = []string{"h2"}
	}
	nc, err := tls.DialWithDialer(dialer, "tcp", addr, config)
	if err != nil {
		return nil, err
	}
	if c.http2 {
		return newHTTP2Conn(nc, addr, token, c.userAgent()), nil
	}
	return newHTTP1Conn(nc, addr, token, c.userAgent()), nil
}
