package dist

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/trial"
	"github.com/mcpraft/mcpraft/fsm"
)

// A cluster is three machines, with the files that docs/operations/cluster.md tells of. The admin ports have TLS; those for
// MCP have none, for the sake of the load.
type cluster struct {
	t        *testing.T
	nodes    []*machine
	token    string
	upstream *demo.Server
}

func formCluster(t *testing.T, deb string) *cluster {
	c := &cluster{t: t, nodes: boot(t, "node-1", "node-2", "node-3")}
	pki := made(t, "pki", `tar xzf "$2"; ./mcpraft cluster cert init --cluster prod --dir "$1"; ./mcpraft keys generate "$1/keys"; printf %040d 7 >"$1/token"
		for n in 1 2 3; do ./mcpraft cluster cert issue node-$n --dir "$1" --host node-$n; done`, released(t, "*_linux_*.tar.gz"))
	c.token = must(t, pki, "cat token")
	c.all(aptInstall+`; cd /etc/mcpraft; node=$(cat /etc/hostname)
		cp "$2/ca.crt" "$2/keys" "$2/token" .; cp "$2/$node.crt" node.crt; cp "$2/$node.key" node.key
		sed -e "s/advertise: node-1/advertise: $node/" -e '/mcp:/s/tls: node/tls: "off"/' /usr/share/mcpraft/samples/mcpraft.minimal.yaml >mcpraft.yaml
		echo 'upstreams: {allow_private: true}' >>mcpraft.yaml
		chown -R root:mcpraft .; chmod -R u=rwX,g=rX,o= .; systemctl enable --now mcpraft
		mcpraft context add prod --addr https://node-1:7441,https://node-2:7441,https://node-3:7441 --ca-file ca.crt --token-file token`, deb, pki)
	var url string
	c.upstream, url = serveDemo(t)
	c.nodes[0].says("mcpraft status", "healthy")
	c.nodes[0].must("mcpraft upstreams add trial $1", url)
	for _, m := range c.nodes {
		m.says("MCPRAFT_MCP_ADDR=http://"+m.name+":7440 mcpraft tools ls", "trial__count")
	}
	return c
}

// all runs a script on all machines at the same moment.
func (c *cluster) all(script string, args ...string) {
	c.t.Helper()
	errs := make([]error, len(c.nodes))
	var wg sync.WaitGroup
	for i, m := range c.nodes {
		wg.Go(func() { _, errs[i] = m.try(script, args...) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		c.t.Fatal(err)
	}
}

// watch has the clients of mcpraft demo call, and looks who is away, until the function that it gives is called.
// The clients connect directly to the nodes, and ignore /readyz.
func (c *cluster) watch() (end func()) {
	var urls []string
	for _, m := range c.nodes {
		urls = append(urls, "http://"+m.addr+":7440/mcp")
	}
	stop := streamCalls(c.t, trial.Config{URLs: urls, Token: c.token, Prefix: "trial__", Upstream: c.upstream}, c.neverTwoAway)
	return func() { wantNoFailure(c.t, stop()) }
}

// streamCalls runs clients, and each observer, until the returned function is called. Calls succeed
// before it returns, and again before that function returns.
func streamCalls(t *testing.T, c trial.Config, observers ...func(context.Context)) (end func() trial.Report) {
	c.Clients = 12
	run := trial.New(c)
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { run.Run(ctx) })
	for _, observe := range observers {
		wg.Go(func() { observe(ctx) })
	}
	t.Cleanup(wg.Wait)
	answered := func() {
		before := run.Report().Sum().OK
		eventually(t, func() error {
			if report := run.Report(); report.Sum().OK < before+200 {
				return fmt.Errorf("no calls are answered: %+v", report)
			}
			return nil
		})
	}
	answered()
	return func() trial.Report {
		answered()
		stop()
		wg.Wait()
		report := run.Report()
		t.Logf("%+v; the longest without an answer: %v", report.Sum(), report.Outage)
		return report
	}
}

func wantNoFailure(t *testing.T, report trial.Report) {
	t.Helper()
	if !report.Clean() || report.Sum().Failed > 0 || report.Sessions > report.Clients {
		t.Errorf("clients have noticed: %+v", report)
	}
}

// neverTwoAway takes a node for away from when its port is closed, which is the first thing that it does when it stops,
// until it answers there again: it does that once it is ready.
func (c *cluster) neverTwoAway(ctx context.Context) {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 500 * time.Millisecond}
	away := make(map[*machine]bool)
	look := func(m *machine) bool {
		answer, err := client.Get("http://" + m.addr + ":7440/")
		if err == nil {
			_, _ = io.Copy(io.Discard, answer.Body)
			answer.Body.Close()
		}
		if !errors.Is(err, context.DeadlineExceeded) { // else it is as it was: slow, or not ready yet
			away[m] = err != nil
		}
		return away[m]
	}
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for ; ctx.Err() == nil; <-tick.C {
		gone := slices.DeleteFunc(slices.Clone(c.nodes), func(m *machine) bool { return !look(m) })
		if len(gone) > 1 && look(gone[0]) { // it was before the second, and still is
			c.t.Errorf("%s and %s are away at once", gone[0].name, gone[1].name)
			return
		}
	}
}

// upgraded waits until all run the release, and nothing is left to do.
func (c *cluster) upgraded() {
	c.t.Helper()
	for _, m := range c.nodes {
		m.says(`systemctl list-jobs; mcpraft status -o json | grep -c '"version": "`+version+`"'; mcpraft status`, "No jobs running.\n3\n", "healthy")
	}
}

// oneIsNotBack installs a release that does not start, and waits until the others know.
func (c *cluster) oneIsNotBack() (others []*machine) {
	c.t.Helper()
	before := make(map[*machine]string)
	for _, m := range c.nodes {
		before[m] = m.process()
	}
	c.all(aptInstall, brokenPackage(c.t))
	c.nodes[0].says("mcpraft status", "holds the restart lock and has not recovered, so the other nodes are waiting: systemctl failed: exit code 1")
	others = slices.DeleteFunc(slices.Clone(c.nodes), func(m *machine) bool { return m.process() != before[m] })
	if len(others) != 2 {
		c.t.Fatalf("%d nodes are what they were", len(others))
	}
	for _, m := range others {
		m.says("systemctl status mcpraft-restart", "holds the restart lock and has not recovered")
	}
	c.t.Log(others[0].must("mcpraft status"))
	return others
}

func TestThreeNodesUpgradedAtTheSameMoment(t *testing.T) {
	deb := released(t, "*.deb")
	c := formCluster(t, previousPackage(t))
	end := c.watch()
	begun := time.Now()
	c.all(aptInstall, deb)
	c.upgraded()
	t.Logf("upgraded after %v", time.Since(begun).Round(time.Second))
	end()

	t.Log("to a version that the cluster is past")
	m := c.nodes[0]
	m.says("mcpraft status", fmt.Sprint("version ", fsm.MaxVersion))
	before := m.process()
	said, err := m.try(aptInstall, outdatedPackage(t))
	if wantWords(t, said, fmt.Sprintf("the cluster is at version %d, and this package supports up to 1", fsm.MaxVersion)); err == nil || m.process() != before {
		t.Errorf("the downgrade was not refused:\n%s", said)
	}
	wantWords(t, m.must("mcpraft version; dpkg-query -W -f '${Status}' mcpraft"), version, "install ok installed")

	t.Log("without a quorum")
	c.nodes[1].must("systemctl stop mcpraft")
	c.nodes[2].must("systemctl stop mcpraft")
	m.must(aptInstall, deb)
	m.says("systemctl status mcpraft-restart", "waiting: the cluster has no leader")
	m.says(status, `Status: "not ready: `)
	c.nodes[1].must("systemctl start mcpraft")
	if m.says("systemctl status mcpraft-restart", "waiting: node-3 is unreachable"); m.process() != before {
		t.Error("the node was restarted while others were away")
	}
	c.nodes[2].must("systemctl start mcpraft")
	if c.upgraded(); m.process() == before {
		t.Error("the node was not restarted when the others were back")
	}
}

// The other nodes run the previous release in the first round, and this release in the second.
func TestAReleaseThatDoesNotStartTakesOneNode(t *testing.T) {
	brokenPackage(t)
	c := formCluster(t, previousPackage(t))
	end := c.watch()
	for range 2 {
		others := c.oneIsNotBack()
		if said := others[0].must("mcpraft status"); !strings.Contains(said, ": turn: ") {
			t.Errorf("the status lacks the alarm:\n%s", said)
		}
		c.all(aptInstall, released(t, "*.deb"))
		c.upgraded()
	}
	end()
}
