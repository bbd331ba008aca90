package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// caches are the benchmarks of the cache: `make bench-cache`.
var caches = []benchmark{
	{"cache-hit", benchCacheHit},
	{"cache-miss", benchCacheMiss},
	{"cache-no-rules", benchCacheNoRules},
	{"cache-redis", benchCacheRedis},
	{"cache-memory", benchCacheMemory},
}

// cached is one node with these settings and a rule for the tool of the load.
func cached(name string, settings map[string]string) path {
	return path{name, 1, func(ctx context.Context, o options, upstream string) (*way, error) {
		for key, value := range settings {
			if err := os.Setenv(key, value); err != nil {
				return nil, err
			}
			defer os.Unsetenv(key)
		}
		w, err := startFront(ctx, o, upstream, 1)
		if err != nil {
			return nil, err
		}
		out, err := exec.CommandContext(ctx, o.binary, "--addr", w.admins[0], "--token", benchAdmin,
			"upstreams", "cache", "native", "--tool", w.tool, "--ttl", "1h", "--allow-mutating").CombinedOutput()
		if err != nil {
			w.close()
			return nil, fmt.Errorf("setting the rule: %w\n%s", err, out)
		}
		return w, nil
	}}
}

// benchCacheHit: the same call again and again, from memory against from an upstream that takes no time.
func benchCacheHit(ctx context.Context, o options) error {
	return compareFront(ctx, o, "cache-hit", 32, false, cached("cached", nil), throughOne)
}

// benchCacheMiss: calls that all differ, with a rule against without.
func benchCacheMiss(ctx context.Context, o options) error {
	return compareWays(ctx, o, comparison{bench: "cache-miss", op: "call-other", unit: "calls/s", conns: 32}, cached("cached", nil), throughOne)
}

// benchCacheNoRules: calls to a server without rules, against the binary -before, which has no cache.
func benchCacheNoRules(ctx context.Context, o options) error {
	if o.before == "" {
		progress("cache-no-rules is left out: -before names a binary without a cache")
		return nil
	}
	return compareFront(ctx, o, "cache-no-rules", 32, false, throughOne, before)
}

// benchCacheRedis: one caller at a node that keeps results in Redis alone. How long a hit takes; and with Redis
// stopped or killed, how long the first ten calls take and those after them, against calls without a rule.
func benchCacheRedis(ctx context.Context, o options) error {
	upstream, stop, err := startNative(ctx)
	if err != nil {
		return err
	}
	defer stop()
	samples := make(map[string][]sample)
	for range o.rounds {
		plain, err := measureFront(ctx, o, throughOne, upstream, "call", 1)
		if err != nil {
			return err
		}
		samples["plain"] = append(samples["plain"], plain)
		for name, signal := range map[string]syscall.Signal{"stopped": syscall.SIGSTOP, "killed": syscall.SIGKILL} {
			hit, first, later, err := loseRedis(ctx, o, upstream, signal)
			if err != nil {
				return err
			}
			progress("cache-redis hit p50 %v; %s: first ten %v at most, then p99 %v, %d failed; without a rule p99 %v", hit.P50, name, first.P99, later.P99, later.Failed, plain.P99)
			for row, s := range map[string]sample{"hit": hit, name + "/first-ten": first, name + "/later": later} {
				samples[row] = append(samples[row], s)
			}
		}
	}
	for _, row := range []string{"hit", "stopped/first-ten", "stopped/later", "killed/first-ten", "killed/later"} {
		figure, unit := p99s, "ms at p99"
		if row == "hit" {
			figure, unit = p50s, "ms at p50"
		}
		line{
			Bench: "cache-redis/" + row, Ours: median(samples[row], figure), Theirs: median(samples["plain"], figure), Unit: unit, Conns: 1, Nodes: 1,
			Conditions: fmt.Sprintf("whole calls over HTTP, Redis on loopback, against calls without a rule; native upstream; medians of %d rounds of %v; %s", o.rounds, o.duration, machine()),
		}.print()
	}
	return nil
}

// loseRedis measures hits, sends Redis a signal, and measures the next ten calls and those after them.
func loseRedis(ctx context.Context, o options, upstream string, signal syscall.Signal) (hit, first, later sample, err error) {
	redis, addr, err := oneListener("redis")
	if err != nil {
		return hit, first, later, err
	}
	defer redis.close()
	host, port, _ := net.SplitHostPort(addr)
	if err = redis.start("log", "redis-server", "--bind", host, "--port", port, "--dir", redis.dir, "--save", ""); err != nil {
		return hit, first, later, fmt.Errorf("%w (make redis-server installs it)", err)
	}
	defer redis.procs[0].Process.Kill() // one that is stopped ends by nothing else
	if err = waitListener(ctx, addr); err != nil {
		return hit, first, later, err
	}
	w, err := cached("redis", map[string]string{"MCPRAFT_CACHE__MEMORY": "0B", "MCPRAFT_CACHE__REDIS__ADDR": addr}).start(ctx, o, upstream)
	if err != nil {
		return hit, first, later, err
	}
	defer w.close()
	load := w.load(o, "call", 1)
	if hit, err = load.measure(ctx); err != nil {
		return hit, first, later, err
	}
	if use, err := cacheUse(ctx, w, "redis"); err != nil || use.Hits < uint64(hit.Done)*9/10 {
		return hit, first, later, errors.Join(err, fmt.Errorf("Redis had %d of %d calls", use.Hits, hit.Done))
	}
	caller, err := load.caller(w.addrs[0], 0)
	if err != nil {
		return hit, first, later, err
	}
	defer caller.nc.Close()
	err = redis.procs[0].Process.Signal(signal)
	var took []time.Duration
	for range 10 {
		began := time.Now()
		err = errors.Join(err, caller.step("call"))
		took = append(took, time.Since(began))
	}
	if err == nil {
		later, err = load.measure(ctx)
	}
	return hit, summarise(took, 0, time.Second, ""), later, err
}

func cacheUse(ctx context.Context, w *way, level string) (adminapi.CacheUse, error) {
	admin, err := w.administrator()
	if err != nil {
		return adminapi.CacheUse{}, err
	}
	defer admin.Close()
	status, _, err := admin.CacheStatus(ctx, &adminapi.CacheStatusRequest{})
	if i := slices.IndexFunc(status.Uses, func(u adminapi.CacheUse) bool { return u.Level == level }); i >= 0 {
		return status.Uses[i], nil
	}
	return adminapi.CacheUse{}, err
}

// benchCacheMemory: what a node grows by for 100,000 results of 1 KiB, beyond one that has made the same calls without a rule.
func benchCacheMemory(ctx context.Context, o options) error {
	const entries = 100_000
	upstream, stop, err := startNative(ctx, "-bytes=1024")
	if err != nil {
		return err
	}
	defer stop()
	resident := func(p path, want int64) (float64, error) {
		w, err := p.start(ctx, o, upstream)
		if err != nil {
			return 0, err
		}
		defer w.close()
		caller, err := w.load(o, "", 1).caller(w.addrs[0], 0)
		if err != nil {
			return 0, err
		}
		defer caller.nc.Close()
		for range entries {
			if err := caller.step("call-other"); err != nil {
				return 0, err
			}
		}
		if use, err := cacheUse(ctx, w, "memory"); err != nil || use.Entries != want {
			return 0, errors.Join(err, fmt.Errorf("%d results are kept, not %d", use.Entries, want))
		}
		sleepUntil(ctx, time.Now().Add(memorySettles))
		return residentMiB(w.nodes[0], "VmRSS")
	}
	without, err := resident(throughOne, 0)
	if err != nil {
		return err
	}
	with, err := resident(cached("cached", map[string]string{"MCPRAFT_CACHE__MEMORY": "256MiB"}), entries)
	if err != nil {
		return err
	}
	line{
		Bench: "cache-memory", Ours: with - without, Unit: "MiB", Nodes: 1,
		Conditions: fmt.Sprintf("resident memory with %d results of 1 KiB (%.0f MiB) less that after the same calls without a rule; %s", entries, with, machine()),
	}.print()
	return nil
}
