package main

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"
)

// benchCallBefore compares tools/call with the binary that -before names, such as the last release.
// Both nodes are loaded at the same time, because the speed of a shared machine drifts by more than
// the few percent that this benchmark must resolve.
func benchCallBefore(ctx context.Context, o options) error {
	return compareBefore(ctx, o, comparison{bench: "tools-call-before", op: "call", unit: "calls/s"}, throughOne, before)
}

// benchListBefore is like benchCallBefore, for a list of 1,000 tools at the aggregate endpoint.
func benchListBefore(ctx context.Context, o options) error {
	c := comparison{bench: "tools-list-before", op: "list", unit: "lists/s", native: []string{fmt.Sprint("-tools=", listed)}}
	return compareBefore(ctx, o, c, joined(throughOne), joined(before))
}

func compareBefore(ctx context.Context, o options, c comparison, current, other path) error {
	if o.before == "" {
		return errors.New("name the binary to compare with: -before FILE")
	}
	upstream, stop, err := startNative(ctx, c.native...)
	if err != nil {
		return err
	}
	defer stop()
	var ours, theirs []sample
	for round := range o.rounds {
		pair, err := measureTogether(ctx, o, upstream, c.op, current, other)
		if err != nil {
			return err
		}
		progress("%s round %d %8.0f/s against %8.0f/s, cpu %.1f against %.1f µs", c.bench, round+1, pair[0].rate(), pair[1].rate(), nodesCPU(pair[0]), nodesCPU(pair[1]))
		ours, theirs = append(ours, pair[0]), append(theirs, pair[1])
	}
	line{
		Bench: c.bench, Ours: median(ours, rates), Theirs: median(theirs, rates), Unit: c.unit,
		CPU: median(ours, nodesCPU), TheirsCPU: median(theirs, nodesCPU), Conns: 32, Nodes: 1,
		Conditions: fmt.Sprintf("both nodes loaded at once; session and JWT; native upstream; medians of %d rounds of %v; %s", o.rounds, o.duration, machine()),
	}.print()
	return nil
}

// measureTogether starts each path and then loads all of them at once, with 32 connections each.
func measureTogether(ctx context.Context, o options, upstream, op string, paths ...path) ([]sample, error) {
	var ways []*way
	for _, p := range paths {
		w, err := p.start(ctx, o, upstream)
		if err != nil {
			return nil, err
		}
		defer w.close()
		ways = append(ways, w)
	}
	samples := make([]sample, len(ways))
	var loads errgroup.Group
	for i, w := range ways {
		loads.Go(func() (err error) {
			samples[i], err = w.load(o, op, 32).measure(ctx)
			return err
		})
	}
	return samples, loads.Wait()
}
