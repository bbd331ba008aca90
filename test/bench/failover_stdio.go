package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	// stdioKills is how often the node of the child is killed, for each recovery.
	stdioKills = 5

	// childStart is how long the child takes to start: what a server in Node or Python
	// takes that has something to load.
	childStart = time.Second
)

// benchFailoverStdio: kill -9 of the node that runs a stdio server, to the next
// answered call through another node, for each recovery.
func benchFailoverStdio(ctx context.Context, o options) error {
	c, admin, err := startWithChild(ctx, o)
	if err != nil {
		return err
	}
	defer c.close()
	defer admin.Close()
	for _, recovery := range []string{"restart", "relocate", "takeover"} {
		if err := putChild(ctx, admin, recovery, recovery); err != nil {
			return err
		}
		gaps, err := killOwners(ctx, c, admin, recovery)
		if err != nil {
			return err
		}
		slices.Sort(gaps)
		ms := func(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
		line{
			Bench: "failover-stdio/" + recovery, Ours: ms(gaps[len(gaps)-1]), Unit: "ms, longest", P50: ms(quantile(gaps, 0.5)), Nodes: nodes,
			Conditions: fmt.Sprintf("kill -9 of the node that runs the process, whoever leads, to the next answered call through another node; the process takes %v to start; %d kills; %s", childStart, stdioKills, machine()),
		}.print()
		if _, _, err := admin.RemoveUpstream(ctx, &adminapi.RemoveUpstreamRequest{Alias: recovery}); err != nil {
			return err
		}
	}
	return nil
}

// startWithChild starts three nodes that all have this binary as the command child.
func startWithChild(ctx context.Context, o options) (*cluster, *adminapi.Client, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, nil, err
	}
	c, err := startConfigured(ctx, o, fmt.Sprintf("upstreams: {commands: {child: {command: %q, args: [child]}}}\n", self))
	if err != nil {
		return nil, nil, err
	}
	admin, err := adminapi.New(adminapi.Config{Addrs: c.addrs, Token: c.token, Timeout: 5 * time.Second})
	if err != nil {
		c.close()
	}
	return c, admin, err
}

// putChild registers the child once the nodes have said that they offer its command.
func putChild(ctx context.Context, admin *adminapi.Client, alias, recovery string) error {
	return waitFor(ctx, 30*time.Second, func() error {
		_, _, err := admin.PutUpstream(ctx, &adminapi.PutUpstreamRequest{
			Alias: alias, UpstreamSpec: adminapi.UpstreamSpec{Transport: "stdio", Command: "child", SessionMode: "shared", Recovery: recovery, Failover: adminapi.DurationOf(30 * time.Second)},
		})
		return err
	})
}

func killOwners(ctx context.Context, c *cluster, admin *adminapi.Client, alias string) (gaps []time.Duration, err error) {
	client := &roamer{server: alias, token: c.token, http: &http.Client{Timeout: 40 * time.Second}}
	if err := client.follow(c); err != nil {
		return nil, err
	}
	if err := waitFor(ctx, 30*time.Second, func() error { return client.open(ctx) }); err != nil {
		return nil, err
	}
	for i := range stdioKills {
		if err := settled(ctx, admin); err != nil {
			return nil, err
		}
		owner, err := ownerOf(ctx, admin, alias, alias == "takeover")
		if err != nil {
			return nil, err
		}
		if err := client.follow(c); err != nil {
			return nil, err
		}
		gap, err := client.outlive(ctx, owner)
		if err != nil {
			return nil, err
		}
		progress("failover-stdio %s %d of %d: %v", alias, i+1, stdioKills, gap.Round(time.Millisecond))
		gaps = append(gaps, gap)
	}
	return gaps, nil
}

// ownerOf is the node that runs the process, once there is one, and its standby if
// there is to be one.
func ownerOf(ctx context.Context, admin *adminapi.Client, alias string, standby bool) (owner string, err error) {
	err = waitFor(ctx, 60*time.Second, func() error {
		u, _, err := admin.Upstream(ctx, &adminapi.UpstreamRequest{Alias: alias})
		if err != nil {
			return err
		}
		ready := 0
		for _, p := range u.Processes {
			if p.PID == 0 || time.Since(p.Since.Time()) < 2*childStart {
				continue
			}
			if ready++; !p.Standby {
				owner = p.Node
			}
		}
		if owner == "" || standby && ready < 2 {
			return fmt.Errorf("%d processes are ready", ready)
		}
		return nil
	})
	return owner, err
}

// outlive kills a node while the client talks to another, and calls until it is
// answered.
func (r *roamer) outlive(ctx context.Context, owner string) (time.Duration, error) {
	i := slices.IndexFunc(r.nodes, func(n devNode) bool { return n.ID == owner })
	if i < 0 {
		return 0, fmt.Errorf("node %s is not in the ready file", owner)
	}
	r.at = (i + 1) % len(r.nodes)
	if err := r.call(ctx); err != nil {
		return 0, fmt.Errorf("before the kill: %w", err)
	}
	if err := syscall.Kill(r.nodes[i].PID, syscall.SIGKILL); err != nil {
		return 0, err
	}
	dead := time.Now()
	var last error
	for time.Since(dead) < time.Minute {
		if last = r.call(ctx); last == nil {
			return time.Since(dead), nil
		}
		time.Sleep(10 * time.Millisecond)
	}
	return 0, fmt.Errorf("no call was answered within a minute of the death of %s: %w", owner, last)
}

// runChild is an MCP server on its standard input.
func runChild(in io.Reader, out io.Writer) error {
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		var m struct {
			ID     json.RawMessage `json:"id"`
			Method string          `json:"method"`
		}
		if err := json.Unmarshal(lines.Bytes(), &m); err != nil || m.ID == nil {
			continue
		}
		result := callResult
		switch m.Method {
		case "initialize":
			result = initializeResult
		case "tools/list":
			result = listResult(1)
		case "ping":
			result = "{}"
		}
		if _, err := fmt.Fprintf(out, `{"jsonrpc":"2.0","id":%s,"result":%s}`+"\n", m.ID, result); err != nil {
			return err
		}
	}
	return lines.Err()
}
