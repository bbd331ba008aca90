package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	usualProcesses = 100
	processBatch   = 10 // users whose processes start or stop in one round
	processRounds  = 5
	idleWindow     = 15 * time.Second // covers every periodic check of a process
)

// processCosts holds the figures of one node with a number of processes.
type processCosts struct {
	firstCall time.Duration // CPU time
	stop      time.Duration // CPU time
	idleShare float64       // of a core
	fencing   time.Duration // from the loss of the lease until the last process has exited
}

// A processRow is a row in the table of benchProcesses.
type processRow struct {
	name, target string
	figure       func(*processCosts) float64
}

func processRows() []processRow {
	milliseconds := func(d time.Duration) float64 { return d.Seconds() * 1000 }
	return []processRow{
		{"First call, CPU ms", "Growth of 1.5", func(c *processCosts) float64 { return milliseconds(c.firstCall) }},
		{"Stop of a process by upstreams restart, CPU ms", "", func(c *processCosts) float64 { return milliseconds(c.stop) }},
		{"Idle node, % of a core", "5", func(c *processCosts) float64 { return 100 * c.idleShare }},
		{"From the loss of the lease until all have exited, ms", "3,000", func(c *processCosts) float64 { return milliseconds(c.fencing) }},
	}
}

// selectsProcesses reports whether the expression of -rows matches the table of benchProcesses.
func selectsProcesses(selects *regexp.Regexp) bool {
	return slices.ContainsFunc(processRows(), func(r processRow) bool { return selects.MatchString("Processes | " + r.name) })
}

// benchProcesses prints what a node's work for stdio processes costs, with the usual number and with ten times as many.
func benchProcesses(ctx context.Context, o options) error {
	usual, err := measureProcesses(ctx, o, usualProcesses)
	if err != nil {
		return err
	}
	large, err := measureProcesses(ctx, o, 10*usualProcesses)
	if err != nil {
		return err
	}
	fmt.Printf("One node with processes of a tiny stdio server; %s\n\n", machine())
	fmt.Printf("| Processes | %d | %d | Growth | At most |\n| --- | ---: | ---: | ---: | ---: |\n", usualProcesses, 10*usualProcesses)
	for _, r := range processRows() {
		before, after := r.figure(&usual), r.figure(&large)
		fmt.Printf("| %s | %.2f | %.2f | %.1f | %s |\n", r.name, before, after, after/before, r.target)
	}
	return nil
}

// measureProcesses measures a node on which count processes run. Each user has two, and an open stream.
func measureProcesses(ctx context.Context, o options, count int) (costs processCosts, err error) {
	const upstreams = 3 // the last is only for the batches
	c, err := startTinyCluster(ctx, o, 1, upstreams)
	if err != nil {
		return costs, err
	}
	defer c.close()
	users, err := c.connectListeners(ctx, count/2)
	if err != nil {
		return costs, err
	}
	err = forUsers(ctx, count, 0, func(ctx context.Context, i int) error { return users[i/2].call(ctx, 0, i%2) })
	if err != nil {
		return costs, err
	}
	if err := c.awaitProcesses(ctx, count); err != nil {
		return costs, err
	}
	progress("%d processes have started", count)

	costs.idleShare, err = c.measureIdle(ctx, count)
	if err != nil {
		return costs, err
	}
	costs.stop, err = c.measureStop(ctx, users[:processBatch*processRounds], upstreams-1, count)
	if err != nil {
		return costs, err
	}
	costs.firstCall, err = c.measureFirstCall(ctx, count)
	if err != nil {
		return costs, err
	}
	progress("%d processes: %+v", count, costs)
	costs.fencing, err = c.measureFencing(ctx)
	return costs, err
}

// connectListeners returns count new users, each with a stream at the first node.
func (c *tinyCluster) connectListeners(ctx context.Context, count int) ([]*tinyUser, error) {
	users, err := c.connect(ctx, count)
	if err != nil {
		return nil, err
	}
	return users, forUsers(ctx, count, 0, func(_ context.Context, i int) error { return users[i].listen(ctx, 0) })
}

// measureIdle returns the share of a core that the node uses without requests.
func (c *tinyCluster) measureIdle(ctx context.Context, count int) (float64, error) {
	const settling = 3 * time.Second
	sleepUntil(ctx, time.Now().Add(settling))
	before, began := c.cpu(), time.Now()
	sleepUntil(ctx, began.Add(idleWindow))
	share := float64(c.cpu()-before) / float64(time.Since(began))
	return share, cmp.Or(ctx.Err(), c.profileDuring(ctx, fmt.Sprint("idle-", count), idleWindow, func() error { return nil }))
}

// measureFirstCall returns the median cost of a call that starts a process, which writes to its home. The cost
// includes the background work that follows.
func (c *tinyCluster) measureFirstCall(ctx context.Context, count int) (time.Duration, error) {
	const pause = 20 * time.Millisecond
	users, err := c.connectListeners(ctx, processBatch*processRounds)
	if err != nil {
		return 0, err
	}
	sleepUntil(ctx, time.Now().Add(time.Second))
	var rounds []time.Duration
	err = c.profileDuring(ctx, fmt.Sprint("first-call-", count), 4*time.Second, func() error {
		for batch := range slices.Chunk(users, processBatch) {
			before := c.cpu()
			for _, u := range batch {
				if err := u.call(ctx, 0, 0); err != nil {
					return err
				}
				sleepUntil(ctx, time.Now().Add(pause))
			}
			rounds = append(rounds, (c.cpu()-before)/processBatch)
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	slices.Sort(rounds)
	return rounds[len(rounds)/2], nil
}

// measureStop starts a process of an upstream for each user, and returns what each costs when the upstream
// restarts. others is the number of processes that continue.
func (c *tinyCluster) measureStop(ctx context.Context, users []*tinyUser, upstream, others int) (time.Duration, error) {
	running := c.processes()
	err := forUsers(ctx, len(users), 0, func(ctx context.Context, i int) error { return users[i].call(ctx, 0, upstream) })
	if err != nil {
		return 0, err
	}
	started := slices.DeleteFunc(c.processes(), func(pid int) bool { return slices.Contains(running, pid) })
	sleepUntil(ctx, time.Now().Add(2*time.Second))
	var cost time.Duration
	err = c.profileDuring(ctx, fmt.Sprint("stop-", others), 2*time.Second, func() error {
		before, commands := c.cpu(), c.ended.Load()
		if err := c.run(ctx, "", "", "upstreams", "restart", tinyAlias(upstream)); err != nil {
			return err
		}
		err := awaitExits(ctx, started)
		sleepUntil(ctx, time.Now().Add(100*time.Millisecond))
		cost = c.cpu() - before - time.Duration(c.ended.Load()-commands)
		return err
	})
	return cost / time.Duration(len(users)), cmp.Or(err, c.awaitProcesses(ctx, others))
}

// measureFencing adds two nodes and freezes them. It returns the time from the first node's report that it has lost
// its lease until its last process has exited.
func (c *tinyCluster) measureFencing(ctx context.Context) (time.Duration, error) {
	if err := inOrder(addNode, addNode, awaitVoters)(ctx, c.widthNode); err != nil {
		return 0, err
	}
	pids := c.processes()
	if strings.Contains(c.logs(), lostLease) {
		return 0, fmt.Errorf("a node has lost its lease without a fault:\n%s", c.logs())
	}
	for _, other := range c.procs[1:] {
		if err := other.Process.Signal(syscall.SIGSTOP); err != nil {
			return 0, err
		}
		c.Cleanup(func() { _ = other.Process.Signal(syscall.SIGCONT) })
	}
	err := waitFor(ctx, time.Minute, func() error {
		log, err := os.ReadFile(c.file("log1"))
		return expect(log, err, lostLease)
	})
	if err != nil {
		return 0, err
	}
	lost := time.Now()
	err = awaitExits(ctx, pids)
	return time.Since(lost), err
}

// awaitVoters waits until all nodes vote.
func awaitVoters(ctx context.Context, n *widthNode) error {
	admin, err := n.administrator()
	if err != nil {
		return err
	}
	defer admin.Close()
	return waitFor(ctx, time.Minute, func() error {
		members, _, err := admin.Members(ctx, new(adminapi.MembersRequest))
		if err != nil {
			return err
		}
		voters := slices.DeleteFunc(members.Items, func(m adminapi.Member) bool { return !m.Voter })
		if len(voters) < len(n.procs) {
			sleepUntil(ctx, time.Now().Add(500*time.Millisecond))
			return fmt.Errorf("%d of %d nodes vote", len(voters), len(n.procs))
		}
		return nil
	})
}

// awaitExits waits until none of pids runs a tiny server.
func awaitExits(ctx context.Context, pids []int) error {
	return waitFor(ctx, 2*time.Minute, func() error {
		for len(pids) > 0 && !isTinyServer(pids[0]) {
			pids = pids[1:]
		}
		if len(pids) > 0 {
			return fmt.Errorf("process %d still runs", pids[0])
		}
		return nil
	})
}

// profileDuring calls work. With -profile, it also saves a CPU profile of the first node that lasts for d.
func (c *tinyCluster) profileDuring(ctx context.Context, name string, d time.Duration, work func() error) error {
	if c.o.profile == "" {
		return work()
	}
	if err := os.MkdirAll(c.o.profile, 0o755); err != nil {
		return err
	}
	var saving errgroup.Group
	saving.Go(func() error {
		request := adminapi.DebugRequest{Part: "cpu", Seconds: uint64(d.Seconds())}
		return saveProfiles(ctx, c.admins[0], filepath.Join(c.o.profile, "processes-"+name), []adminapi.DebugRequest{request})
	})
	return cmp.Or(work(), saving.Wait())
}
