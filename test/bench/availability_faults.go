package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	jepsen "github.com/mcpraft/mcpraft/jepsen/cluster"
	"github.com/mcpraft/mcpraft/jepsen/network"
)

// An injection starts a fault, and returns when the bystanders have seen enough of it. The fault itself
// lasts until the trial ends. evidenceIf formats the evidence.
type injection func(context.Context, *faultTrial) (evidence string, err error)

// An availabilityFault is a fault with the cluster that it needs.
type availabilityFault struct {
	name, title string
	target      availabilityTarget
	inject      injection

	stdio            bool          // the bystanders call a stdio server
	toolDelay        time.Duration // of the bystanders' calls
	servers          []string      // more upstreams
	commands         []string      // run after the upstreams have been added
	replaces, config string        // a change to the nodes' configuration; see install for its placeholders
	descriptors      int           // of each node; 0 means 20,000
	diskSize         int64         // of each node, in memory; 0 means a directory
	delaysSync       bool
	cutsLinks        bool
}

const smallDisk = 512 << 20

var availabilityFaults = slices.Concat(
	[]availabilityFault{
		{name: "loop", title: "A looping agent", target: unaffected, inject: loopingAgent, stdio: true},
		{name: "hung", title: "Hung servers", target: unaffected, inject: hungServers, servers: strings.Fields("a b c d e f g")},
		{name: "readers", title: "Slow readers", target: unaffected, inject: slowReaders, servers: []string{"files"}},
		{name: "leak", title: "Leaked connections", target: unaffected, inject: leakedConnections, descriptors: 1024},
		{name: "provider", title: "Provider outage", target: noFailure, inject: serviceOutage},
		{
			name: "redis", title: "Redis outage", target: noFailure, inject: redisOutage,
			replaces: "\nupstreams:", config: "\ncache: {redis: {addr: \"SERVICE\"}}\nupstreams:",
			commands: []string{"upstreams cache " + healthyServer + " --tool echo --ttl 1h --allow-mutating"},
		},
		{
			name: "backup", title: "Backup store outage", target: noFailure, inject: serviceOutage,
			replaces: "type: none", config: "type: s3\n    s3: {endpoint: \"https://SERVICE\", bucket: backups, access_key_file: SECRET, secret_key_file: SECRET}",
			commands: []string{"backup run"},
		},
		{
			name: "sink", title: "Audit sink outage", target: noFailure, inject: serviceOutage,
			replaces: "\nupstreams:", config: "\naudit: {sinks: {siem: {type: otlp, url: \"https://SERVICE/v1/logs\", required: true}}}\nupstreams:",
		},
	},
	// Slow calls ensure that the killed node has requests in flight.
	inBothRoles(availabilityFault{name: "killed", title: "Killed %s", target: onlyAtNode, toolDelay: 300 * time.Millisecond}, killNode),
	inBothRoles(availabilityFault{name: "frozen", title: "Frozen %s", target: recovers}, freezeNode),
	inBothRoles(availabilityFault{name: "partitioned", title: "Partitioned %s", target: recovers, cutsLinks: true}, partitionNode),
	inBothRoles(availabilityFault{name: "slow", title: "Slow disk of the %s", target: recovers, diskSize: smallDisk, delaysSync: true}, slowDownDisk),
	inBothRoles(availabilityFault{name: "full", title: "Full disk of the %s", target: recovers, diskSize: smallDisk}, fillDisk),
	[]availabilityFault{
		{name: "killed-beside-slow", title: "Killed leader beside a slow follower", target: recovers, inject: killBesideSlowDisk, diskSize: smallDisk, delaysSync: true},
		{name: "paused", title: "Pause of all disks for 8 s", target: recovers, inject: pauseAllDisks, diskSize: smallDisk, delaysSync: true},
	},
)

// faultNamed returns a fault that must exist.
func faultNamed(name string) availabilityFault {
	return availabilityFaults[slices.IndexFunc(availabilityFaults, func(f availabilityFault) bool { return f.name == name })]
}

// inBothRoles returns a fault of one node for the leader and for a follower. start returns a function
// that gives the evidence.
func inBothRoles(f availabilityFault, start func(*faultTrial, *jepsen.Node) (func() string, error)) (both []availabilityFault) {
	for _, role := range []string{"leader", "follower"} {
		one := f
		one.name, one.title = f.name+"-"+role, fmt.Sprintf(f.title, role)
		one.inject = func(ctx context.Context, t *faultTrial) (string, error) {
			node, err := t.leader(ctx)
			if err != nil {
				return "", err
			}
			if role == "follower" {
				node = t.nodes.Node(t.peersOf(node)[0])
			}
			evidence, err := start(t, node)
			if err != nil {
				return "", err
			}
			t.faultTime = time.Now()
			if f.target == recovers {
				err = t.supervise(ctx, node)
			}
			t.hold(ctx)
			return evidence(), err
		}
		both = append(both, one)
	}
	return both
}

// supervise restarts a node that exits during the fault, as the systemd unit does.
func (t *faultTrial) supervise(ctx context.Context, n *jepsen.Node) (err error) {
	ctx, cancel := context.WithDeadline(ctx, t.faultTime.Add(t.Duration))
	defer cancel()
	for err == nil && n.Ended(ctx) && sleepUntil(ctx, time.Now().Add(5*time.Second)) {
		err = n.Start()
	}
	return err
}

func (t *faultTrial) leader(ctx context.Context) (*jepsen.Node, error) {
	if leader := t.nodes.Leader(ctx); leader != nil {
		return leader, nil
	}
	return nil, errors.New("cannot start the fault: the cluster has no leader")
}

func (t *faultTrial) peersOf(n *jepsen.Node) []string {
	return slices.DeleteFunc(t.nodes.Names(), func(name string) bool { return name == n.Name })
}

// evidenceIf formats the evidence of a fault, and marks it if the fault had no effect.
func evidenceIf(effective bool, format string, args ...any) string {
	if !effective {
		format = noEffect + format
	}
	return fmt.Sprintf(format, args...)
}

func killNode(_ *faultTrial, n *jepsen.Node) (func() string, error) {
	ran := n.Running()
	n.Kill()
	return func() string { return evidenceIf(ran && !n.Running(), "%s was killed", n.Name) }, nil
}

func freezeNode(_ *faultTrial, n *jepsen.Node) (func() string, error) {
	return func() string { return evidenceIf(frozen(n.PID()), "%s received SIGSTOP", n.Name) }, n.Pause()
}

func frozen(pid int) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return err == nil && strings.Contains(string(status), "T (stopped)")
}

// partitionNode separates a node from its peers. HAProxy still reaches it, unlike a frozen node.
func partitionNode(t *faultTrial, n *jepsen.Node) (func() string, error) {
	cut := t.nodes.Network().Weather().Impose(network.Condition{Cut: true}, network.Both([]string{n.Name}, t.peersOf(n)))
	return func() string {
		return evidenceIf(cut.Hits() > 0, "%d packets between %s and its peers were dropped", cut.Hits(), n.Name)
	}, nil
}

func slowDownDisk(_ *faultTrial, n *jepsen.Node) (func() string, error) {
	const delay = 1200 * time.Millisecond
	n.DelaySync(delay)
	return func() string {
		return evidenceIf(n.Delayed() > 0, "%d fsyncs of %s took %v", n.Delayed(), n.Name, delay)
	}, nil
}

// killBesideSlowDisk leaves a majority that needs the vote of a slow disk. The leader stays down.
func killBesideSlowDisk(ctx context.Context, t *faultTrial) (string, error) {
	const delay = 100 * time.Millisecond
	leader, err := t.leader(ctx)
	if err != nil {
		return "", err
	}
	slow := t.nodes.Node(t.peersOf(leader)[0])
	slow.DelaySync(delay)
	leader.Kill()
	t.faultTime = time.Now()
	t.hold(ctx)
	return evidenceIf(slow.Delayed() > 0, "%s was killed, and %d fsyncs of %s took %v", leader.Name, slow.Delayed(), slow.Name, delay), nil
}

// pauseAllDisks delays every fsync until the end of the pause, as a failover of shared storage does.
func pauseAllDisks(ctx context.Context, t *faultTrial) (string, error) {
	const pause = 8 * time.Second
	t.faultTime = time.Now()
	var supervisors errgroup.Group
	for _, n := range t.nodes.Nodes() {
		supervisors.Go(func() error { return t.supervise(ctx, n) })
	}
	for left := pause; left > 0 && ctx.Err() == nil; sleepUntil(ctx, time.Now().Add(50*time.Millisecond)) {
		left = max(pause-time.Since(t.faultTime), 0)
		for _, n := range t.nodes.Nodes() {
			n.DelaySync(left)
		}
	}
	paused, exited := 0, 0
	for _, n := range t.nodes.Nodes() {
		if n.Delayed() > 0 {
			paused++
		}
		if !n.Running() {
			exited++
		}
	}
	err := supervisors.Wait()
	t.hold(ctx)
	return evidenceIf(paused == len(t.nodes.Nodes()), "%d disks paused for %v, and %d nodes exited", paused, pause, exited), err
}

// fillDisk fills the disk once, so the node can still free its ballast.
func fillDisk(_ *faultTrial, n *jepsen.Node) (func() string, error) {
	written, _, err := n.Fill()
	return func() string { return fmt.Sprintf("%s had no space left after %d MiB", n.Name, written>>20) }, err
}

// serveDependencies starts the provider, and the service whose outage is the fault.
func (t *faultTrial) serveDependencies(config *tls.Config) error {
	var err error
	switch t.name {
	case "provider":
		t.service.handler = t.provider
		return t.serve(providerPort, &t.service, config)
	case "backup":
		t.service.handler = &memoryBucket{objects: make(map[string][]byte)}
		err = t.serve(servicePort, &t.service, config)
	case "sink":
		t.service.handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
		err = t.serve(servicePort, &t.service, config)
	case "redis":
		err = t.programs.start("redis.log", "redis-server", "--bind", t.host, "--port", servicePort[1:], "--dir", t.dir, "--save", "")
	}
	return errors.Join(err, t.serve(providerPort, t.provider, config))
}

func serviceOutage(ctx context.Context, t *faultTrial) (string, error) {
	t.service.down.Store(true)
	restart, err := t.restartInTurn(ctx)
	served, hung := t.service.served.Load(), t.service.hung.Load()
	return evidenceIf(served > 0 && hung > 0, "the service responded to %d requests, and then %d hung; %s", served, hung, restart), err
}

func redisOutage(ctx context.Context, t *faultTrial) (string, error) {
	var keys int
	conn, err := net.Dial("tcp", t.host+servicePort)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	fmt.Fprint(conn, "DBSIZE\r\n") // an error also fails the read
	_, err = fmt.Fscanf(conn, ":%d", &keys)
	redis := t.programs.procs[0].Process
	if err := errors.Join(err, redis.Signal(syscall.SIGSTOP)); err != nil {
		return "", err
	}
	restart, err := t.restartInTurn(ctx)
	return evidenceIf(keys > 0 && frozen(redis.Pid), "Redis was frozen with %d keys; %s", keys, restart), err
}

// restartInTurn restarts each node as docs/operations/upgrade.md requires, and holds the fault.
func (t *faultTrial) restartInTurn(ctx context.Context) (string, error) {
	const margin = 3 * time.Second // of the outage, before and after the restart
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: t.nodeTLS}, Timeout: time.Second}
	defer client.CloseIdleConnections()
	sleepUntil(ctx, time.Now().Add(margin))
	began := time.Now()
	for _, n := range t.nodes.Nodes() {
		limited, cancel := context.WithTimeout(ctx, time.Minute) // as in the systemd unit
		err := errors.Join(n.Stop(limited), n.Start())
		cancel()
		if err == nil {
			err = waitFor(ctx, settleTimeout, func() error {
				text, err := readResponse(client.Get("https://" + n.Admin + "/readyz?voter=true&verbose"))
				return expect(text, err, "status 200")
			})
		}
		if err != nil {
			return "", fmt.Errorf("cannot restart %s during the outage: %w", n.Name, err)
		}
	}
	took := time.Since(began)
	sleepUntil(ctx, time.Now().Add(margin))
	t.hold(ctx)
	return fmt.Sprintf("the rolling restart took %.1f s", took.Seconds()), nil
}
