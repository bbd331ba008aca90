package e2e

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/trial"
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// These are the commits of the releases from which clusters can be upgraded.
const (
	firstRelease  = "ae578aa"  // cluster version 1
	secondRelease = "8e31d79c" // cluster version 2
	thirdRelease  = "d6aab6e1" // cluster version 3
	fourthRelease = "1514de36" // cluster version 4
	fifthRelease  = "56bdf714" // cluster version 5
	sixthRelease  = "92388e66" // cluster version 6

	latestRelease = sixthRelease
)

// releaseBuilds builds each release at most once for all tests.
var releaseBuilds = map[string]func() (string, error){
	firstRelease:  buildOnce(firstRelease),
	secondRelease: buildOnce(secondRelease),
	thirdRelease:  buildOnce(thirdRelease),
	fourthRelease: buildOnce(fourthRelease),
	fifthRelease:  buildOnce(fifthRelease),
	sixthRelease:  buildOnce(sixthRelease),
}

// TestUpgradeOfARunningClusterLosesNoCall replaces the nodes of each release by
// those of this binary, one after the other, and takes one back before the last has gone,
// while clients call tools through all of them: with the bootstrap token, with an API token of
// the release, and with the JWT of an issuer. A modern client declares elicitation and tasks.
func TestUpgradeOfARunningClusterLosesNoCall(t *testing.T) {
	t.Parallel()
	for commit := range releaseBuilds {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			upgradeUnderLoad(t, buildRelease(t, commit))
		})
	}
}

func upgradeUnderLoad(t *testing.T, old string) {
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
	person, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
		"iss": "https://id.example", "aud": "mcp", "sub": "someone", "exp": time.Now().Add(time.Hour).Unix(),
	}).SignedString([]byte(secret))
	if err != nil {
		t.Fatal(err)
	}
	load, stop := context.WithCancel(t.Context())
	runs := make(map[string]*trial.Trial)
	var over sync.WaitGroup
	defer func() { stop(); over.Wait() }()
	for kind, token := range map[string]string{"bootstrap token": c.Token, "API token": strings.TrimSpace(api), "JWT": person} {
		run := trial.New(trial.Config{URLs: urls, Token: token, Prefix: "trial__", Clients: 4, Upstream: upstream})
		runs[kind] = run
		over.Go(func() { run.Run(load) })
	}
	modern := &modernLoad{c: c, fake: fake, client: &goclient.Raw{UpstreamPath: goclient.UpstreamPath{Path: "/mcp"}, Token: c.Token, Era: goclient.ModernEra, Tasks: true}}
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
	modern.call("fake__ask", goclient.Object{"key": "ask"}, "Ada") // needs the upgrade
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

// TestMixedClusterKeepsTheFeaturesOfTheSecondRelease uses each feature of cluster version 2
// through an old and a new node, under an old and a new leader. It fails if a new node adds a
// field of a later version to an ordinary change, or applies a change differently.
func TestMixedClusterKeepsTheFeaturesOfTheSecondRelease(t *testing.T) {
	t.Parallel()
	old := buildRelease(t, secondRelease)
	c := clustertest.New(t, "e2e", 3)
	c.Nodes[0].Program, c.Nodes[1].Program = old, old
	trustCorp(c)
	c.StartAll()
	c.AwaitClusterVersion(2)
	url := fakes.StartCounted(t).URL + "/mcp"
	c.Must("upstreams", "add", "demo", url)
	fixture.AwaitListed(c, 1)
	c.WriteFile("firewall.yaml", "default: allow\nrules: [{action: deny, protocol: tcp, source: 192.0.2.0/24, port: mcp}]\n")
	commands := []string{
		"upstreams add NAME " + url + " --pin changes",
		"upstreams cache NAME --tool echo --ttl 5m",
		"auth roles put NAME --on server/demo --except demo__echo",
		"token create NAME --role NAME --sessions memory",
		"auth grant viewer corp#NAME --for 8h",
		"auth block corp#NAME",
		"auth unblock corp#NAME",
		"auth mode enforce",
		"limits put NAME --limit 100 --window 1m --per user --on server/demo",
		"virtual put v-NAME --tools demo__a*",
		"tools hide demo__count",
		"firewall put " + filepath.Join(c.Dir, "firewall.yaml"),
		"audit settings --calls",
		"token revoke NAME",
		"audit ls --limit 5",
	}
	for _, leader := range []int{0, 2} {
		c.Lead(leader)
		for _, at := range []int{1, 2} {
			name := fmt.Sprintf("l%d-at%d", leader, at)
			for _, command := range commands {
				c.Must(append(strings.Fields(strings.ReplaceAll(command, "NAME", name)), "--addr", c.Nodes[at].Admin)...)
			}
			session, backend := wishing(t, c, at, c.Token, `"memory"`)
			if backend != "memory" {
				t.Errorf("%s: the session backend is %s", name, backend)
			}
			wantCallAt(session, 0, "ok")
			wantCallAt(session, 2, "ok")
		}
		checkApplyNeedsAnUpgrade(c)
		c.SameDigest(0, 1, 2)
	}
	c.Must("keys", "rotate", "--addr", c.Nodes[2].Admin) // once, because a rotation takes a minute
	c.SameDigest(0, 1, 2)

	for i := range 2 {
		c.AwaitClusterVersion(2)
		c.Nodes[i].Stop()
		c.Nodes[i].Program = ""
		c.Start(i)
		c.Ready(i)
	}
	c.AwaitClusterVersion(fsm.MaxVersion)
	checkExportApplies(c)
	c.SameDigest(0, 1, 2)
	if fsm.MaxVersion > 2 {
		c.Nodes[0].Stop()
		c.Nodes[0].Program = old
		c.Start(0)
		if code := c.Nodes[0].Wait(); code == 0 {
			t.Error("the release exits with 0 in a cluster of a later version")
		}
		c.Nodes[0].Says("this binary supports up to 2")
	}
}

// TestMixedClusterKeepsTheFeaturesOfTheThirdRelease starts approvals, taints and tasks on an old node
// and continues them on a new node, and the reverse, under an old and a new leader.
func TestMixedClusterKeepsTheFeaturesOfTheThirdRelease(t *testing.T) {
	t.Parallel()
	old := buildRelease(t, thirdRelease)
	c := &fixture.GuardedCluster{Cluster: clustertest.New(t, "e2e", 3), Runs: make(map[string]int)}
	c.Nodes[0].Program, c.Nodes[1].Program = old, old
	c.SetUp(fixture.ShortHold)
	c.AwaitClusterVersion(3)
	for _, leader := range []int{0, 2} {
		c.Lead(leader)
		for first, second := range map[int]int{1: 2, 2: 1} {
			t.Run(fmt.Sprintf("l%d-at%d", leader, first), func(t *testing.T) { checkAcrossNodes(c, t, c.Nodes[first], c.Nodes[second]) })
		}
		c.SameDigest(0, 1, 2)
	}
}

func checkAcrossNodes(c *fixture.GuardedCluster, t *testing.T, first, second *clustertest.Node) {
	name := filepath.Base(t.Name())
	c.WriteFile("limit.yaml", "{kind: limit, name: "+name+", spec: {limit: 1000, window: 1m}}")
	c.Must("apply", "-f", "limit.yaml", "--owner", name, "--addr", first.Admin)
	client := &goclient.Raw{UpstreamPath: goclient.UpstreamPath{Path: "/mcp", Prefix: "legacy__"}, Token: c.Must("token", "create", name, "--addr", first.Admin), Era: goclient.LegacyEra, Tasks: true}
	c.SameDigest(0, 1, 2)
	client.Initialize(t, first.MCP)
	send := func(n *clustertest.Node, method string, params goclient.Object, pattern string) string {
		t.Helper()
		r := client.Must(t, n.MCP, method, params)
		match := regexp.MustCompile(pattern).Find(r.Body)
		if match == nil {
			t.Fatalf("%s %v on %s returned %v, want %s", method, params, n.ID, r, pattern)
		}
		return string(match)
	}

	approval := send(first, "tools/call", client.ToolCall("refund", fixture.KeyOf(t)), `\ba-\d+`)
	c.Must("approvals", "allow", approval, "--yes", "--addr", second.Admin)
	c.SameDigest(0, 1, 2)
	send(second, "tools/call", client.ToolCall("refund", fixture.KeyOf(t)), `"done"`)

	browse := client.ToolCall("browse", fixture.KeyOf(t))
	browse["task"] = goclient.Object{}
	task := send(first, "tools/call", browse, `t-[\da-f]{32}`)
	send(second, "tasks/result", goclient.Object{"taskId": task}, `"done"`)
	send(second, "tools/call", client.ToolCall("send", fixture.KeyOf(t)), `"no-send"`)
	c.WantRuns(t, 2)
}

// TestMixedClusterKeepsTheFeaturesOfTheFourthRelease uses features of cluster version 4 through an
// old and a new node, under an old and a new leader. It fails if a new node adds a field of a later
// version to one of these changes, or applies a change differently.
func TestMixedClusterKeepsTheFeaturesOfTheFourthRelease(t *testing.T) {
	t.Parallel()
	old := buildRelease(t, fourthRelease)
	c := clustertest.New(t, "e2e", 3)
	c.Nodes[0].Program, c.Nodes[1].Program = old, old
	trustCorp(c)
	c.StartAll()
	c.AwaitClusterVersion(4)
	url := fakes.StartCounted(t).URL + "/mcp"
	commands := []string{
		"upstreams add NAME " + url + " --balance dns --withhold-incompatible",
		"guardrails put NAME --on tool/NAME/echo --action once",
		"listings put NAME --server NAME --public --description listed",
		"sources put NAME --url https://s.invalid --disabled",
		"auth grant viewer email:corp#NAME@example.org",
		"users offboard corp#NAME --force --yes",
		"users ls",
		"usage",
	}
	for _, leader := range []int{0, 2} {
		c.Lead(leader)
		for first, second := range map[int]int{1: 2, 2: 1} {
			name := fmt.Sprintf("l%d-at%d", leader, first)
			for _, command := range commands {
				c.Must(append(strings.Fields(strings.ReplaceAll(command, "NAME", name)), "--addr", c.Nodes[first].Admin)...)
			}
			c.SameDigest(0, 1, 2)
			client := &goclient.Raw{UpstreamPath: goclient.PathsOf(name)[0], Token: c.Token, Era: goclient.LegacyEra}
			client.Initialize(t, c.Nodes[first].MCP)
			call := client.ToolCall("echo", goclient.Object{"text": name})
			if r := client.Must(t, c.Nodes[first].MCP, "tools/call", call); !r.Result.Has(name) {
				t.Errorf("%s: the call returned %v", name, r)
			}
			if r := client.Must(t, c.Nodes[second].MCP, "tools/call", call); !r.Result.Has(name) || !strings.Contains(r.String(), "io.github.mcpraft/repeat") {
				t.Errorf("%s: the repeated call returned %v, want the stored result", name, r)
			}
		}
		c.SameDigest(0, 1, 2)
	}
}

// TestMixedClusterKeepsTheFeaturesOfTheFifthRelease uses features of cluster version 5 through an
// old and a new node, under an old and a new leader. It fails if a new node adds a field of a later
// version to one of these changes, applies a change differently, or seals request states differently.
func TestMixedClusterKeepsTheFeaturesOfTheFifthRelease(t *testing.T) {
	t.Parallel()
	old := buildRelease(t, fifthRelease)
	c := clustertest.New(t, "e2e", 3)
	c.Nodes[0].Program, c.Nodes[1].Program = old, old
	trustCorp(c)
	c.StartAll()
	c.AwaitClusterVersion(5)
	_, url := fakes.StartServer(t, fakeserver.Modern)
	c.MustAll("upstreams add fake "+url, "audit settings --calls")
	fixture.AwaitListed(c, 1)
	shop := new(storedServices)
	api := httptest.NewServer(shop)
	t.Cleanup(api.Close)
	c.WriteFile("shop.json", clustertest.ReadRepoFile(t, "test/e2e/testdata/56bdf714/etc/shop.json"))
	c.WriteFile("no-blocks.yaml", "blocks: []")
	commands := []string{
		"upstreams add NAME " + api.URL + "/api --openapi shop.json --except exportOrders --set tenant=north --slashes project=encoded",
		"upstreams add own-NAME --transport client",
		"upstreams add off-NAME " + url + " --disabled",
		"auth grant approver group:corp#NAME",
		"token create NAME --role approver",
		"auth block corp#blocked-NAME",
		"users offboard corp#NAME --force --yes",
		"cluster version hold",
		"registry unregister resource mcpraft://version-hold",
	}
	client := &goclient.Raw{UpstreamPath: goclient.UpstreamPath{Path: "/mcp"}, Token: c.Token, Era: goclient.ModernEra}
	for _, leader := range []int{0, 2} {
		c.Lead(leader)
		for _, nodes := range [][2]*clustertest.Node{{c.Nodes[1], c.Nodes[2]}, {c.Nodes[2], c.Nodes[1]}} {
			first, second := nodes[0], nodes[1]
			name := fmt.Sprintf("l%d-at-%s", leader, first.ID)
			for _, command := range commands {
				c.Must(append(strings.Fields(strings.ReplaceAll(command, "NAME", name)), "--addr", first.Admin)...)
			}
			c.Must("auth", "apply", "no-blocks.yaml", "--addr", second.Admin)
			c.Says(0, "users show corp#"+name+" --addr "+second.Admin, "offboarded")

			clustertest.Eventually(t, second.ID+" lists the REST tools", func() bool {
				return strings.Contains(client.Must(t, second.MCP, "tools/list", goclient.Object{}).String(), name+"__addOrder")
			})
			r := client.Must(t, second.MCP, "tools/call", client.ToolCall(name+"__addOrder", goclient.Object{"body": goclient.Object{"item": "tea"}}))
			if calls := shop.takeCalls(); len(calls) != 1 || !strings.Contains(calls[0], `"tenant":"north"`) {
				t.Errorf("%s: the REST call returned %v and sent %q, want the constant", name, r, calls)
			}

			ask := client.ToolCall("fake__ask", goclient.Object{"key": name})
			if r = client.Must(t, first.MCP, "tools/call", ask); !strings.Contains(r.String(), "mcpraft-state-1.") {
				t.Fatalf("%s: the call returned %v, want a sealed request state", name, r)
			}
			if r = client.Complete(t, second.MCP, ask, r.Result); !r.Result.Has("Ada") {
				t.Errorf("%s: the retry on %s returned %v", name, second.ID, r)
			}

			client.Must(t, first.MCP, "tools/call", client.ToolCall("off-"+name+"__echo", goclient.Object{}))
			clustertest.Eventually(t, second.ID+" lists the subcause of the call", func() bool {
				type details struct{ Subcause string }
				type call struct {
					Tool    string `json:"resource_id"`
					Details details
				}
				var calls struct{ Items []call }
				c.RunJSON(&calls, "calls", "ls", "--addr", second.Admin)
				return slices.Contains(calls.Items, call{"off-" + name + "/echo", details{"disabled"}})
			})
			c.SameDigest(0, 1, 2)
		}
	}
}

// TestMixedClusterKeepsTheFeaturesOfTheSixthRelease uses features of cluster version 6 through an
// old and a new node, under an old and a new leader. It fails if a new node adds a field of a later
// version to one of these changes, or applies a change differently.
func TestMixedClusterKeepsTheFeaturesOfTheSixthRelease(t *testing.T) {
	t.Parallel()
	old := buildRelease(t, sixthRelease)
	c := clustertest.New(t, "e2e", 3)
	c.Nodes[0].Program, c.Nodes[1].Program = old, old
	secret, scimToken := trustCorp(c), rand.Text()+rand.Text()
	c.WriteFile("scim.secret", scimToken)
	c.Settings = append(c.Settings, "auth.issuers.corp.scim.token_file="+filepath.Join(c.Dir, "scim.secret"))
	c.StartAll()
	c.AwaitClusterVersion(6)
	server := httptest.NewServer(http.HandlerFunc(serveMirror))
	t.Cleanup(server.Close)
	for _, leader := range []int{0, 2} {
		c.Lead(leader)
		for _, nodes := range [][2]*clustertest.Node{{c.Nodes[1], c.Nodes[2]}, {c.Nodes[2], c.Nodes[1]}} {
			first, second := nodes[0], nodes[1]
			name := fmt.Sprintf("l%d-at-%s", leader, first.ID)
			scim := func(n *clustertest.Node, method, path, body string) (id string) {
				t.Helper()
				status, response := sendHTTP(t, method, "http://"+n.MCP+"/scim/corp/v2"+path, scimToken, body)
				var resource struct{ ID string }
				if status >= 300 || response != "" && json.Unmarshal([]byte(response), &resource) != nil {
					t.Fatalf("%s: %s %s on %s returned HTTP %d %s", name, method, path, n.ID, status, response)
				}
				c.SameDigest(0, 1, 2)
				return resource.ID
			}
			c.Must("credentials", "add", name, "--header", "X-Key", "--value-file", "scim.secret", "--addr", first.Admin)
			c.Must("upstreams", "add", name, server.URL, "--credential", name, "--header", "X-Tenant: north", "--event-webhooks", "--addr", first.Admin)
			user := scim(first, "POST", "/Users", fmt.Sprintf(`{"userName":%q,"externalId":%[1]q}`, name))
			group := scim(second, "POST", "/Groups", fmt.Sprintf(`{"displayName":%q,"externalId":%[1]q,"members":[{"value":%q}]}`, name, user))

			path := goclient.UpstreamPath{Path: "/servers/" + name + "/mcp/stateless"}
			client := &goclient.Raw{UpstreamPath: path, Token: corpToken(t, secret, name, "mcp", time.Hour), Era: goclient.ModernEra}
			call := client.ToolCall("headers", goclient.Object{})
			clustertest.Eventually(t, second.ID+" sends the credential and the fixed header", func() bool {
				return strings.Contains(client.Must(t, second.MCP, "tools/call", call).String(), "received X-Key X-Tenant")
			})

			scim(first, "PATCH", "/Users/"+user, `{"Operations":[{"op":"replace","path":"active","value":false}]}`)
			clustertest.Eventually(t, second.ID+" denies the deactivated user", func() bool {
				return strings.Contains(client.Must(t, second.MCP, "tools/call", call).String(), "has deactivated this user")
			})
			scim(first, "DELETE", "/Groups/"+group, "")
			scim(second, "DELETE", "/Users/"+user, "")
		}
	}
}

func TestWaitingLimitNeedsEveryNodeUpgraded(t *testing.T) {
	t.Parallel()
	const put = "limits put paced --limit 1 --window 1s --burst 1 --wait 20s --addr "
	c := clustertest.New(t, "e2e", 3)
	old := c.Nodes[0]
	old.Program = buildRelease(t, sixthRelease)
	c.StartAll()
	c.AwaitClusterVersion(6)
	c.Says(6, put+c.Nodes[1].Admin, "requires cluster version 7", old.ID)
	c.Says(2, put+old.Admin, "wait")
	c.Says(3, "limits show paced")

	old.Program = ""
	c.StopAndStart(0)
	c.AwaitClusterVersion(fsm.MaxVersion)
	c.Says(0, put+old.Admin)
	c.Says(0, "limits show paced", "wait 20s")
}

// TestWhatTheReleaseCannotReadWaitsForItsNodes has a node of this binary beside two of the
// first release. What only the newer one knows is refused, with the names of the two, until
// they are upgraded; everything else is taken all the time.
func TestWhatTheReleaseCannotReadWaitsForItsNodes(t *testing.T) {
	t.Parallel()
	old := buildRelease(t, firstRelease)
	c := clustertest.New(t, "e2e", 3)
	for i, program := range []string{old, old, ""} {
		c.Nodes[i].Program = program
		c.Start(i)
	}
	hide := func(i int) error {
		_, _, err := c.Client(i).HideTools(t.Context(), &adminapi.HideToolsRequest{
			HideToolsSpec: adminapi.HideToolsSpec{Tools: []string{"tool/crm/delete_*"}},
		})
		return err
	}
	for i := range c.Nodes {
		c.Ready(i)
	}
	tellsOfTheRelease(c)
	c.Must("upstreams", "add", "demo", fakes.StartCounted(t).URL+"/mcp")
	fixture.AwaitListed(c, 1)
	early, backend := wishing(t, c, 2, c.Token, `"memory"`)
	if backend != "replicated" {
		t.Errorf("a session that older nodes must serve: %s", backend)
	}
	wantCallAt(early, 0, "ok")
	for _, args := range [][]string{{"sessions", "settings", "set", "--backend", "memory"}, {"token", "create", "brief", "--sessions", "node"}} {
		_, talk, code := clustertest.RunCLI(t, c.Dir, append(args, "--addr", c.Nodes[2].Admin, "--token", c.Token, "--timeout", "2s")...)
		if code == 0 || !strings.Contains(talk, "requires cluster version 2") || !strings.Contains(talk, "upgrade n1, n2") {
			t.Errorf("%v beside older nodes: %d\n%s", args, code, talk)
		}
	}
	c.Must("sessions", "settings", "set", "--ttl", "1h")
	for i, names := range []string{"n1, n2", "n2"} {
		err := hide(2)
		if f := fault.As(err); fault.Of(err) != fault.Unavailable || !strings.Contains(f.Message, "HideTools requires cluster version 2") || !strings.Contains(f.Hint, "upgrade "+names+";") {
			t.Errorf("with %s of the release before: %v", names, err)
		}
		c.Register("old-"+names, "here")
		c.SameDigest(0, 1, 2)
		c.Nodes[i].Stop()
		c.Nodes[i].Program = ""
		c.Start(i)
		c.Ready(i)
	}
	clustertest.Eventually(t, "hiding a tool", func() bool { return hide(0) == nil })
	c.SameDigest(0, 1, 2)
	wantCallAt(early, 1, "ok")
	if _, backend := wishing(t, c, 0, c.Token, `"memory"`); backend != "memory" {
		t.Errorf("a session after the upgrade: %s", backend)
	}
	c.Nodes[1].Stop() // there is no way back
	c.Nodes[1].Program = old
	c.Start(1)
	if err := hide(0); err != nil { // it may have met another one before: changes have rows since the version was raised
		t.Error(err)
	}
	if code := c.Nodes[1].Wait(); code == 0 {
		t.Error("a binary that cannot apply a command ends as if all were well")
	}
	c.Nodes[1].Says("is unknown to this binary")
}

// tellsOfTheRelease has people look at a cluster whose third node is the only one of this binary: there are no
// numbers of the others, but a sentence, and the status has them as they are heard of.
func tellsOfTheRelease(c *clustertest.Cluster) {
	c.T.Helper()
	var problems []string
	clustertest.Eventually(c.T, "the newer node has numbers", func() bool {
		told, _, err := c.Client(2).Numbers(c.T.Context(), &adminapi.NumbersRequest{})
		problems = nil
		for _, n := range told.Nodes {
			problems = append(problems, n.Problem)
		}
		return err == nil && len(told.Nodes) == 3 && len(told.Nodes[2].Samples) > 0
	})
	if want := []string{"n1 runs an older release that does not report statistics", "n2 runs an older release that does not report statistics", ""}; !slices.Equal(problems, want) {
		c.T.Errorf("numbers: %q, want %q", problems, want)
	}
	for _, command := range []string{"top --once", "limits show x", "audit ls"} {
		if _, talk, code := c.Run(strings.Fields(command)...); code == 0 || !strings.Contains(talk, "runs an older release") || !strings.Contains(talk, "upgrade that node") {
			c.T.Errorf("%s at a node of the release: %d\n%s", command, code, talk)
		}
	}
	if _, _, err := c.Client(0).Limit(c.T.Context(), &adminapi.LimitRequest{Name: "x"}); !strings.Contains(fmt.Sprint(err), "runs an older release") {
		c.T.Errorf("the Go client at a node of the release: %v", err)
	}
	if top := c.Must("top", "--once", "--addr", c.Nodes[2].Admin); !strings.Contains(top, "n1 runs an older release that does not report statistics") {
		c.T.Errorf("top at the newer node:\n%s", top)
	}
	if _, talk, code := c.Run("logs", "n1", "--addr", c.Nodes[2].Admin); code == 0 || !strings.Contains(talk, "release") {
		c.T.Errorf("the log of a node of the release: %d\n%s", code, talk)
	}
	if nodes, missing := debugBundle(c); len(nodes) != 3 || strings.Contains(missing, "nodes/n3") {
		c.T.Errorf("the bundle has %v; missing:\n%s", nodes, missing)
	}
	clustertest.Eventually(c.T, "the status has all members as ready", func() bool {
		status, _, err := c.Client(2).ClusterStatus(c.T.Context(), &adminapi.ClusterStatusRequest{})
		return err == nil && !slices.ContainsFunc(status.Members, func(m adminapi.MemberStatus) bool { return m.State != adminapi.MemberReady || m.Lag == nil })
	})
}
