package main

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// benchIdle measures the node of mcpraft setup while no client uses it.
func benchIdle(ctx context.Context, o options) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	home, err := os.MkdirTemp("", "bench-idle-")
	if err != nil {
		return err
	}
	c := &cluster{dir: home}
	defer c.close()
	if _, err := moveEntry(ctx, o, c, stdioEntry{Command: self, Args: []string{"quick-child"}}); err != nil {
		return err
	}
	sleepUntil(ctx, time.Now().Add(memorySettles))
	pid := c.procs[0].Process.Pid
	before := wakeups(pid)
	sleepUntil(ctx, time.Now().Add(o.duration))
	line{Bench: "idle/wakeups", Ours: float64(wakeups(pid)-before) / o.duration.Seconds(), Unit: "per second", Nodes: 1, Conditions: machine()}.print()
	return ctx.Err()
}

// wakeups returns how often the threads of a process and of its descendants have blocked.
func wakeups(pid int) (n int) {
	threads, _ := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/task/*")
	for _, thread := range threads {
		status, _ := os.ReadFile(thread + "/status") // the thread can have ended
		if _, rest, ok := strings.Cut(string(status), "\nvoluntary_ctxt_switches:"); ok {
			switches, _ := strconv.Atoi(strings.Fields(rest)[0])
			n += switches
		}
		children, _ := os.ReadFile(thread + "/children")
		for text := range strings.FieldsSeq(string(children)) {
			child, _ := strconv.Atoi(text)
			n += wakeups(child)
		}
	}
	return n
}
