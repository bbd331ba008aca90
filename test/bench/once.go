package main

import (
	"context"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

const (
	oncePerRound = 300
	repeatMarker = "io.github.mcpraft/repeat"
)

// benchOnce measures the latency that the guardrail action once adds to a first call and to a repeat. The
// calls alternate with those of a tool without the guardrail, on each of three nodes in turn.
func benchOnce(ctx context.Context, o options) error {
	upstream, stop, err := startNative(ctx)
	if err != nil {
		return err
	}
	defer stop()
	w, err := startFront(ctx, o, upstream, nodes)
	if err != nil {
		return err
	}
	defer w.close()
	if err := w.putGuardrail(ctx, &record.Guardrail{On: []string{"tool/native/pay"}, Action: record.ActionOnce}); err != nil {
		return err
	}
	callers := make([]*frontCaller, nodes)
	for i, addr := range w.addrs {
		if callers[i], err = w.load(o, "call", 1).caller(addr, 0); err != nil {
			return err
		}
		defer callers[i].nc.Close()
		if err := waitFor(ctx, 30*time.Second, func() error { return callers[i].callWith("pay", -1, repeatMarker) }); err != nil {
			return err
		}
	}
	steps := []struct {
		tool, want string
		took       []time.Duration
	}{
		{tool: "echo", want: nativeText},
		{tool: "pay", want: nativeText},
		{tool: "pay", want: repeatMarker}, // waits for the commit of the result
		{tool: "pay", want: repeatMarker},
	}
	for n := range o.rounds * oncePerRound {
		for i, step := range steps {
			start := time.Now()
			if err := callers[n%nodes].callWith(step.tool, n, step.want); err != nil {
				return err
			}
			steps[i].took = append(step.took, time.Since(start))
		}
	}
	plain := summarise(steps[0].took, 0, 0, "")
	for i, name := range []string{"first", "immediate-repeat", "later-repeat"} {
		s := summarise(steps[i+1].took, 0, 0, "")
		line{
			Bench: "once-latency/" + name, Ours: p50s(s) - p50s(plain), Unit: "ms added", P50: p50s(s), P99: p99s(s), TheirsP50: p50s(plain), Conns: 1, Nodes: nodes,
			Conditions: fmt.Sprintf("against a tool without the guardrail; medians of %d alternating calls; %s", s.Done, machine()),
		}.print()
	}
	return nil
}

// callWith calls a tool with the argument key, and expects want in its result.
func (c *frontCaller) callWith(tool string, key int, want string) error {
	c.n, c.want = c.n+1, want
	return c.post(fmt.Sprintf(`{"jsonrpc":"2.0","id":%d,"method":"tools/call","params":{"name":%q,"arguments":{"key":%d}}}`, c.n, tool, key), true)
}
