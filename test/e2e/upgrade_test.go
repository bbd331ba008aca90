package e2e

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/trial"
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestUpgradeOfARunningClusterLosesNoCall replaces the nodes of the previous release one at a time, and
// downgrades one node before the last is upgraded. Meanwhile, clients call tools through all nodes: with the
// bootstrap token, with an API token of the release, and with the JWT of an issuer. A modern client
// declares elicitation and tasks.
func TestUpgradeOfARunningClusterLosesNoCall(t *testing.T) {
	t.Parallel()
	old := buildPreviousRelease(t)
	c := clustertest.New(t, "e2e", 3)
	c.Settings = []string{"shutdown.drain=12s"}
	secret := trustCorp(c)
	for i, n := range c.Nodes {
		n.Program = old
		c.Start(i)
	}
	upstream := demo.New()
	t.Cleanup(upstream.Close)
	server := httptest.NewServer(upstream)
	t.Cleanup(func() { server.CloseClientConnections(); server.Close() })
	c.Ready(0)
	c.AwaitClusterVersion(fsm.MinVersion) // the version of the previous release
	if out, talk, code := c.Run("upstreams", "add", "trial", server.URL); code != 0 {
		t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
	}
	fake, url := fakes.StartServer(t, fakeserver.Legacy)
	c.Must("upstreams", "add", "fake", url)
	fixture.AwaitListed(c, 2)
	var urls []string
	for _, addr := range c.MCPAddrs() {
		urls = append(urls, "http://"+addr+"/mcp")
	}
	api, talk, code := c.Run("token", "create", "robot")
	if code != 0 {
		t.Fatalf("token create: %d\n%s", code, talk)
	}
	person := corpToken(t, secret, "someone", "mcp", time.Hour)
	load, stop := context.WithCancel(t.Context())
	runs := make(map[string]*trial.Trial)
	var over sync.WaitGroup
	defer func() { stop(); over.Wait() }()
	for kind, token := range map[string]string{"bootstrap token": c.Token, "API token": strings.TrimSpace(api), "JWT": person} {
		run := trial.New(trial.Config{URLs: urls, Token: token, Prefix: "trial__", Clients: 4, Upstream: upstream})
		runs[kind] = run
		over.Go(func() { run.Run(load) })
	}
	modern := &modernLoad{c: c, fake: fake, client: &goclient.Raw{Path: "/mcp", Token: c.Token, Era: goclient.ModernEra, Tasks: true}}
	over.Go(func() { modern.run(load) })
	awaitCalls := func(what string, n int, count func() int) { // the timeout applies to each call, so the rate does not matter
		for last, target := count(), count()+n; last < target; last = count() {
			clustertest.Eventually(t, what, func() bool { return count() > last })
		}
	}
	answered := func() { // by whichever nodes there are now
		awaitCalls("calls of the modern client", 10, func() int { return int(modern.calls.Load()) })
		for kind, run := range runs {
			awaitCalls("calls with the "+kind, 151, func() int { return int(run.Report().Sum().OK) })
		}
	}
	for step, next := range []struct {
		node    int
		program string
	}{{0, ""}, {1, ""}, {1, old}, {1, ""}, {2, ""}} {
		i := next.node
		n := c.Nodes[i]
		answered()
		n.Stop()
		answered()
		n.Program = next.program
		c.Start(i)
		c.Ready(i)
		c.Member(n.ID, "a voter again", func(m adminapi.Member) bool { return m.Voter && m.Reachable && m.Serving })
		c.Register(fmt.Sprint("after-", step), "here")
	}
	c.AwaitClusterVersion(fsm.MaxVersion)
	answered()
	stop()
	over.Wait()
	modern.call("fake__ask", goclient.Object{"key": "ask"}, "Ada")
	t.Logf("modern client: %d calls", modern.calls.Load())
	for kind, run := range runs {
		report := run.Report()
		t.Logf("%s: %+v", kind, report)
		if sum := report.Sum(); !report.Clean() || sum.Failed > 0 || report.Sessions > 4 {
			clustertest.Violation(t, "%s: of %d calls %d were lost, %d done twice, %d failed (%v); %d sessions for 4 clients", kind, sum.Calls, sum.Lost, sum.Twice, sum.Failed, report.Reasons, report.Sessions)
		}
	}
	c.SameDigest(0, 1, 2)
}

// trustCorp configures the JWT issuer corp on every node and returns its secret.
func trustCorp(c *clustertest.Cluster) (secret string) {
	secret = rand.Text() + rand.Text()
	c.WriteFile("issuer", secret)
	c.Settings = append(c.Settings, "auth.issuers.corp.issuer=https://id.example", "auth.issuers.corp.audience=mcp",
		"auth.issuers.corp.secret_file="+filepath.Join(c.Dir, "issuer"))
	return secret
}

// corpToken returns a JWT of the issuer that trustCorp has configured.
func corpToken(t *testing.T, secret, user, audience string, lifetime time.Duration) string {
	t.Helper()
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
		"iss": "https://id.example", "aud": audience, "sub": user, "exp": time.Now().Add(lifetime).Unix(),
	}).SignedString([]byte(secret))
	if err != nil {
		t.Fatal(err)
	}
	return token
}
