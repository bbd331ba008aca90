package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	rollingUpstreams = 10
	rollingRate      = 50 // calls per second, besides those that start the processes again
	rollingInFlight  = 2000
)

// A rollingLoad calls the processes of a tinyCluster through the nodes that are in service, as a load balancer
// does. It retries nothing.
type rollingLoad struct {
	users []*tinyUser
	out   atomic.Int32 // the node that is out of service, or -1

	mu       sync.Mutex
	calls    int
	slowest  time.Duration
	failures []error
}

// benchRolling restarts three nodes in turn while their stdio processes receive calls. It fails if a call fails, if
// a node loses its lease, or unless each user has exactly one process of each upstream after each restart.
func benchRolling(ctx context.Context, o options) error {
	c, err := startTinyCluster(ctx, o, nodes, rollingUpstreams)
	if err != nil {
		return err
	}
	defer c.close()
	users, err := c.connect(ctx, max(o.processes/rollingUpstreams, 1))
	if err != nil {
		return err
	}
	load := &rollingLoad{users: users}
	load.out.Store(-1)
	fmt.Printf("%d processes of a tiny stdio server on %d nodes; %s\n\n", load.size(), nodes, machine())
	fmt.Println("| Step | Seconds | Calls | Failed | Slowest call, s |\n| --- | ---: | ---: | ---: | ---: |")
	if err := load.step("Start all processes", func() error { return load.callAll(ctx, c) }); err != nil {
		return fmt.Errorf("%w\n%s", err, c.logs())
	}

	steady, stop := context.WithCancel(ctx)
	var calling sync.WaitGroup
	calling.Go(func() { load.callSteadily(ctx, steady) })
	for node := range nodes {
		err = cmp.Or(err, load.step("Restart "+nodeName(node), func() error { return load.restart(ctx, c, node) }))
		err = cmp.Or(err, load.step("Call all processes", func() error { return load.callAll(ctx, c) }))
	}
	stop()
	err = cmp.Or(err, load.step("Finish the calls", func() error {
		calling.Wait()
		return nil
	}))
	if err == nil && strings.Contains(c.logs(), lostLease) {
		err = fmt.Errorf("a node has %s", lostLease)
	}
	if err != nil {
		return fmt.Errorf("%w\n%s", err, c.logs())
	}
	return nil
}

func (l *rollingLoad) size() int { return len(l.users) * rollingUpstreams }

// step runs work, and prints a row with the calls that have ended meanwhile. It returns an error if one has failed.
func (l *rollingLoad) step(name string, work func() error) error {
	began := time.Now()
	err := work()
	l.mu.Lock()
	defer l.mu.Unlock()
	fmt.Printf("| %s | %.1f | %d | %d | %.1f |\n", name, time.Since(began).Seconds(), l.calls, len(l.failures), l.slowest.Seconds())
	if len(l.failures) > 0 {
		err = fmt.Errorf("%s: %d calls have failed, the first with: %w", name, len(l.failures), l.failures[0])
	}
	l.calls = 0
	l.slowest = 0
	l.failures = nil
	return err
}

// call calls the process with the given index, and records the outcome.
func (l *rollingLoad) call(ctx context.Context, index int) {
	user := index / rollingUpstreams
	began := time.Now()
	err := l.users[user].call(ctx, l.nodeOf(user), index%rollingUpstreams)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls++
	l.slowest = max(l.slowest, time.Since(began))
	if err != nil {
		l.failures = append(l.failures, err)
	}
}

// nodeOf returns the node that receives the requests of a user.
func (l *rollingLoad) nodeOf(user int) int {
	if node := user % nodes; node != int(l.out.Load()) {
		return node
	}
	return (user + 1) % nodes
}

// callAll calls every process, and checks their number.
func (l *rollingLoad) callAll(ctx context.Context, c *tinyCluster) error {
	err := forUsers(ctx, l.size(), 0, func(ctx context.Context, i int) error {
		l.call(ctx, i)
		return nil
	})
	return cmp.Or(err, c.awaitProcesses(ctx, l.size()))
}

// callSteadily calls the processes in turn until steady ends, and then waits for its calls.
func (l *rollingLoad) callSteadily(ctx, steady context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	inFlight := make(chan struct{}, rollingInFlight)
	for i := 0; sleepUntil(steady, time.Now().Add(time.Second/rollingRate)); i++ {
		inFlight <- struct{}{}
		calls.Go(func() {
			l.call(ctx, i%l.size())
			<-inFlight
		})
	}
}

// restart takes a node out of service, restarts it, and returns it to service once it is ready.
func (l *rollingLoad) restart(ctx context.Context, c *tinyCluster, node int) error {
	const balancerDelay = 500 * time.Millisecond // for requests that have already chosen the node
	l.out.Store(int32(node))
	sleepUntil(ctx, time.Now().Add(balancerDelay))
	old := c.procs[node]
	if err := cmp.Or(old.Process.Signal(syscall.SIGTERM), old.Wait()); err != nil {
		return err
	}
	name := nodeName(node)
	if err := c.start("log-restarted-"+name, c.o.binary, "server", "--config", c.file(name+".yaml")); err != nil {
		return err
	}
	last := len(c.procs) - 1
	c.procs[node] = c.procs[last]
	c.procs = slices.Delete(c.procs, last, last+1)
	if err := waitReady(ctx, c.admins[node]); err != nil {
		return err
	}
	l.out.Store(-1)
	return nil
}
