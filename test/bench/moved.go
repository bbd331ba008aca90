package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// movedProcesses is the number of concurrent processes of the moved entry. The processes share the pages
	// of their binary, as on a laptop.
	movedProcesses = 5

	// movedWarmUp is the number of calls to each process before the measurement.
	movedWarmUp = 200
)

// A stdioEntry is a server's entry in a client's configuration.
type stdioEntry struct {
	Command string            `json:"command"`
	Args    []string          `json:"args"`
	Env     map[string]string `json:"env,omitempty"`
}

// A clientConfig is the content of Cursor's mcp.json.
type clientConfig struct {
	Servers map[string]stdioEntry `json:"mcpServers"`
}

// benchMoved compares calls to one stdio server through its original entry and through the entry that
// mcpraft setup writes. It then measures the memory of the mcpraft stdio processes.
func benchMoved(ctx context.Context, o options) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	home, err := os.MkdirTemp("", "bench-moved-")
	if err != nil {
		return err
	}
	c := &cluster{dir: home}
	defer c.close()
	original := stdioEntry{Command: self, Args: []string{"quick-child"}}
	moved, err := moveEntry(ctx, o, c, original)
	if err != nil {
		return err
	}
	var clients []*stdioClient
	for _, entry := range append([]stdioEntry{original}, slices.Repeat([]stdioEntry{moved}, movedProcesses)...) {
		client, err := startStdioClient(ctx, home, entry)
		if err != nil {
			return err
		}
		defer client.close()
		if err := client.warmUp(); err != nil {
			return err
		}
		clients = append(clients, client)
	}
	if err := measureMovedCalls(o, clients[:1], clients[1:]); err != nil {
		return err
	}
	return measureMovedMemory(clients[1:])
}

// moveEntry runs mcpraft setup in the foreground with c.dir as the home directory, and returns the entry
// that replaces original.
func moveEntry(ctx context.Context, o options, c *cluster, original stdioEntry) (stdioEntry, error) {
	file := filepath.Join(c.dir, ".cursor", "mcp.json")
	text, err := json.Marshal(clientConfig{Servers: map[string]stdioEntry{"bench": original}})
	if err := errors.Join(err, os.Mkdir(filepath.Dir(file), 0o700), os.WriteFile(file, text, 0o600)); err != nil {
		return stdioEntry{}, err
	}
	// No variable may select the developer's own clients or contexts.
	if err := c.start("log", "env", "-i", "HOME="+c.dir, o.binary, "setup", "cursor", "--foreground", "--yes"); err != nil {
		return stdioEntry{}, err
	}
	var log []byte
	err = waitFor(ctx, time.Minute, func() error {
		if log, _ = os.ReadFile(filepath.Join(c.dir, "log")); !bytes.Contains(log, []byte("press Ctrl-C")) {
			return fmt.Errorf("cannot run mcpraft setup: %s", log)
		}
		return nil
	})
	if err != nil {
		return stdioEntry{}, err
	}
	var config clientConfig
	text, err = os.ReadFile(file)
	if err := errors.Join(err, json.Unmarshal(text, &config)); err != nil {
		return stdioEntry{}, err
	}
	moved := config.Servers["bench"]
	if !slices.Contains(moved.Args, "--") {
		return stdioEntry{}, fmt.Errorf("cannot measure the entry: mcpraft stdio does not start its server: %s", log)
	}
	return moved, nil
}

// measureMovedCalls measures the direct and the moved clients in alternating rounds.
func measureMovedCalls(o options, direct, moved []*stdioClient) error {
	var theirs, ours []sample
	for round := range o.rounds {
		d, directErr := callInSequence(direct, o.duration)
		m, movedErr := callInSequence(moved, o.duration)
		if err := errors.Join(directErr, movedErr); err != nil {
			return err
		}
		progress("moved round %d: direct p50 %v p99 %v, moved p50 %v p99 %v", round+1, d.P50, d.P99, m.P50, m.P99)
		theirs, ours = append(theirs, d), append(ours, m)
	}
	conditions := fmt.Sprintf("one call at a time, each with other arguments; median of %d rounds of %v; %s", o.rounds, o.duration, machine())
	for _, q := range []struct {
		name string
		of   func(sample) float64
	}{{"p50", p50s}, {"p99", p99s}} {
		with, without := median(ours, q.of), median(theirs, q.of)
		line{Bench: "moved-call/" + q.name, Ours: with * 1000, Theirs: without * 1000, Unit: "µs", Nodes: 1, Conditions: "against the original entry; " + conditions}.print()
		line{Bench: "moved-added/" + q.name, Ours: with - without, Unit: "ms", Nodes: 1, Conditions: conditions}.print()
	}
	return nil
}

// callInSequence calls the clients' servers one after another for the given time.
func callInSequence(clients []*stdioClient, duration time.Duration) (sample, error) {
	var latencies []time.Duration
	start := time.Now()
	for time.Since(start) < duration {
		latency, err := clients[len(latencies)%len(clients)].call()
		if err != nil {
			return sample{}, err
		}
		latencies = append(latencies, latency)
	}
	return summarise(latencies, 0, time.Since(start), ""), nil
}

// measureMovedMemory reports the memory of each client's mcpraft stdio process, without its server.
func measureMovedMemory(clients []*stdioClient) error {
	for _, kind := range []struct {
		name   string
		fields []string
	}{{"private", []string{"Private_Clean", "Private_Dirty"}}, {"anonymous", []string{"Anonymous"}}} {
		var sizes []float64
		for _, c := range clients {
			size, err := rollupMB(c.cmd.Process.Pid, kind.fields)
			if err != nil {
				return err
			}
			sizes = append(sizes, size)
		}
		line{
			Bench: "moved-memory/" + kind.name, Ours: median(sizes, func(size float64) float64 { return size }),
			Least: slices.Min(sizes), Most: slices.Max(sizes), Unit: "MB", Nodes: 1,
			Conditions: fmt.Sprintf("%s of smaps_rollup; median of %d processes, immediately after about %d calls each; %s",
				strings.Join(kind.fields, " plus "), len(clients), clients[0].requests, machine()),
		}.print()
	}
	return nil
}

// rollupMB returns the sum of fields of /proc/PID/smaps_rollup, in millions of bytes.
func rollupMB(pid int, fields []string) (sum float64, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
	if err != nil {
		return 0, err
	}
	words := strings.Fields(string(text))
	for _, field := range fields {
		i := slices.Index(words, field+":")
		if i < 0 {
			return 0, fmt.Errorf("cannot read the memory of process %d: smaps_rollup has no %s", pid, field)
		}
		kib, err := strconv.ParseFloat(words[i+1], 64)
		if err != nil {
			return 0, err
		}
		sum += kib * 1024 / 1e6
	}
	return sum, nil
}

// A stdioClient sends one request at a time to the process of an entry.
type stdioClient struct {
	cmd      *exec.Cmd
	stdin    io.WriteCloser
	stdout   *bufio.Reader
	requests int
}

func startStdioClient(ctx context.Context, home string, e stdioEntry) (*stdioClient, error) {
	cmd := exec.CommandContext(ctx, e.Command, e.Args...)
	cmd.Dir, cmd.Env, cmd.Stderr = home, []string{"HOME=" + home}, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	for name, value := range e.Env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	stdin, stdinErr := cmd.StdinPipe()
	stdout, stdoutErr := cmd.StdoutPipe()
	if err := errors.Join(stdinErr, stdoutErr); err != nil {
		return nil, err
	}
	return &stdioClient{cmd: cmd, stdin: stdin, stdout: bufio.NewReader(stdout)}, cmd.Start()
}

func (c *stdioClient) close() {
	c.stdin.Close()
	_ = c.cmd.Wait() // an earlier exit has failed a request
}

// warmUp initializes the server, and makes the calls that are not measured.
func (c *stdioClient) warmUp() error {
	_, err := c.request("initialize", `{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"bench","version":"1"}}`, "serverInfo")
	if err == nil {
		_, err = io.WriteString(c.stdin, `{"jsonrpc":"2.0","method":"notifications/initialized"}`+"\n")
	}
	for i := 0; i < movedWarmUp && err == nil; i++ {
		_, err = c.call()
	}
	return err
}

// call calls the tool with arguments that no other call has, so that no cache can respond.
func (c *stdioClient) call() (time.Duration, error) {
	text := fmt.Sprintf("%d-%d-%s", c.cmd.Process.Pid, c.requests, strings.Repeat("x", c.requests%200))
	return c.request("tools/call", `{"name":"echo","arguments":{"text":"`+text+`"}}`, nativeText)
}

// request returns the time until the response, which must contain want.
func (c *stdioClient) request(method, params, want string) (time.Duration, error) {
	c.requests++
	message := fmt.Appendf(nil, `{"jsonrpc":"2.0","id":%d,"method":%q,"params":%s}`+"\n", c.requests, method, params)
	start := time.Now()
	_, writeErr := c.stdin.Write(message)
	response, readErr := c.stdout.ReadBytes('\n')
	latency := time.Since(start)
	if err := errors.Join(writeErr, readErr); err != nil {
		return 0, fmt.Errorf("cannot send %s: %w", method, err)
	}
	if !bytes.Contains(response, []byte(want)) {
		return 0, fmt.Errorf("invalid response to %s: must contain %q: %s", method, want, response)
	}
	return latency, nil
}
