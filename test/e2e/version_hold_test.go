package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestHeldUpgradeCanBeUndone holds the version on nodes of the fourth release, upgrades them, offboards a user,
// downgrades them, and then upgrades them and raises the version. It needs a release whose cluster version
// is below fsm.MaxVersion.
func TestHeldUpgradeCanBeUndone(t *testing.T) {
	t.Parallel()
	old := buildRelease(t, fourthRelease)
	c := clustertest.New(t, "e2e", 3)
	c.EnableArchive()
	c.Settings = append(c.Settings, "encryption.mode=encrypt")
	secret := trustCorp(c)
	for _, n := range c.Nodes {
		n.Program = old
	}
	c.StartAll()
	c.AwaitClusterVersion(4)
	install := func(program string, nodes ...int) {
		for _, i := range nodes {
			c.Nodes[i].Stop()
			c.Nodes[i].Program = program
			c.Start(i)
			c.Ready(i)
		}
	}
	alice, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
		"iss": "https://id.example", "aud": "mcp", "sub": "alice", "exp": time.Now().Add(time.Hour).Unix(),
	}).SignedString([]byte(secret))
	if err != nil {
		t.Fatal(err)
	}
	c.MustAll("upstreams add demo "+fakes.StartCounted(t).URL+"/mcp", "audit settings --calls", "guardrails put once --on tool/demo/echo --action once")
	fixture.AwaitListed(c, 1)
	c.Says(0, "cluster version hold", "held at 4")
	c.Says(0, "status", "held at 4", "waiting for cluster version 5")

	install("", 0, 1)
	c.Says(fault.Conflict.Exit(), "cluster version raise --yes", "support only version 4: n3")
	install("", 2)
	client := &goclient.Raw{UpstreamPath: goclient.PathsOf("demo")[0], Token: c.Token, Era: goclient.LegacyEra}
	client.Initialize(t, c.Nodes[0].MCP)
	call := client.ToolCall("echo", goclient.Object{"text": "once"})
	client.Must(t, c.Nodes[0].MCP, "tools/call", call)
	c.Must("auth", "whoami", "--token", alice)
	c.MustAll("users offboard corp#alice --force --yes", "token create robot")
	c.AwaitBackup()
	c.Says(0, "backup run")
	status, _, err := c.Client().ClusterStatus(t.Context(), &adminapi.ClusterStatusRequest{})
	if err != nil || status.Version != 4 || status.VersionHold == nil || len(status.VersionHold.Waiting) == 0 {
		t.Fatalf("the status during the hold is %+v, %v", status, err)
	}
	c.Says(fault.Unsupported.Exit(), "upstreams add own --transport client", "held at 4", "mcpraft cluster version raise")
	c.WriteFile("rest.yaml", `{kind: upstream, name: shop, spec: {transport: rest, url: "https://shop.example", operations: [{name: a, request: GET /a, response_headers: [X-Id]}]}}`)
	c.Says(fault.Unsupported.Exit(), "apply -f rest.yaml --owner shop", "held at 4")

	wantRetained := func() {
		t.Helper()
		c.SameDigest(0, 1, 2)
		if r := client.Must(t, c.Nodes[1].MCP, "tools/call", call); !strings.Contains(r.String(), "io.github.mcpraft/repeat") {
			t.Errorf("the repeated call returned %v, want the stored result", r)
		}
		if out, talk, code := c.Run("auth", "whoami", "--token", alice); code == 0 {
			t.Errorf("the offboarded user is accepted: %s%s", out, talk)
		}
		c.Says(0, "audit ls --action users.offboard", "alice")
		c.Must("audit", "verify")
	}
	install(old, 0, 1, 2)
	wantRetained()
	c.MustAll("pitr verify", "token roles robot --role viewer")
	c.Says(0, "backup verify --level drill")

	install("", 0, 1, 2)
	c.Says(0, "cluster version raise --yes", fmt.Sprint("raised the cluster version from 4 to ", fsm.MaxVersion))
	c.AwaitClusterVersion(fsm.MaxVersion)
	wantRetained()
	c.Says(0, "users show corp#alice", "offboarded")
}
