package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// guardrails are the benchmarks of `make bench-guardrails`.
var guardrails = []benchmark{
	{"tools-call-before", benchCallBefore},
	{"guardrail-secrets", benchSecrets},
	{"guardrail-large", benchLargeResult},
	{"approval-delay", benchApprovalDelay},
	{"once-latency", benchOnce},
}

const (
	largeResult       = 16<<20 - 1<<10 // just under the limit on a message
	largePerRound     = 4              // calls to each node
	approvalsPerRound = 60
)

// logLine is the filler of scanned results. It has JSON escapes and near misses, such as "sk-".
const logLine = `2026-03-14T09:26:53Z INFO task-runner: GET https://api.example.com/v2/orders/48213?page=3 returned 200 in 41 ms {\"key\":\"status\",\"value\":\"The access token expires in 3600 seconds.\"}\n`

// logResult returns a tool result of the given size. If secret is set, its text ends with a token.
func logResult(size int, secret bool) string {
	head, tail := `{"content":[{"type":"text","text":"`+nativeText+` `, `"}]}`
	if secret {
		tail = " ghp_" + (rand.Text() + strings.ToLower(rand.Text()))[:36] + tail
	}
	room := size - len(head) - len(tail)
	return head + strings.Repeat(logLine, room/len(logLine)) + strings.Repeat(" ", room%len(logLine)) + tail
}

// scannedTexts are the values of the native upstream's -text flag.
var scannedTexts = []string{"clean", "secret"}

// redacting is one node that redacts secrets in all results.
var redacting = path{"redacting", 1, func(ctx context.Context, o options, upstream string) (*way, error) {
	w, err := startOne(ctx, o, upstream)
	if err != nil {
		return nil, err
	}
	if err := w.putGuardrail(ctx, &record.Guardrail{On: []string{"*"}, Detect: []string{"secrets"}, Action: record.ActionRedact}); err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}}

func (c *cluster) putGuardrail(ctx context.Context, g *record.Guardrail) error {
	admin, err := c.administrator()
	if err != nil {
		return err
	}
	defer admin.Close()
	return waitFor(ctx, 30*time.Second, func() error { // a new cluster first raises its version
		_, _, err := admin.PutObject(ctx, record.GuardrailKind, "bench", g, adminapi.WriteOptions{})
		return err
	})
}

// benchSecrets compares the call rates with and without redaction, for results of 1 KiB.
func benchSecrets(ctx context.Context, o options) error {
	for _, text := range scannedTexts {
		if err := measureSecrets(ctx, o, text); err != nil {
			return err
		}
	}
	return nil
}

func measureSecrets(ctx context.Context, o options, text string) error {
	upstream, stop, err := startNative(ctx, "-bytes=1024", "-text="+text)
	if err != nil {
		return err
	}
	defer stop()
	var ours, theirs []sample
	for round := range o.rounds {
		pair, err := measureTogether(ctx, o, upstream, "call", redacting, throughOne)
		if err != nil {
			return err
		}
		if pair[0].Failed+pair[1].Failed > 0 {
			return fmt.Errorf("calls failed: %s%s", pair[0].Note, pair[1].Note)
		}
		progress("guardrail-secrets/%s round %d %8.0f/s against %8.0f/s, cpu %.1f against %.1f µs", text, round+1, pair[0].rate(), pair[1].rate(), nodesCPU(pair[0]), nodesCPU(pair[1]))
		ours, theirs = append(ours, pair[0]), append(theirs, pair[1])
	}
	line{
		Bench: "guardrail-secrets/" + text, Ours: median(ours, rates), Theirs: median(theirs, rates), Unit: "calls/s",
		CPU: median(ours, nodesCPU), TheirsCPU: median(theirs, nodesCPU), Conns: 32, Nodes: 1,
		Conditions: fmt.Sprintf("against no guardrails; 1 KiB of log lines; both nodes loaded at once; session and JWT; medians of %d rounds of %v; %s", o.rounds, o.duration, machine()),
	}.print()
	return nil
}

// benchLargeResult measures the time that redaction adds to the largest result.
func benchLargeResult(ctx context.Context, o options) error {
	for _, text := range scannedTexts {
		if err := measureLargeResult(ctx, o, text); err != nil {
			return err
		}
	}
	return nil
}

func measureLargeResult(ctx context.Context, o options, text string) error {
	upstream, stop, err := startNative(ctx, fmt.Sprint("-bytes=", largeResult), "-text="+text)
	if err != nil {
		return err
	}
	defer stop()
	var callers [2]*frontCaller
	for i, p := range []path{redacting, throughOne} {
		w, err := p.start(ctx, o, upstream)
		if err != nil {
			return err
		}
		defer w.close()
		if callers[i], err = w.load(o, "call", 1).caller(w.addrs[0], 0); err != nil {
			return err
		}
		defer callers[i].nc.Close()
		callers[i].want = nativeText // a blocked result counts as a failure
	}
	if text == "secret" {
		callers[0].want = "[redacted:github-pat]"
	}
	pairs := make([][2]float64, 1+o.rounds*largePerRound) // in ms; the first pair warms up
	for n := range pairs {
		for i, c := range callers {
			start := time.Now()
			if err := c.step("call"); err != nil {
				return err
			}
			pairs[n][i] = time.Since(start).Seconds() * 1000
		}
	}
	pairs = pairs[1:]
	line{
		Bench: "guardrail-large/" + text, Ours: median(pairs, func(p [2]float64) float64 { return p[0] - p[1] }), Unit: "ms added",
		P50: median(pairs, func(p [2]float64) float64 { return p[0] }), TheirsP50: median(pairs, func(p [2]float64) float64 { return p[1] }), Conns: 1, Nodes: 1,
		Conditions: fmt.Sprintf("against no guardrails; 16 MiB of log lines; median of %d alternating pairs of calls; %s", len(pairs), machine()),
	}.print()
	return nil
}

// benchApprovalDelay measures the time from the start of an approver's API request to the arrival of
// the held call at the upstream. It uses every pair of holding node and deciding node in turn.
func benchApprovalDelay(ctx context.Context, o options) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer listener.Close()
	arrived := make(chan time.Time, 1)
	go reportCalls(listener, arrived)
	w, err := startFront(ctx, o, listener.Addr().String(), nodes)
	if err != nil {
		return err
	}
	defer w.close()
	w.url, w.tool = "/mcp", "native__echo"
	var callers []*frontCaller
	var admins []*adminapi.Client
	for i, addr := range w.addrs {
		c, err := w.load(o, "call", 1).caller(addr, 0)
		if err != nil {
			return err
		}
		defer c.nc.Close()
		// An approval covers the tool's definition, so wait until the node has listed it.
		if err := waitFor(ctx, 30*time.Second, func() error { return c.step("call-native") }); err != nil {
			return err
		}
		<-arrived
		admin, err := adminapi.New(adminapi.Config{Addrs: w.admins[i : i+1], Token: benchAdmin, Timeout: 5 * time.Second})
		if err != nil {
			return err
		}
		defer admin.Close()
		callers, admins = append(callers, c), append(admins, admin)
	}
	if err := w.putGuardrail(ctx, &record.Guardrail{On: []string{"*"}, Action: record.ActionApprove}); err != nil {
		return err
	}
	for _, admin := range admins { // returns when the node has applied the guardrail
		if _, _, err := admin.Objects(ctx, record.GuardrailKind, "", 0, adminapi.ReadOptions{Consistency: adminapi.Linearizable}); err != nil {
			return err
		}
	}
	delays := make([]time.Duration, o.rounds*approvalsPerRound)
	for n := range delays {
		var decided time.Time
		both, ctx := errgroup.WithContext(ctx)
		both.Go(func() error { return callers[n%nodes].step("call-native") })
		both.Go(func() (err error) {
			decided, err = allowNext(ctx, admins[n/nodes%nodes])
			return err
		})
		if err := both.Wait(); err != nil {
			return err
		}
		delays[n] = (<-arrived).Sub(decided)
	}
	s := summarise(delays, 0, 0, "")
	line{
		Bench: "approval-delay", Ours: p99s(s), Unit: "ms at p99", P50: p50s(s), P99: p99s(s), Conns: 1, Nodes: nodes,
		Conditions: fmt.Sprintf("from the start of the decision's request to the call at the upstream; %d calls; %s", s.Done, machine()),
	}.print()
	return nil
}

// allowNext waits for a pending approval and allows it. It returns the start time of that request.
func allowNext(ctx context.Context, admin *adminapi.Client) (start time.Time, err error) {
	var pending adminapi.Page[adminapi.Approval]
	for len(pending.Items) == 0 {
		sleepUntil(ctx, time.Now().Add(10*time.Millisecond))
		if pending, _, err = admin.Approvals(ctx, &adminapi.ApprovalsRequest{State: "pending"}); err != nil {
			return start, err
		}
	}
	start = time.Now()
	_, _, err = admin.DecideApproval(ctx, &adminapi.DecideApprovalRequest{ID: pending.Items[0].ID, DecisionSpec: adminapi.DecisionSpec{Decision: adminapi.DecisionAllow}})
	return start, err
}

// reportCalls runs the native upstream until l is closed, and sends the arrival time of each tool call.
func reportCalls(l net.Listener, arrived chan<- time.Time) {
	upstream := native{list: listResult(1), call: callResult}
	for {
		nc, err := l.Accept()
		if err != nil {
			return
		}
		go func() { // ends with the node
			defer nc.Close()
			_ = readRequests(nc, func(method, _ string, body []byte) error {
				if bytes.Contains(body, []byte(`"tools/call"`)) {
					arrived <- time.Now()
				}
				_, err := nc.Write(upstream.answer(nil, method, body))
				return err
			})
		}()
	}
}
