package dev

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcpclient"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/trial"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	demoNodes         = 3
	demoUpstream      = "trial"         // alias of the upstream that counts calls
	demoDowntime      = 3 * time.Second // how long a killed node stays down
	demoHealthyPeriod = 2 * time.Second // how long the cluster is healthy before the next kill
	demoLast          = 8 * time.Second // final period in which no node is killed
	demoSettle        = 60 * time.Second
	demoPollInterval  = 100 * time.Millisecond
)

func newDemoCommand(a *cli.App) *cobra.Command {
	var d demoRun
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Show how node failures affect clients",
		Long: `Start a temporary three-node cluster on loopback, with clients that call tools through all
nodes. During the run, repeatedly kill (kill -9) the leader, kill a follower, and gracefully
restart a node. Every call is checked against the calls that the upstream MCP server
counted:

  failed      the client received an error, for example that the outcome of a
              non-idempotent call is unknown
  lost        the call succeeded but was not executed, or never got a response
  duplicated  a non-idempotent call was executed twice

The exit code is 7 if any call is lost or duplicated.`,
		Example: `  mcpraft demo
  mcpraft demo --duration 10m --clients 40 -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if d.duration < demoLast || d.clients < 1 || d.clients > 500 {
				return cli.UsageError(cmd, fmt.Errorf("--duration must be at least %v, and --clients must be between 1 and 500", demoLast))
			}
			d.app = a
			return d.run(cmd.Context())
		},
	}
	cli.DurationVar(cmd.Flags(), &d.duration, "duration", time.Minute, "how long to run the clients")
	cmd.Flags().IntVar(&d.clients, "clients", 12, "number of concurrent clients, each with a separate session; one in four makes calls that take a second")
	return cmd
}

// A demoRun is one run of demo.
type demoRun struct {
	app      *cli.App
	duration time.Duration
	clients  int

	dev        *privateDev
	admin      *adminapi.Client
	startedAt  time.Time // start of the load
	events     []demoEvent
	stoppedPID int // PID of the last process stopped; 0 if none
}

// A demoEvent records the kill or restart of a node.
type demoEvent struct {
	At   float64 `json:"at"` // seconds after the load began
	Node string  `json:"node"`
	Role string  `json:"role"` // leader or follower
	What string  `json:"what"` // killed or restarted
	Back float64 `json:"back"` // seconds after the load began; 0 if the load ended first
}

// A demoReport is the result of demo.
type demoReport struct {
	Nodes     int          `json:"nodes"`
	Seconds   float64      `json:"seconds"`
	Events    []demoEvent  `json:"events"`
	Outage    float64      `json:"longest_outage"`     // seconds
	OutageEnd float64      `json:"longest_outage_end"` // seconds after the load began
	Clean     bool         `json:"clean"`              // no call was lost or executed twice
	Trial     trial.Report `json:"trial"`
}

func (d *demoRun) run(ctx context.Context) (err error) {
	upstream := demo.New() // closed by serveDemo
	listener, err := net.Listen("tcp", loopback(0))
	if err != nil {
		upstream.Close()
		return err
	}
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	served := make(chan error, 1)
	go func() { served <- serveDemo(serving, listener, upstream) }()
	defer func() {
		stop()
		err = errors.Join(err, <-served)
	}()
	d.app.Note("starting %d nodes", demoNodes)
	if d.dev, err = startPrivateDev(ctx, d.app, "--nodes", fmt.Sprint(demoNodes), "--restart-after", demoDowntime.String()); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.dev.stop()) }()
	report, err := d.measure(ctx, upstream, "http://"+listener.Addr().String()+"/mcp")
	if err != nil {
		return err
	}
	if err := d.app.Show(report, report.draw); err != nil {
		return err
	}
	if !report.Clean {
		return cli.ExitCode(fault.Integrity.Exit())
	}
	return nil
}

// measure runs the clients while killing nodes.
func (d *demoRun) measure(ctx context.Context, upstream *demo.Server, url string) (report demoReport, err error) {
	t := cli.Target{Addresses: d.dev.ready.admins(), Token: d.dev.ready.Token}
	if d.admin, err = t.Client(d.app.Flags.Timeout, t.Addresses...); err != nil {
		return report, err
	}
	defer d.admin.Close()
	if err := d.register(ctx, url); err != nil {
		return report, err
	}
	run := trial.New(trial.Config{
		URLs: d.endpoints(), Token: t.Token, Prefix: mcpconn.WireName(demoUpstream, ""), Clients: d.clients, Upstream: upstream,
	})
	d.app.Note("%d clients are calling tools through %d nodes for %v", d.clients, demoNodes, d.duration)
	load, cancel := context.WithTimeout(ctx, d.duration)
	defer cancel()
	d.startedAt = time.Now()
	over := make(chan struct{})
	go func() {
		run.Run(load)
		close(over)
	}()
	err = d.injectFaults(load)
	if err != nil {
		cancel()
	}
	<-over
	took := time.Since(d.startedAt)
	if err = errors.Join(err, ctx.Err()); err != nil {
		return report, err
	}
	r := run.Report()
	return demoReport{
		Nodes: demoNodes, Seconds: took.Seconds(), Events: d.events, Outage: r.Outage.Seconds(), OutageEnd: r.OutageEnd.Seconds(), Clean: r.Clean(), Trial: r,
	}, nil
}

// endpoints returns the aggregate endpoint URL of each node.
func (d *demoRun) endpoints() []string {
	return cli.Map(d.dev.ready.mcps(), func(base string) string { return base + cli.AggregatePath })
}

// register adds the counting upstream and waits until every node lists its tools.
func (d *demoRun) register(ctx context.Context, url string) error {
	_, _, err := d.admin.PutUpstream(ctx, &adminapi.PutUpstreamRequest{
		WriteOptions: cli.IdempotentWrite(), Alias: demoUpstream,
		Transport: record.TransportHTTP, URL: url,
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, demoSettle)
	defer cancel()
	for _, endpoint := range d.endpoints() {
		if err := await(ctx, func() error { return d.lists(ctx, endpoint) }); err != nil {
			return err
		}
	}
	return nil
}

// lists returns nil if endpoint lists the upstream's tools.
func (d *demoRun) lists(ctx context.Context, endpoint string) error {
	c := mcpclient.New(mcpclient.Config{URLs: []string{endpoint}, Token: d.dev.ready.Token, Name: "mcpraft"})
	defer c.Close(ctx)
	if _, err := c.Open(ctx); err != nil {
		return err
	}
	item, err := mcpconn.FindItem(ctx, c, mcp.ToolsList, "tools", mcpconn.WireName(demoUpstream, "count"))
	if err == nil && item == nil {
		err = fault.New(fault.Unavailable, "%s does not list the tools of a new upstream", endpoint)
	}
	return err
}

// await calls try until it succeeds or ctx is done, and returns the last error.
func await(ctx context.Context, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		if wait.Sleep(ctx, demoPollInterval) != nil {
			return err
		}
	}
}

// injectFaults repeatedly kills the leader, kills a follower and restarts a node, until the load is
// nearly over. Before each step it waits for the cluster to be healthy for demoHealthyPeriod.
func (d *demoRun) injectFaults(load context.Context) error {
	end := d.startedAt.Add(d.duration)
	for round := 0; ; round++ {
		if await(load, func() error { return d.checkHealthy(load) }) != nil {
			return nil //nolint:nilerr // the load is over
		}
		if round > 0 {
			last := &d.events[round-1]
			last.Back = d.since()
			d.app.Note("%6.1f s  %s is back", last.Back, last.Node)
		}
		if wait.Sleep(load, demoHealthyPeriod) != nil {
			return nil
		}
		if time.Until(end) < demoLast {
			return nil
		}
		if err := d.stopNode(load, round); err != nil && load.Err() == nil {
			return err
		}
	}
}

func (d *demoRun) since() float64 { return time.Since(d.startedAt).Seconds() }

// checkHealthy returns nil if every node is a serving voter and the last stopped process has been
// replaced.
func (d *demoRun) checkHealthy(ctx context.Context) error {
	ready, err := d.dev.readReady()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(ready.Nodes, func(n devReadyNode) bool { return n.PID == d.stoppedPID }) {
		return fault.New(fault.Unavailable, "process %d has not been replaced", d.stoppedPID)
	}
	members, _, err := d.admin.Members(ctx, &adminapi.MembersRequest{})
	if err != nil {
		return err
	}
	well := 0
	for _, m := range members.Items {
		if m.Voter && m.Reachable && m.Serving {
			well++
		}
	}
	if well < demoNodes {
		return fault.New(fault.Unavailable, "%d of %d nodes are healthy", well, demoNodes)
	}
	return nil
}

// stopNode kills or terminates the process of one node.
func (d *demoRun) stopNode(ctx context.Context, round int) error {
	leader, _, err := d.admin.Leader(ctx, &adminapi.LeaderRequest{})
	if err != nil {
		return err
	}
	ready, err := d.dev.readReady()
	if err != nil {
		return err
	}
	at := max(0, slices.IndexFunc(ready.Nodes, func(n devReadyNode) bool { return n.ID == leader.Node }))
	e := demoEvent{What: "killed", Role: "leader"}
	switch round % 3 {
	case 1:
		at, e.Role = (at+1)%len(ready.Nodes), "follower"
	case 2:
		e.What = "restarted"
	}
	e.Node = ready.Nodes[at].ID
	process, err := os.FindProcess(ready.Nodes[at].PID)
	if err != nil {
		return err
	}
	end := (*os.Process).Kill
	if e.What == "restarted" {
		end = cli.Terminate
	}
	if err := end(process); err != nil {
		return fmt.Errorf("cannot stop %s (process %d): %w", e.Node, process.Pid, err)
	}
	e.At, d.stoppedPID = d.since(), process.Pid
	d.events = append(d.events, e)
	d.app.Note("%6.1f s  %s %s, the %s (process %d)", e.At, e.What, e.Node, e.Role, process.Pid)
	return nil
}

// draw prints the report in human-readable form.
func (r demoReport) draw(p *cli.Page) {
	counts := make(map[string]int)
	for _, e := range r.Events {
		counts[e.What]++
	}
	p.Line("")
	p.Line("%.0f s, %d nodes, %d clients; %d nodes killed, %d restarted", r.Seconds, r.Nodes, r.Trial.Clients, counts["killed"], counts["restarted"])
	p.Line("")
	var rows [][]string
	row := func(name string, t trial.Tally, once bool) {
		twice := "-"
		if once {
			twice = fmt.Sprint(t.Twice)
		}
		rows = append(rows, []string{name, fmt.Sprint(t.Calls), fmt.Sprint(t.OK), fmt.Sprint(t.Failed), fmt.Sprint(t.Lost), twice})
	}
	for _, kind := range trial.Kinds {
		row(string(kind), r.Trial.Kinds[kind], kind == trial.Once)
	}
	row("all", r.Trial.Sum(), true)
	p.Table([]string{"CALLS THAT", "TOTAL", "OK", "FAILED", "LOST", "DUPLICATED"}, rows)
	p.Line("")
	for _, why := range slices.Sorted(maps.Keys(r.Trial.Reasons)) {
		p.Line("failed %d × %s", r.Trial.Reasons[why], why)
	}
	if again := r.Trial.Sum().Again; again > 0 {
		p.Line("clients retried %d calls that are safe to repeat", again)
	}
	p.Line("longest wait for a response: %.2f s, ending at %.1f s", r.Outage, r.OutageEnd)
	p.Line("sessions: %d opened, %d of them lost", r.Trial.Sessions, r.Trial.Sessions-r.Trial.Clients)
	verdict := "no calls were lost or duplicated"
	if sum := r.Trial.Sum(); !r.Clean {
		verdict = fmt.Sprintf("%d calls were LOST and %d were DUPLICATED", sum.Lost, sum.Twice)
	}
	p.Line("%s", verdict)
}
