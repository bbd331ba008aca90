package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"
)

// benchState measures the replicated state on nodes with default storage settings, which `mcpraft dev` does
// not have. With -before, the two binaries take turns.
func benchState(ctx context.Context, o options) error {
	upstream, stop, err := startNative(ctx)
	if err != nil {
		return err
	}
	defer stop()
	binaries := []string{o.binary, o.before}
	var rounds [2][]figures
	for round := range o.rounds {
		for i := range binaries {
			side := (i + round) % 2 // no binary is always first
			if o.binary = binaries[side]; o.binary == "" {
				continue
			}
			f, err := measureState(ctx, o, upstream)
			if err != nil {
				return fmt.Errorf("%s: %w", o.binary, err)
			}
			progress("state round %d %s %v", round+1, o.binary, f)
			rounds[side] = append(rounds[side], f)
		}
	}
	conditions := fmt.Sprintf("%d sessions; against %q; %d alternating rounds; %s", o.sessions, o.before, o.rounds, machine())
	printFigures("state", o.members, conditions, rounds[0], rounds[1],
		figure{"sessions", "sessions created/s"}, figure{"sessions-cpu", "µs of CPU time of all nodes"},
		figure{"writes", "writes/s"}, figure{"writes-cpu", "µs of CPU time of all nodes"},
		figure{"memory", "MiB resident at most, one node"}, figure{"save", "s"}, figure{"restore", "s"})
	return nil
}

// measureState creates sessions, saves and restores a snapshot of them, and then writes.
func measureState(ctx context.Context, o options, upstream string) (figures, error) {
	w, err := startFront(ctx, o, upstream, o.members)
	if err != nil {
		return nil, err
	}
	defer w.close()
	c := &cluster{token: benchAdmin}
	for _, addr := range w.admins {
		c.addrs = append(c.addrs, "http://"+addr)
	}
	cpu := func() (sum time.Duration) {
		for pid := range strings.SplitSeq(w.pids(), ",") {
			sum += cpuTime(pid)
		}
		return sum
	}
	before := cpu()
	rate, err := createSessions(ctx, c, o.sessions)
	if err != nil {
		return nil, err
	}
	f := figures{"sessions": rate, "sessions-cpu": float64((cpu() - before).Microseconds()) / float64(o.sessions)}
	var file savedFile
	saved, err := o.command(ctx, c, &file, "snapshot", "save", filepath.Join(w.dir, "saved"))
	if err != nil {
		return nil, err
	}
	s, err := load{
		system: "stream", op: "write", addrs: strings.Join(c.addrs, ","), token: c.token,
		callers: o.callers, conns: o.conns, duration: o.duration, pids: w.pids(),
	}.measure(ctx)
	if err != nil {
		return nil, err
	}
	if f["memory"], err = residentMiB(w.nodes[0], "VmHWM"); err != nil {
		return nil, err
	}
	w.stop()
	restored, err := o.command(ctx, c, new(any), "snapshot", "restore", file.File, "--into", filepath.Join(w.dir, "restored"), "--node", "restored", "--yes")
	f["writes"], f["writes-cpu"], f["save"], f["restore"] = s.rate(), nodesCPU(s), seconds(saved), seconds(restored)
	return f, err
}
