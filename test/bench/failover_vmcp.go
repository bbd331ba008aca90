package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/trial"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	trialKills   = 10
	trialClients = 12
	trialCalm    = 3 * time.Second // before a kill and after the last one
	trialDead    = 3 * time.Second // that a killed replica stays dead
)

// A gateway is a system whose replicas can be killed and started again.
type gateway struct {
	*cluster
	name   string
	urls   []string // of the endpoint at each replica
	prefix string   // of the names of the upstream's tools there
	kill   func(ctx context.Context, i int) error
	revive func(ctx context.Context, i int) error // and wait until all replicas serve
}

// benchFailoverVMCP: the same clients and the same kill -9 in turn of every replica,
// for mcpraft and for two replicas of ToolHive's vMCP that keep sessions in Redis.
// Redis itself is never killed.
func benchFailoverVMCP(ctx context.Context, o options) error {
	ours, err := trialOf(ctx, o, startOursTrial)
	if err != nil {
		return err
	}
	theirs, err := trialOf(ctx, o, startVMCPTrial)
	if errors.Is(err, errNoPeer) {
		progress("failover-vmcp: %v", err)
		theirs = trial.Report{}
	} else if err != nil {
		return err
	}
	for _, f := range []struct {
		what string
		of   func(trial.Report) float64
	}{
		{"longest without an answer, s", func(r trial.Report) float64 { return r.Outage.Seconds() }},
		{"calls that failed", func(r trial.Report) float64 { return float64(r.Sum().Failed) }},
		{"calls lost", func(r trial.Report) float64 { return float64(r.Sum().Lost) }},
		{"calls done twice", func(r trial.Report) float64 { return float64(r.Sum().Twice) }},
		{"sessions lost", func(r trial.Report) float64 { return float64(r.Sessions - r.Clients) }},
		{"calls answered", func(r trial.Report) float64 { return float64(r.Sum().OK) }},
	} {
		line{
			Bench: "failover-vmcp", Ours: f.of(ours), Theirs: f.of(theirs), Unit: f.what, Nodes: nodes,
			Conditions: fmt.Sprintf("%d kill -9 of a replica, in turn, %v dead each, under load of %d clients; vMCP: 2 replicas and Redis; %s", trialKills, trialDead, trialClients, machine()),
		}.print()
	}
	return nil
}

// trialOf lets the clients work on one system while its replicas are killed in turn.
func trialOf(ctx context.Context, o options, start func(context.Context, options, string) (*gateway, error)) (trial.Report, error) {
	upstream := demo.New()
	defer upstream.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return trial.Report{}, err
	}
	server := &http.Server{Handler: upstream, ReadHeaderTimeout: 5 * time.Second}
	go func() { _ = server.Serve(listener) }() // until Close
	defer server.Close()
	g, err := start(ctx, o, "http://"+listener.Addr().String()+"/mcp")
	if err != nil {
		return trial.Report{}, err
	}
	defer g.close()
	run := trial.New(trial.Config{URLs: g.urls, Token: g.token, Prefix: g.prefix, Clients: trialClients, Upstream: upstream})
	load, cancel := context.WithCancel(ctx)
	defer cancel()
	over := make(chan struct{})
	go func() {
		run.Run(load)
		close(over)
	}()
	err = g.killInTurn(ctx)
	cancel()
	<-over
	r := run.Report()
	progress("%s: %+v, longest without an answer %v, %d sessions for %d clients", g.name, r.Sum(), r.Outage, r.Sessions, r.Clients)
	for why, n := range r.Reasons {
		progress("%s: %d × %s", g.name, n, why)
	}
	return r, err
}

func (g *gateway) killInTurn(ctx context.Context) error {
	for k := range trialKills {
		time.Sleep(trialCalm)
		i := k % len(g.urls)
		if err := g.kill(ctx, i); err != nil {
			return err
		}
		if err := g.revive(ctx, i); err != nil {
			return err
		}
		progress("%s: kill %d of %d", g.name, k+1, trialKills)
	}
	time.Sleep(trialCalm)
	return ctx.Err()
}

// startOursTrial starts three nodes; mcpraft dev starts a killed one again.
func startOursTrial(ctx context.Context, o options, upstream string) (*gateway, error) {
	c, err := startConfigured(ctx, o, "", "--restart-after", trialDead.String())
	if err != nil {
		return nil, err
	}
	g := &gateway{cluster: c, name: "mcpraft", prefix: "trial__"}
	if err := g.prepare(ctx, o, upstream); err != nil {
		c.close()
		return nil, err
	}
	return g, nil
}

func (g *gateway) prepare(ctx context.Context, o options, upstream string) error {
	out, err := exec.CommandContext(ctx, o.binary, "--addr", strings.Join(g.addrs, ","), "--token", g.token, "upstreams", "add", "trial", upstream).CombinedOutput()
	if err != nil {
		return fmt.Errorf("upstreams add: %w\n%s", err, out)
	}
	admin, err := adminapi.New(adminapi.Config{Addrs: g.addrs, Token: g.token, Timeout: 2 * time.Second})
	if err != nil {
		return err
	}
	ready, err := g.ready()
	if err != nil {
		return err
	}
	for _, n := range ready.Nodes {
		g.urls = append(g.urls, n.MCP+"/mcp")
	}
	var killed int
	g.kill = func(_ context.Context, i int) error {
		ready, err := g.ready()
		if err != nil {
			return err
		}
		killed = ready.Nodes[i].PID
		return syscall.Kill(killed, syscall.SIGKILL)
	}
	g.revive = func(ctx context.Context, _ int) error {
		if err := waitFor(ctx, 60*time.Second, func() error {
			ready, err := g.ready()
			if err == nil && slices.ContainsFunc(ready.Nodes, func(n devNode) bool { return n.PID == killed }) {
				err = errors.New("the node has not been started again")
			}
			return err
		}); err != nil {
			return err
		}
		return healthy(ctx, admin)
	}
	return waitFor(ctx, 30*time.Second, func() error { // until the tools of the upstream are listed
		out, err := exec.CommandContext(ctx, o.binary, "--addr", strings.Join(g.addrs, ","), "--token", g.token, "tools", "show", "trial__count").CombinedOutput()
		if err != nil {
			return fmt.Errorf("tools show: %w\n%s", err, out)
		}
		return nil
	})
}

// startVMCPTrial starts Redis and two replicas of vMCP.
func startVMCPTrial(ctx context.Context, o options, upstream string) (*gateway, error) {
	binary, err := vmcpBinary(o)
	if err != nil {
		return nil, err
	}
	redis, err := exec.LookPath("redis-server")
	if err != nil {
		return nil, fmt.Errorf("redis-server: %w (apt-get install redis-server)", errNoPeer)
	}
	c, store, err := oneListener("vmcp")
	if err != nil {
		return nil, err
	}
	g := &gateway{cluster: c, name: "vmcp", prefix: "fast_"}
	if err := g.startReplicas(ctx, binary, redis, store, upstream); err != nil {
		log, _ := os.ReadFile(filepath.Join(c.dir, "log"))
		c.close()
		return nil, fmt.Errorf("vmcp: %w\n%s", err, log)
	}
	return g, nil
}

func (g *gateway) startReplicas(ctx context.Context, binary, redis, store, upstream string) error {
	host, port, _ := net.SplitHostPort(store)
	if err := g.start("redis", redis, "--bind", host, "--port", port, "--dir", g.dir, "--save", "", "--appendonly", "no"); err != nil {
		return err
	}
	if err := waitListener(ctx, store); err != nil {
		return err
	}
	file := filepath.Join(g.dir, "vmcp.yaml")
	conf := vmcpConfig(upstream) + fmt.Sprintf("sessionStorage: {provider: redis, address: %q, db: 0, keyPrefix: \"vmcp:\"}\n", store)
	if err := os.WriteFile(file, []byte(conf), 0o600); err != nil {
		return err
	}
	addrs := make([]string, 2)
	for i := range addrs {
		var err error
		if addrs[i], _, err = twoPorts(); err != nil {
			return err
		}
		g.urls = append(g.urls, "http://"+addrs[i]+"/mcp")
	}
	first := len(g.procs)
	launch := func(ctx context.Context, i int) error {
		host, port, _ := net.SplitHostPort(addrs[i])
		if err := g.start("log", "env", "LOG_LEVEL=error", "HOME="+g.dir, binary, "serve", "--config", file, "--host", host, "--port", port); err != nil {
			return err
		}
		return waitListener(ctx, addrs[i])
	}
	for i := range addrs {
		if err := launch(ctx, i); err != nil {
			return err
		}
	}
	g.kill = func(_ context.Context, i int) error {
		p := g.procs[first+i]
		err := p.Process.Kill()
		_ = p.Wait()
		return err
	}
	g.revive = func(ctx context.Context, i int) error {
		time.Sleep(trialDead)
		if err := launch(ctx, i); err != nil {
			return err
		}
		last := len(g.procs) - 1
		g.procs[first+i], g.procs = g.procs[last], g.procs[:last]
		return nil
	}
	return nil
}
