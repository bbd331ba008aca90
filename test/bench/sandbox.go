package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// sandboxStarts is the number of processes that are started at each level. One user can have 32.
const sandboxStarts = 30

// sandboxLevels are compared with the first level.
var sandboxLevels = []string{"off", "shield", "strict"}

// benchSandbox measures the start time and the call rate of one stdio server at each sandbox level.
// The levels take turns on one node. In a cluster, placement would dominate the start time.
func benchSandbox(ctx context.Context, o options) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	var commands []string
	for _, level := range sandboxLevels {
		commands = append(commands, fmt.Sprintf("level_%s: {command: %q, args: [quick-child], sandbox: {level: %[1]q}}", level, self))
	}
	c, err := startConfigured(ctx, o, "upstreams: {commands: {"+strings.Join(commands, ", ")+"}}\n", "--nodes", "1")
	if err != nil {
		return err
	}
	defer c.close()
	admin, err := adminapi.New(adminapi.Config{Addrs: c.addrs, Token: c.token, Timeout: 5 * time.Second})
	if err != nil {
		return err
	}
	defer admin.Close()
	for _, level := range sandboxLevels {
		for _, isolation := range []string{"shared", "per_session"} {
			q := &adminapi.PutUpstreamRequest{Alias: sandboxAlias(level, isolation), UpstreamSpec: adminapi.UpstreamSpec{Transport: "stdio", Command: "level_" + level, SessionMode: isolation}}
			if err := waitFor(ctx, 30*time.Second, func() error { _, _, err := admin.PutUpstream(ctx, q); return err }); err != nil {
				return err
			}
		}
	}
	if err := measureSandboxCalls(ctx, o, c); err != nil {
		return err
	}
	return measureSandboxStarts(ctx, c)
}

func sandboxAlias(level, isolation string) string {
	return level + "-" + strings.TrimPrefix(isolation, "per_")
}

// measureSandboxCalls calls the shared process of each level.
func measureSandboxCalls(ctx context.Context, o options, c *cluster) error {
	ready, err := c.ready()
	if err != nil {
		return err
	}
	ratios, samples := map[string][]float64{}, map[string][]sample{}
	for round := range o.rounds {
		for _, level := range sandboxLevels {
			alias, node := sandboxAlias(level, "shared"), ready.Nodes[0]
			s, err := frontLoad{
				op: "call", addrs: strings.TrimPrefix(node.MCP, "http://"), path: "/servers/" + alias + "/mcp", tool: "echo",
				token: c.token, conns: 32, duration: o.duration, pids: c.pids(),
			}.measure(ctx)
			if err != nil {
				return err
			}
			progress("sandbox round %d %-6s %8.0f/s failed %d %s", round+1, level, s.rate(), s.Failed, s.Note)
			samples[level] = append(samples[level], s)
			ratios[level] = append(ratios[level], s.rate()/samples["off"][round].rate())
		}
	}
	for _, level := range sandboxLevels[1:] {
		line{
			Bench: "sandbox-calls/" + level, Ours: median(samples[level], rates), Theirs: median(samples["off"], rates), Unit: "calls/s",
			Ratio: median(ratios[level], func(r float64) float64 { return r }), Conns: 32, Nodes: 1,
			Conditions: fmt.Sprintf("against level off; median of the ratios of %d rounds of %v; %s", o.rounds, o.duration, machine()),
		}.print()
	}
	return nil
}

// measureSandboxStarts opens sessions that each start a process, and times their first call.
func measureSandboxStarts(ctx context.Context, c *cluster) error {
	times := map[string][]time.Duration{}
	for range sandboxStarts {
		for _, level := range sandboxLevels {
			client := &roamer{server: sandboxAlias(level, "per_session"), token: c.token, http: &http.Client{Timeout: 30 * time.Second}}
			if err := client.follow(c); err != nil {
				return err
			}
			start := time.Now()
			if err := client.open(ctx); err != nil {
				return err
			}
			if err := client.call(ctx); err != nil {
				return err
			}
			times[level] = append(times[level], time.Since(start))
		}
	}
	ms := func(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
	for _, level := range sandboxLevels[1:] {
		line{
			Bench: "sandbox-start/" + level, Ours: median(times[level], ms), Theirs: median(times["off"], ms), Unit: "ms", Nodes: 1,
			Conditions: fmt.Sprintf("against level off; from initialize to the first result of a new process; median of %d; %s", sandboxStarts, machine()),
		}.print()
	}
	return nil
}
