package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// atrest are the benchmarks of encryption: `make bench-atrest`. Theirs is always the same without it.
var atrest = []benchmark{
	{"atrest-writes", benchSealedWrites},
	{"atrest-calls", benchSealedCalls},
	{"atrest-switch", benchSwitch},
}

func sealedBy(algorithm string) string {
	return "encryption: {mode: encrypt, algorithm: " + algorithm + "}\n"
}

// benchSealedWrites: what each algorithm adds to a write, for one caller and for many.
func benchSealedWrites(ctx context.Context, o options) error {
	sides := []string{"plain", "aes_gcm", "chacha20_poly1305"}
	for _, callers := range []int{1, o.callers} {
		o := o
		o.callers, o.conns = callers, min(o.conns, callers)
		samples := make(map[string][]sample)
		for round := range o.rounds {
			for i := range sides {
				side, config := sides[(i+round)%len(sides)], "version: 1\n" // none is always the first
				if side != "plain" {
					config += sealedBy(side)
				}
				s, err := measureOnce(ctx, o, "write", system{"stream", func(ctx context.Context, o options) (*cluster, error) { return startConfigured(ctx, o, config) }})
				if err != nil {
					return err
				}
				progress("atrest round %d %3d callers %-17s %8.0f/s p99 %v failed %d cpu %.1f µs %s", round+1, callers, side, s.rate(), s.P99, s.Failed, nodesCPU(s), s.Note)
				samples[side] = append(samples[side], s)
			}
		}
		for _, side := range sides[1:] {
			on, off := samples[side], samples["plain"]
			line{
				Bench: fmt.Sprintf("atrest/writes-%d/%s", callers, side), Ours: median(on, rates), Theirs: median(off, rates), Unit: "writes/s",
				P99: median(on, p99s), TheirsP99: median(off, p99s), CPU: median(on, nodesCPU), TheirsCPU: median(off, nodesCPU), Conns: o.conns, Nodes: nodes,
				Conditions: fmt.Sprintf("encrypted against plain; bar for cpu_us 1.05; medians of %d rounds of %v in turn; %s", o.rounds, o.duration, machine()),
			}.print()
		}
	}
	return nil
}

// benchSealedCalls: tool calls, each with a row in the audit log.
func benchSealedCalls(ctx context.Context, o options) error {
	side := func(name, mode string) path {
		return path{name, 1, func(ctx context.Context, o options, upstream string) (*way, error) {
			const key = "MCPRAFT_ENCRYPTION__MODE"
			if err := os.Setenv(key, mode); err != nil {
				return nil, err
			}
			w, err := startFront(ctx, o, upstream, 1)
			return w, errors.Join(err, os.Unsetenv(key))
		}}
	}
	return compareFront(ctx, o, "atrest/tools-call", 32, false, side("encrypted", "encrypt"), side("plain", ""))
}

// wholeLog keeps every entry.
const wholeLog = "version: 1\nstorage: {trailing_logs: 10000000}\n"

// benchSwitch fills a plain cluster with sessions, and its log up to 1 KiB for each. Then it switches one node on,
// and measures its starts, the writes meanwhile, and snapshots.
func benchSwitch(ctx context.Context, o options) error {
	c, err := startConfigured(ctx, o, wholeLog)
	if err != nil {
		return err
	}
	defer c.close()
	writes := func() (sample, error) {
		ready, err := c.ready()
		if err != nil {
			return sample{}, err
		}
		for i, n := range ready.Nodes {
			c.nodes[i] = n.PID
		}
		return load{system: "stream", op: "write", addrs: strings.Join(c.addrs, ","), token: c.token, callers: o.callers, conns: o.conns, duration: o.duration, pids: c.pids()}.measure(ctx)
	}
	size, err := fillForSwitch(ctx, o, c, writes)
	if err != nil {
		return err
	}
	conditions := fmt.Sprintf("%d sessions, %s; once each; %s", o.sessions, size, machine())
	plain, err := measureNode(ctx, o, c, "plain")
	if err != nil {
		return err
	}
	if err := os.WriteFile(c.config(), []byte(wholeLog+sealedBy("aes_gcm")), 0o600); err != nil {
		return err
	}
	first, err := restartNode(ctx, c, 0, false)
	if err != nil {
		return err
	}
	busy, took, err := whileSealing(ctx, c, writes)
	if err != nil {
		return err
	}
	var quiet []sample
	for range busy {
		s, err := writes()
		if err != nil {
			return err
		}
		quiet = append(quiet, s)
	}
	sealed, err := measureNode(ctx, o, c, "sealed", "--set", "encryption.mode=encrypt", "--set", "auth.key_file="+filepath.Join(c.dir, "data", "keys"))
	if err != nil {
		return err
	}
	result := func(name string, ours, theirs float64, unit string) {
		line{Bench: "atrest/" + name, Ours: ours, Theirs: theirs, Unit: unit, Nodes: nodes, Conditions: conditions}.print()
	}
	result("start", sealed.start.Seconds(), plain.start.Seconds(), "s until ready after kill -9, encrypted against plain")
	result("first-start", first.Seconds(), plain.start.Seconds(), "s until ready after the switch, against a plain start")
	result("sealing", took.Seconds(), 0, "s until all is encrypted, under load, at storage.scrub_rate")
	result("sealing-p99", median(busy, p99s), median(quiet, p99s), "ms, p99 of writes meanwhile, against afterwards; bar 1.2")
	result("snapshot-save", seconds(sealed.save), seconds(plain.save), "s for each GiB of state, from an encrypted node against a plain one")
	result("snapshot-restore", seconds(sealed.restore), seconds(plain.restore), "s, into an encrypted directory against a plain one")
	return nil
}

// fillForSwitch says how large the log and the state of the first node have become.
func fillForSwitch(ctx context.Context, o options, c *cluster, writes func() (sample, error)) (string, error) {
	ready, err := c.ready()
	if err != nil {
		return "", err
	}
	if _, err := createSessions(ctx, c, o.sessions); err != nil {
		return "", err
	}
	node := filepath.Join(c.dir, "data", ready.Nodes[0].ID)
	for {
		log, err := os.Stat(filepath.Join(node, "data", "log", "raft.db"))
		if err != nil {
			return "", err
		}
		if progress("atrest: the log has %d MiB", log.Size()>>20); log.Size() >= int64(o.sessions)<<10 {
			state, err := stateMiB(node)
			return fmt.Sprintf("a log of %d MiB, a state of %.0f MiB", log.Size()>>20, state), err
		}
		if _, err := writes(); err != nil {
			return "", err
		}
	}
}

// nodeTimes are what an operator waits for at one node.
type nodeTimes struct {
	start         time.Duration
	save, restore usage
}

// measureNode measures the first node; flags are those of the restore. The state grows between two calls, so each
// restores the snapshot that the first has saved.
func measureNode(ctx context.Context, o options, c *cluster, name string, flags ...string) (t nodeTimes, err error) {
	if t.start, err = restartNode(ctx, c, 0, false); err != nil {
		return t, err
	}
	var file savedFile
	if t.save, file, err = saveOurs(ctx, o, c, name); err != nil {
		return t, err
	}
	t.save.time = time.Duration(float64(t.save.time) * (1 << 30) / float64(file.StateBytes)) // for 1 GiB
	into := filepath.Join(c.dir, "restored")
	t.restore, err = o.command(ctx, c, new(any), append([]string{"snapshot", "restore", filepath.Join(c.dir, "plain"), "--into", into, "--node", "restored", "--yes"}, flags...)...)
	return t, errors.Join(err, os.RemoveAll(into))
}

// whileSealing measures writes until the first node has encrypted all that it stores.
func whileSealing(ctx context.Context, c *cluster, writes func() (sample, error)) (busy []sample, took time.Duration, err error) {
	for begin, done := time.Now(), false; !done; took = time.Since(begin) {
		s, err := writes()
		if err != nil {
			return nil, 0, err
		}
		busy = append(busy, s)
		if err := c.admin(func(client *adminapi.Client) error {
			keys, err := client.Keys(ctx)
			done = err == nil && keys.Nodes[0].Protection.Encrypted
			return err
		}); err != nil {
			return nil, 0, err
		}
		if took > 30*time.Minute {
			return nil, 0, errors.New("the node is not encrypted after half an hour")
		}
	}
	return busy, took, nil
}
