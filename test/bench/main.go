// Command bench measures mcpraft against what a user would pick instead, in one
// run on one machine: `make bench-core`, or `bin/bench writes -rounds 5`.
//
// Each result is one line of JSON on stdout; progress goes to stderr. Systems
// are measured in turn, each round with fresh processes and an empty disk, and a
// figure is the median of the rounds. The load runs in a process of its own.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"time"
)

// options hold for every benchmark.
type options struct {
	rounds   int
	duration time.Duration // of one measured run, after a second to warm up
	callers  int
	conns    int
	binary   string // mcpraft
	kills    int    // failover
	sessions int    // sessions
	vmcp     string // path of ToolHive's vmcp
	signInAt string // URL of an identity provider for auth.sign_in, or ""
	config   string // more top-level keys for the nodes of startFront
	keySet   string // the JWK set of the issuer of those nodes; "": a shared secret
	commands string // more commands for those nodes, each followed by a comma
	rows     string // width: a regular expression
	scim     bool   // the issuer of those nodes provisions users and groups
	https    bool   // the MCP listeners of those nodes use TLS
	tcp      bool   // those nodes also have TCP listeners
	detached int    // detached-memory: calls
	before   string // numbers, traces: another binary
	pipes    int    // connections of the benchmarks of pipes
	setting  string // of those, the only one; "": all
	cases    string // production: names, separated by commas
	peers    string // production: names, separated by commas
	python   string // production: an interpreter that has the mcp package
	members  int    // state: nodes
	rate     int    // members: calls per second at each node
	profile  string // production, members, config-apply, scale, sizing, scim, soak: directory for profiles of the nodes

	upstreams string // more keys of upstreams for the nodes of startFront, each followed by a comma
	processes int    // rolling: stdio processes in the cluster
	homes     int    // homes: the number of small homes
}

// origin returns the URL of the MCP listener at addr.
func (o options) origin(addr string) string {
	if o.https {
		return "https://" + addr
	}
	return "http://" + addr
}

// A benchmark is one thing that `bench NAME` measures.
type benchmark struct {
	name string
	run  func(context.Context, options) error
}

func (b benchmark) is(other benchmark) bool { return b.name == other.name }

// core are the benchmarks of the replicated core: `make bench-core`.
var core = []benchmark{
	{"writes", benchWrites},
	{"writes-http", benchWritesHTTP},
	{"reads", benchReads},
	{"apply", benchApply},
	{"failover", benchFailover},
	{"sessions", benchSessions},
}

// alone are those of no group: `make outage`, `make bench-search`, `make bench-apply`, `make bench-moved`, `make soak`, `bin/bench firewall` as root, `bin/bench numbers -before BINARY`, `bin/bench console`.
var alone = []benchmark{{"outage", benchOutage}, {"search", benchSearch}, {"rest-call", benchRESTCall}, {"balance", benchBalance}, {"firewall", benchFirewall}, {"numbers", benchNumbers}, {"console", benchConsole}, {"sandbox", benchSandbox}, {"moved", benchMoved}, {"config-apply", benchConfigApply}, {"soak", benchSoak}, {"scale", benchScale}, {"idle", benchIdle}, {"scim", benchSCIM}, {"sizing", benchSizing}, {"stream-memory", benchStreamMemory}, {"members", benchMembers}, {"state", benchState}, {"width", benchWidth}, {"rolling", benchRolling}, {"homes", benchHomes}}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return errors.New("say what to measure: core, front, pipes, cache, logins, guardrails, tasks, durability or atrest (all of it), availability, or one of them: see docs/benchmarks.md")
	}
	name, args := args[0], args[1:]
	switch name { // the processes of a benchmark are this binary again
	case "etcd":
		runEtcd(args)
		return nil
	case "noop":
		return runNoop(ctx, args)
	case "load":
		return runLoad(ctx, args)
	case "child":
		time.Sleep(childStart)
		return runChild(os.Stdin, os.Stdout)
	case "width-child":
		return runWidthChild()
	case "quick-child":
		return runChild(os.Stdin, os.Stdout)
	case "native":
		return runNative(ctx, args)
	case "frontload":
		return runFrontLoad(ctx, args)
	case "productionload":
		return runProductionLoad(ctx)
	case "pipeload":
		return runPipeLoad(ctx, args)
	case "availability-trial":
		return runTrial(ctx, args)
	case "availability-tools":
		return runStdioTools(ctx)
	}
	if name == "availability" { // it has other flags, and prints a table
		return benchAvailability(ctx, args)
	}
	var o options
	flags := flag.NewFlagSet("bench "+name, flag.ContinueOnError)
	flags.IntVar(&o.rounds, "rounds", 3, "rounds of each system, in turn")
	flags.DurationVar(&o.duration, "duration", 8*time.Second, "length of one measured run")
	flags.IntVar(&o.callers, "callers", 256, "callers, each with one operation outstanding")
	flags.IntVar(&o.conns, "conns", 12, "connections of the load, spread over the nodes")
	flags.StringVar(&o.binary, "mcpraft", "bin/mcpraft", "the binary to measure")
	flags.IntVar(&o.pipes, "pipes", 8, "pipe-…: connections")
	flags.StringVar(&o.setting, "setting", "", "pipe-…: only tcp, tls, websocket or governed; fan-out: only tcp or streams; scale: only this case; sizing, members, homes: only these cases, separated by commas; scim: small")
	flags.StringVar(&o.rows, "rows", "", "width: only the rows that match this regular expression")
	flags.IntVar(&o.kills, "kills", 30, "failover: how often the leader is killed")
	flags.StringVar(&o.before, "before", "", "tools-call-before, guardrails, tasks, numbers, traces, cache, production, writes, state: the binary to compare with; traces, production, writes, state: optional")
	flags.StringVar(&o.vmcp, "vmcp", "", "tools-call: the vmcp of ToolHive; empty: found in PATH, or left out")
	flags.IntVar(&o.sessions, "sessions", 1_000_000, "sessions, snapshot, state: how many")
	flags.IntVar(&o.members, "nodes", nodes, "state: the size of the cluster")
	flags.IntVar(&o.processes, "processes", 3000, "rolling: the number of stdio processes")
	flags.IntVar(&o.homes, "homes", 1000, "homes: the number of homes in the case many")
	flags.IntVar(&o.rate, "rate", 300, "members: calls per second at each node")
	flags.IntVar(&o.detached, "detached", 10_000, "detached-memory: the number of calls")
	flags.StringVar(&o.cases, "cases", productionCaseNames(), "production: the cases to measure")
	flags.StringVar(&o.peers, "peers", "nginx,haproxy,agentgateway", "production: the proxies to compare with; empty: none")
	flags.StringVar(&o.python, "python", "", "production: a Python interpreter that has the mcp package; empty: python-sdk is skipped")
	flags.StringVar(&o.profile, "profile", "", "production, members, config-apply, scale, sizing, scim, soak: save profiles of the nodes in this directory")
	if err := flags.Parse(args); err != nil {
		return err
	}
	groups := map[string][]benchmark{"core": core, "front": front, "pipes": pipes, "durability": durability, "atrest": atrest, "cache": caches, "logins": logins, "guardrails": guardrails, "tasks": tasks}
	found := make(map[string]bool) // a benchmark can be in two groups
	for _, b := range slices.Concat(core, front, pipes, durability, atrest, caches, logins, guardrails, tasks, alone) {
		if !found[b.name] && (name == b.name || slices.ContainsFunc(groups[name], b.is)) {
			found[b.name] = true
			if err := b.run(ctx, o); err != nil {
				return fmt.Errorf("%s: %w", b.name, err)
			}
		}
	}
	if len(found) == 0 {
		return fmt.Errorf("there is no benchmark %q", name)
	}
	return nil
}
