package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	appliedUpstreams = 1000
	appliedGrants    = 5000
	writePause       = 5 * time.Millisecond // between two small writes to one node
	writeWindow      = 3 * time.Second      // length of the small writes before and after the apply
)

// benchConfigApply measures diff and apply of a large configuration, and the latency of small writes
// during the apply. Each round uses one new cluster for the admin API and another for the CLI.
func benchConfigApply(ctx context.Context, o options) error {
	upstream, stop, err := startNative(ctx)
	if err != nil {
		return err
	}
	defer stop()
	for _, via := range []string{"api", "cli"} {
		var rounds []applyRound
		for i := range o.rounds {
			r, err := measureApply(ctx, o, via, largeConfiguration(upstream), i+1)
			if err != nil {
				return err
			}
			progress("config-apply/%s round %d: diff %v, apply %v, unchanged %v", via, i+1, r.diff.Elapsed, r.apply.Elapsed, r.unchanged.Elapsed)
			rounds = append(rounds, r)
		}
		report := func(name, conditions string, of func(applyRound) sample) {
			var samples []sample
			var times []float64
			for _, r := range rounds {
				samples, times = append(samples, of(r)), append(times, of(r).Elapsed.Seconds()*1000)
			}
			line{
				Bench: "config-apply/" + via + "/" + name, Unit: "ms", Nodes: nodes,
				Ours: median(times, func(t float64) float64 { return t }), Least: slices.Min(times), Most: slices.Max(times),
				P50: median(samples, p50s), P99: median(samples, p99s), CPU: median(samples, nodesCPU), LoadCPU: median(samples, loadCPU),
				Conditions: fmt.Sprintf("%s; %d upstreams and %d grants; median of %d rounds; %s", conditions, appliedUpstreams, appliedGrants, o.rounds, machine()),
			}.print()
		}
		report("diff", "empty cluster; target 1000", func(r applyRound) sample { return r.diff })
		report("apply", "empty cluster, with small writes; target 2000", func(r applyRound) sample { return r.apply })
		report("unchanged", "second apply, after the tools are listed", func(r applyRound) sample { return r.unchanged })
		report("write-before", fmt.Sprintf("slowest registry write in %v before the apply, one writer per node", writeWindow), func(r applyRound) sample { return r.before })
		report("write-during", "slowest registry write during the apply; target 100 more than before", func(r applyRound) sample { return r.during })
		report("write-after", fmt.Sprintf("slowest registry write in %v after the apply, while tools are listed", writeWindow), func(r applyRound) sample { return r.after })
	}
	return nil
}

// largeConfiguration returns the upstreams, which are all at addr, and grants on them.
func largeConfiguration(addr string) (docs []adminapi.Document) {
	for i := range appliedUpstreams {
		docs = append(docs, adminapi.Document{Kind: "upstream", Name: fmt.Sprint("server-", i), Spec: fmt.Appendf(nil, `{"url": "http://%s/%d/mcp"}`, addr, i)})
	}
	for i := range appliedGrants {
		docs = append(docs, adminapi.Document{Kind: "grant", Spec: fmt.Appendf(nil, `{"subject": %q, "role": "user", "on": ["server/server-%d"]}`, benchUser(i), i%appliedUpstreams)})
	}
	return docs
}

// An applyRound holds the results from one cluster.
type applyRound struct {
	diff, apply, unchanged sample
	before, during, after  sample // of the small writes; Elapsed is the largest latency
}

// An applier sends a configuration to a cluster.
type applier struct {
	*cluster
	admin  *adminapi.Client
	docs   []adminapi.Document
	binary string // of the CLI; "" to use the admin API
}

func measureApply(ctx context.Context, o options, via string, docs []adminapi.Document, round int) (r applyRound, err error) {
	c, err := startOurs(ctx, o)
	if err != nil {
		return r, err
	}
	defer c.close()
	a := applier{cluster: c, docs: docs}
	if a.admin, err = adminapi.New(adminapi.Config{Addrs: c.addrs, Token: c.token, Timeout: time.Minute}); err != nil {
		return r, err
	}
	defer a.admin.Close()
	if via == "cli" {
		var text []byte
		for _, d := range docs {
			text = fmt.Appendf(text, "---\nkind: %s\nspec: %s\n", d.Kind, d.Spec)
			if d.Name != "" {
				text = fmt.Appendf(text, "name: %s\n", d.Name)
			}
		}
		a.binary = o.binary
		if err := os.WriteFile(a.file(), text, 0o600); err != nil {
			return r, err
		}
	}
	if r.diff, err = a.run(ctx, "diff", len(docs)); err != nil {
		return r, err
	}
	idle := func() error { sleepUntil(ctx, time.Now().Add(writeWindow)); return ctx.Err() }
	if r.before, err = a.writeDuring(ctx, "before", idle); err != nil {
		return r, err
	}
	if o.profile != "" {
		wait := a.profile(ctx, filepath.Join(o.profile, fmt.Sprintf("config-apply-%s-%d", via, round)))
		defer func() { err = errors.Join(err, wait()) }()
	}
	if r.during, err = a.writeDuring(ctx, "during", func() (err error) { r.apply, err = a.run(ctx, "apply", len(docs)); return err }); err != nil {
		return r, err
	}
	if r.after, err = a.writeDuring(ctx, "after", idle); err != nil {
		return r, err
	}
	if err := waitFor(ctx, 3*time.Minute, func() error { return a.listed(ctx) }); err != nil {
		return r, err
	}
	r.unchanged, err = a.run(ctx, "apply", 0)
	return r, err
}

func (a *applier) file() string { return filepath.Join(a.dir, "cluster.yaml") }

// run measures one diff or apply, and returns an error unless the plan has that many changes.
func (a *applier) run(ctx context.Context, verb string, changes int) (s sample, err error) {
	pids := append(strings.Split(a.pids(), ","), thisProcess)
	for _, pid := range pids {
		s.CPU = append(s.CPU, -cpuTime(pid))
	}
	var plan adminapi.Plan
	var out []byte
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, a.binary, verb, "-f", a.file(), "--owner", "bench", "--prune", "--timeout", "1m", "-o", "json")
	cmd.Env, cmd.Stderr = []string{"HOME=" + a.dir, "MCPRAFT_ADDR=" + a.addrs[0], "MCPRAFT_TOKEN=" + a.token}, &stderr
	begin := time.Now()
	if a.binary == "" {
		plan, _, err = a.admin.Apply(ctx, &adminapi.ApplyRequest{ApplySpec: adminapi.ApplySpec{Documents: a.docs, Owner: "bench", Prune: true, DryRun: verb == "diff"}})
	} else {
		out, err = cmd.Output()
	}
	s.Elapsed = time.Since(begin)
	for i, pid := range pids {
		s.CPU[i] += cpuTime(pid)
	}
	if p := cmd.ProcessState; p != nil {
		s.CPU[len(pids)-1] = p.UserTime() + p.SystemTime()
		if err == nil || verb == "diff" && p.ExitCode() == 1 { // diff exits with 1 if there are changes
			err = json.Unmarshal(out, &plan)
		}
	}
	if err == nil && len(plan.Changes) != changes {
		err = fmt.Errorf("the plan has %d changes, want %d", len(plan.Changes), changes)
	}
	if err != nil {
		return s, fmt.Errorf("cannot run %s: %w\n%s", verb, err, &stderr)
	}
	return s, nil
}

// listed returns an error unless the catalog has the tool of every upstream.
func (a *applier) listed(ctx context.Context) error {
	tools, r := 0, new(adminapi.ToolsRequest)
	for {
		page, _, err := a.admin.Tools(ctx, r)
		if tools += len(page.Items); err != nil || tools == appliedUpstreams {
			return err
		}
		if r.After = page.Next; r.After == "" {
			return fmt.Errorf("only %d tools are listed", tools)
		}
	}
}

// writeDuring writes registry entries through every node until work returns.
func (a *applier) writeDuring(ctx context.Context, prefix string, work func() error) (sample, error) {
	working, stop := context.WithCancel(ctx)
	latencies, errs := make([][]time.Duration, len(a.addrs)), make([]error, len(a.addrs))
	var wg sync.WaitGroup
	for i, addr := range a.addrs {
		wg.Go(func() {
			var s store
			if s, errs[i] = connect("http", addr, a.token); errs[i] != nil {
				return
			}
			defer s.close()
			for errs[i] == nil && sleepUntil(working, time.Now().Add(writePause)) {
				begin := time.Now()
				errs[i] = s.write(ctx, fmt.Sprint(prefix, "-", i, "-", len(latencies[i])), "v")
				latencies[i] = append(latencies[i], time.Since(begin))
			}
		})
	}
	err := work()
	stop()
	wg.Wait()
	all := slices.Concat(latencies...)
	s := summarise(all, 0, 0, "")
	s.Elapsed = quantile(all, 1)
	return s, errors.Join(append(errs, err)...)
}

// profile starts a CPU profile of every node, and returns a function that waits until they are saved.
func (a *applier) profile(ctx context.Context, prefix string) (wait func() error) {
	ready, err := a.ready()
	errs := append(make([]error, len(ready.Nodes)), err, os.MkdirAll(filepath.Dir(prefix), 0o755))
	var wg sync.WaitGroup
	for i, n := range ready.Nodes {
		wg.Go(func() {
			var data []byte
			if data, errs[i] = a.admin.Debug(ctx, &adminapi.DebugRequest{OfNode: adminapi.OfNode{Node: n.ID}, Part: "cpu", Seconds: adminapi.MaxProfileSeconds}); errs[i] == nil {
				errs[i] = os.WriteFile(prefix+"-"+n.ID+".cpu.pb.gz", data, 0o644)
			}
		})
	}
	return func() error { wg.Wait(); return errors.Join(errs...) }
}
