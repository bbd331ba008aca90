package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// logins are the benchmarks of users' own accounts and of sign-ins: `make bench-logins`.
var logins = []benchmark{{"logins-calls", benchLoginCalls}, {"logins-refresh", benchLoginRefresh}, {"logins-memory", benchLoginMemory}, {"sign-ins", benchSignIns}}

// A loginBench is a cluster with the native upstream registered three times: as static with a header,
// as personal with logins, and as keys with personal API keys.
type loginBench struct {
	*way
	o        options
	provider *oauthtest.Provider
	client   *http.Client
}

// startProvider starts an OAuth provider whose tokens last for an hour.
func startProvider() (*oauthtest.Provider, *httptest.Server) {
	web := httptest.NewUnstartedServer(nil)
	provider := oauthtest.NewProvider("http://"+web.Listener.Addr().String(), time.Hour)
	web.Config.Handler = provider
	web.Start()
	return provider, web
}

// withLogins runs f with a cluster of n nodes.
func withLogins(ctx context.Context, o options, n int, f func(*loginBench) error) error {
	upstream, stop, err := startNative(ctx)
	if err != nil {
		return err
	}
	defer stop()
	provider, web := startProvider()
	defer web.Close()
	b := &loginBench{o: o, provider: provider}
	b.client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 128}, Timeout: time.Minute}
	if b.way, err = startFront(ctx, o, upstream, n); err != nil {
		return err
	}
	defer b.close()
	for alias, flags := range map[string][]string{
		"static":   {"--header", "Authorization: Bearer " + benchKey},
		"personal": {"--login", "personal", "--issuer", web.URL},
		"keys":     {"--personal-key", "X-Api-Key"},
	} {
		args := append([]string{"upstreams", "add", alias, "http://" + upstream + "/mcp", "--addr", b.admins[0], "--token", benchAdmin}, flags...)
		if out, err := exec.CommandContext(ctx, o.binary, args...).CombinedOutput(); err != nil {
			return fmt.Errorf("cannot add %s: %w\n%s", alias, err, out)
		}
	}
	return f(b)
}

// post sends a request as user i, and returns the body of a successful response.
func (b *loginBench) post(ctx context.Context, i int, url string, header http.Header, body any) ([]byte, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	r.Header = header
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Authorization", "Bearer "+signed(benchKey, fmt.Sprint("user-", i)))
	res, err := b.client.Do(r)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if text, err = io.ReadAll(res.Body); err == nil && res.StatusCode/100 != 2 {
		err = fmt.Errorf("%s: status %d: %.300s", url, res.StatusCode, text)
	}
	return text, err
}

func (b *loginBench) login(ctx context.Context, i int) error {
	base := "http://" + b.admins[i%len(b.admins)] + "/v1/upstreams/personal/"
	var attempt adminapi.LoginAttempt
	text, err := b.post(ctx, i, base+"login", http.Header{}, adminapi.LoginOptions{Port: 1})
	if err == nil {
		err = json.Unmarshal(text, &attempt)
	}
	if err != nil {
		return err
	}
	back, err := b.provider.Authorize(attempt.URL, fmt.Sprint("user-", i))
	if err == nil {
		_, err = b.post(ctx, i, base+"connection", http.Header{}, adminapi.ConnectSpec{Attempt: attempt.Attempt, Response: back.RawQuery})
	}
	return err
}

// call makes one stateless call as user i at a node.
func (b *loginBench) call(ctx context.Context, i, node int) error {
	const version = "2026-07-28"
	header := http.Header{"Accept": {"application/json"}, "Mcp-Protocol-Version": {version}, "Mcp-Method": {"tools/call"}, "Mcp-Name": {"personal__echo"}}
	text, err := b.post(ctx, i, "http://"+b.addrs[node%len(b.addrs)]+"/mcp", header, json.RawMessage(`{"jsonrpc":"2.0","id":1,"method":"tools/call",`+
		`"params":{"name":"personal__echo","_meta":{"io.modelcontextprotocol/protocolVersion":"`+version+`","io.modelcontextprotocol/clientCapabilities":{}}}}`))
	if err == nil && !bytes.Contains(text, []byte(nativeText)) {
		err = fmt.Errorf("the call of user %d failed: %.300s", i, text)
	}
	return err
}

// forUsers calls f for n users, spread evenly over a period, which can be 0.
func forUsers(ctx context.Context, n int, over time.Duration, f func(ctx context.Context, i int) error) error {
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(64)
	for i, began := 0, time.Now(); i < n && ctx.Err() == nil; i++ {
		sleepUntil(ctx, began.Add(over*time.Duration(i)/time.Duration(n)))
		all.Go(func() error { return f(ctx, i) })
	}
	return all.Wait()
}

// measure runs a load against one of the upstreams, and counts the log entries that it causes.
func (b *loginBench) measure(ctx context.Context, alias string, l frontLoad) (s sample, entries uint64, err error) {
	admin, err := b.administrator()
	if err != nil {
		return s, 0, err
	}
	defer admin.Close()
	before, _, err := admin.Digest(ctx, new(adminapi.DigestRequest))
	if err != nil {
		return s, 0, err
	}
	l.path = "/servers/" + alias + "/mcp"
	if s, err = l.measure(ctx); err != nil {
		return s, 0, err
	}
	after, _, err := admin.Digest(ctx, new(adminapi.DigestRequest))
	progress("logins %-8s %8.0f/s p50 %v p99 %v failed %d cpu %.0f µs, %d log entries %s", alias, s.rate(), s.P50, s.P99, s.Failed, nodesCPU(s), after.Index-before.Index, s.Note)
	return s, after.Index - before.Index, err
}

// benchLoginCalls compares calls by 1,000 connected users with the same users behind a static header.
func benchLoginCalls(ctx context.Context, o options) error {
	const users = 1000
	return withLogins(ctx, o, nodes, func(b *loginBench) error {
		if err := forUsers(ctx, users, 0, b.login); err != nil {
			return err
		}
		samples, entries := make(map[string][]sample), make(map[string]uint64)
		for round := range 2 * o.rounds {
			alias := []string{"personal", "static", "static", "personal"}[round%4]
			s, n, err := b.measure(ctx, alias, b.load(o, "call-native", users))
			if err != nil {
				return err
			}
			samples[alias], entries[alias] = append(samples[alias], s), entries[alias]+n
		}
		ours, theirs := samples["personal"], samples["static"]
		line{
			Bench: "logins-calls", Ours: median(ours, rates), Theirs: median(theirs, rates), Unit: "calls/s",
			CPU: median(ours, nodesCPU), TheirsCPU: median(theirs, nodesCPU), Conns: users, Nodes: nodes,
			Conditions: fmt.Sprintf("personal logins against a static header; %d against %d log entries, which include the sessions; medians of %d rounds of %v; %s",
				entries["personal"], entries["static"], o.rounds, o.duration, machine()),
		}.print()
		return nil
	})
}

// benchLoginRefresh has 10,000 users call two nodes at once within a minute, first with expired
// tokens and then with valid ones. It compares the latency of other calls during the two minutes.
func benchLoginRefresh(ctx context.Context, o options) error {
	const users, period, otherRate = 10_000, time.Minute, 1000
	return withLogins(ctx, o, nodes, func(b *loginBench) error {
		callTwice := func(ctx context.Context, i int) error {
			var both errgroup.Group
			both.Go(func() error { return b.call(ctx, i, i) })
			both.Go(func() error { return b.call(ctx, i, i+1) })
			return both.Wait()
		}
		b.provider.SetLifetime(2 * time.Second)
		for _, step := range []func(context.Context, int) error{b.login, callTwice} { // the calls open the upstream sessions
			if err := forUsers(ctx, users, 0, step); err != nil {
				return err
			}
		}
		sleepUntil(ctx, time.Now().Add(5*time.Second))
		b.provider.SetLifetime(time.Hour)
		before := b.provider.Counts()
		var other [2]sample
		for i := range other {
			var both errgroup.Group
			both.Go(func() error { return forUsers(ctx, users, period, callTwice) })
			both.Go(func() (err error) {
				l := b.load(o, "call-native", 32)
				l.rate, l.duration = otherRate, period-warmUp
				other[i], _, err = b.measure(ctx, "static", l)
				return err
			})
			if err := both.Wait(); err != nil {
				return err
			}
		}
		after := b.provider.Counts()
		line{
			Bench: "logins-refresh", Ours: p99s(other[0]), Theirs: p99s(other[1]), Unit: "ms at p99", P50: p50s(other[0]), TheirsP50: p50s(other[1]), Conns: 32, Nodes: nodes,
			Conditions: fmt.Sprintf("%d other calls/s while %d tokens are refreshed in %v, against none; the provider received %d requests, %d with a spent token; one round; %s",
				otherRate, users, period, after.Refreshes-before.Refreshes, after.Reuses, machine()),
		}.print()
		return nil
	})
}

// benchLoginMemory restarts one node before and after it stores 200,000 connections.
func benchLoginMemory(ctx context.Context, o options) error {
	const users, keyBytes = 200_000, 2048
	return withLogins(ctx, o, 1, func(b *loginBench) error {
		emptyStart, emptyMiB, err := b.restart(ctx)
		if err != nil {
			return err
		}
		err = forUsers(ctx, users, 0, func(ctx context.Context, i int) error {
			_, err := b.post(ctx, i, "http://"+b.admins[0]+"/v1/upstreams/keys/connection", http.Header{}, adminapi.ConnectSpec{Key: strings.Repeat("k", keyBytes)})
			return err
		})
		if err != nil {
			return err
		}
		start, resident, err := b.restart(ctx)
		if err != nil {
			return err
		}
		conditions := fmt.Sprintf("a node with %d idle connections of %d bytes, against none; one round; %s", users, keyBytes, machine())
		line{Bench: "logins-startup", Ours: start.Seconds(), Theirs: emptyStart.Seconds(), Unit: "s", Nodes: 1, Conditions: conditions}.print()
		line{Bench: "logins-memory", Ours: resident, Theirs: emptyMiB, Unit: "MiB", Nodes: 1, Conditions: conditions}.print()
		return nil
	})
}

// restart restarts the only node, and returns the time until it is ready and its resident memory.
func (b *loginBench) restart(ctx context.Context) (start time.Duration, resident float64, err error) {
	b.stop()
	began := time.Now()
	if err := b.start("log1", b.o.binary, "server", "--config", filepath.Join(b.dir, "n1.yaml")); err != nil {
		return 0, 0, err
	}
	if err := waitReady(ctx, b.admins[0]); err != nil {
		return 0, 0, err
	}
	start = time.Since(began)
	sleepUntil(ctx, time.Now().Add(memorySettles))
	resident, err = residentMiB(b.procs[0].Process.Pid, "VmRSS")
	return start, resident, err
}
