package e2e

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// TestHeldUpgradeCanBeUndone holds the version on nodes of the previous release, upgrades them, offboards a user,
// downgrades them, and upgrades them again. If this binary has a higher cluster version, the test then raises the
// version, and checks that the release no longer starts.
func TestHeldUpgradeCanBeUndone(t *testing.T) {
	t.Parallel()
	canRise := fsm.MaxVersion > fsm.MinVersion
	old := buildPreviousRelease(t)
	c := clustertest.New(t, "e2e", 3)
	c.EnableArchive()
	c.Settings = append(c.Settings, "encryption.mode=encrypt")
	secret := trustCorp(c)
	for _, n := range c.Nodes {
		n.Program = old
	}
	c.StartAll()
	c.AwaitClusterVersion(fsm.MinVersion)
	install := func(program string, nodes ...int) {
		for _, i := range nodes {
			c.Nodes[i].Stop()
			c.Nodes[i].Program = program
			c.Start(i)
			c.Ready(i)
		}
	}
	alice := corpToken(t, secret, "alice", "mcp", time.Hour)
	for _, line := range []string{"upstreams add demo " + fakes.StartCounted(t).URL + "/mcp", "audit settings --calls", "guardrails put once --on tool/demo/echo --action once"} {
		procs.RunProgram(c, nil, old, append(strings.Fields(line), "--addr", c.Nodes[0].Admin, "--token", c.Token)...)
	}
	fixture.AwaitListed(c, 1)
	held := fmt.Sprint("held at ", fsm.MinVersion)
	c.Says(0, "cluster version hold", held)
	c.Says(0, "status", held)

	install("", 0, 1)
	if canRise {
		c.Says(fault.Conflict.Exit(), "cluster version raise --yes", fmt.Sprintf("support only version %d: n3", fsm.MinVersion))
	}
	install("", 2)
	client := &goclient.Raw{UpstreamPath: goclient.PathsOf("demo")[0], Token: c.Token, Era: goclient.LegacyEra}
	client.Initialize(t, c.Nodes[0].MCP)
	call := client.ToolCall("echo", goclient.Object{"text": "once"})
	client.Must(t, c.Nodes[0].MCP, "tools/call", call)
	c.Must("auth", "whoami", "--token", alice)
	c.MustAll("users offboard corp#alice --force --yes", "token create robot")
	var writers sync.WaitGroup
	for i := range 6 { // below version 9, their plans compete for one revision
		admin := c.Client(i % 3)
		writers.Go(func() {
			r := &adminapi.PutUpstreamRequest{Alias: fmt.Sprint("crm", i), Transport: "http", URL: "https://crm.example/mcp", Disabled: true}
			r.Secrets = &adminapi.UpstreamSecrets{Headers: []adminapi.Header{{Name: "X-Api-Key", Value: "k"}}}
			if _, _, err := admin.PutUpstream(t.Context(), r); err != nil {
				t.Errorf("cannot add %s with its key during the hold: %v", r.Alias, err)
			}
		})
	}
	writers.Wait()
	c.AwaitBackup()
	c.Says(0, "backup run")
	status, _, err := c.Client().ClusterStatus(t.Context(), &adminapi.ClusterStatusRequest{})
	if err != nil || status.Version != fsm.MinVersion || status.VersionHold == nil {
		t.Fatalf("the status during the hold is %+v, %v", status, err)
	}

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
		c.Says(0, "credentials show header-crm5", "X-Api-Key")
		c.Must("audit", "verify")
	}
	install(old, 0, 1, 2)
	wantRetained()
	c.MustAll("pitr verify", "token roles robot --role viewer")
	c.Says(0, "backup verify --level drill")

	install("", 0, 1, 2)
	if canRise {
		c.Says(0, "cluster version raise --yes", fmt.Sprintf("raised the cluster version from %d to %d", fsm.MinVersion, fsm.MaxVersion))
	}
	c.AwaitClusterVersion(fsm.MaxVersion)
	wantRetained()
	c.Says(0, "users show corp#alice", "offboarded")
	if !canRise {
		return
	}
	n := c.Nodes[0]
	n.Stop()
	n.Program = old
	c.Start(0)
	if n.Wait() == 0 {
		t.Error("the release exits with 0 in a cluster of a later version")
	}
	n.Says(fmt.Sprint("this binary supports up to ", fsm.MinVersion))
}
