package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// clusterCommand is mcpraft as a program that the test starts, beside a home directory of its
// own, with the cluster in its environment.
func clusterCommand(c *clustertest.Cluster, args ...string) *exec.Cmd {
	c.T.Helper()
	var addrs []string
	for _, n := range c.Nodes {
		addrs = append(addrs, n.Admin)
	}
	dir := c.T.TempDir()
	cmd := exec.CommandContext(c.T.Context(), procs.Binary, args...)
	cmd.Dir = dir
	cmd.Env = append(clustertest.Environment(dir), "MCPRAFT_ADDR="+strings.Join(addrs, ","), "MCPRAFT_TOKEN="+c.Token)
	cmd.SysProcAttr = procs.DieWithParent()
	return cmd
}

// startEditor connects the go-sdk's client to mcpraft stdio, as an editor does that
// starts its servers as commands, in one revision of the protocol.
func startEditor(t *testing.T, c *clustertest.Cluster, revision string) (*mcp.ClientSession, chan string) {
	t.Helper()
	updated := make(chan string, 64)
	client := mcp.NewClient(&mcp.Implementation{Name: "editor", Version: "1"}, &mcp.ClientOptions{
		ResourceUpdatedHandler: func(_ context.Context, r *mcp.ResourceUpdatedNotificationRequest) {
			select {
			case updated <- r.Params.URI:
			default:
			}
		},
	})
	cmd := clusterCommand(c, "stdio")
	cmd.Stderr = t.Output()
	session, err := client.Connect(t.Context(), &mcp.CommandTransport{Command: cmd}, &mcp.ClientSessionOptions{ProtocolVersion: revision})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = session.Close() })
	return session, updated
}

// TestAnEditorsServerGoesOnWhileItsNodesAreKilled kills every node in turn, and then
// ends the session behind the editor's back: its stdio server stays, every call is
// answered, and what it is subscribed to it still hears of.
func TestAnEditorsServerGoesOnWhileItsNodesAreKilled(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, 3)
	if out, talk, code := c.Run("upstreams", "add", "left", fakes.StartTwin(t, "left")); code != 0 {
		t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
	}
	fixture.AwaitListed(c, 1)
	legacy := startWorkingEditor(t, c, "2025-11-25")
	modern := startWorkingEditor(t, c, "2026-07-28")
	works := func(when string) {
		t.Helper()
		legacy("2025-11-25, " + when)
		modern("2026-07-28, " + when)
	}
	works("before")
	for i := range c.Nodes {
		c.Nodes[i].KillNow()
		works(c.Nodes[i].ID + " is dead")
		c.Start(i)
		c.Ready(i)
	}
	var sessions adminapi.Page[adminapi.Session]
	c.RunJSON(&sessions, "sessions", "ls")
	ended := 0
	for _, s := range sessions.Items {
		if strings.Contains(string(s.ClientInfo), `"editor"`) {
			c.Run("sessions", "kill", s.ID)
			knowEnd(c, s.ID)
			ended++
		}
	}
	if ended != 2 { // its server is of the legacy era: the editor that would rather have none has one, too
		t.Fatalf("%d sessions of the editor were ended: %+v", ended, sessions.Items)
	}
	works("its session was ended")
}

// knowEnd waits until every node knows that a session has ended: a call that is on its
// way at that moment fails.
func knowEnd(c *clustertest.Cluster, id string) {
	c.T.Helper()
	for i := range c.Nodes {
		clustertest.Eventually(c.T, c.Nodes[i].ID+" knows that the session has ended", func() bool {
			q := &adminapi.SessionRequest{ID: id}
			q.Consistency = adminapi.Any
			s, _, err := c.Client(i).Session(c.T.Context(), q)
			return err == nil && s.Ended != 0
		})
	}
}

// startWorkingEditor is an editor that is subscribed to a resource, and what proves
// that it works: a call is answered, and an update heard of.
func startWorkingEditor(t *testing.T, c *clustertest.Cluster, revision string) (works func(when string)) {
	t.Helper()
	editor, updated := startEditor(t, c, revision)
	const uri = "gw://left/" + fakes.NoteURI
	if err := editor.Subscribe(t.Context(), &mcp.SubscribeParams{URI: uri}); err != nil {
		t.Fatal(err)
	}
	return func(when string) {
		t.Helper()
		result, err := editor.CallTool(t.Context(), &mcp.CallToolParams{Name: "left__who", Arguments: map[string]any{}})
		if err != nil || result.IsError {
			t.Errorf("%s: a call: %+v, %v", when, result, err)
		}
		for len(updated) > 0 { // what it was told because it may have missed it
			<-updated
		}
		clustertest.Eventually(t, when+": an update is heard of", func() bool {
			if _, err := goclient.UnwrappedResult(editor.CallTool(t.Context(), &mcp.CallToolParams{Name: "left__touch", Arguments: map[string]any{}})); err != nil {
				t.Errorf("%s: touching: %v", when, err)
			}
			select {
			case got := <-updated:
				return got == uri
			case <-time.After(500 * time.Millisecond):
				return false
			}
		})
	}
}

// TestAWatchGoesOnWhileItsNodesAreKilled watches a resource across the death of every
// node.
func TestAWatchGoesOnWhileItsNodesAreKilled(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, 3)
	if out, talk, code := c.Run("upstreams", "add", "left", fakes.StartTwin(t, "left")); code != 0 {
		t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
	}
	fixture.AwaitListed(c, 1)
	cmd := clusterCommand(c, "resources", "watch", "gw://left/"+fakes.NoteURI, "-o", "json")
	cmd.Stderr = t.Output()
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	changes := make(chan string, 64)
	go func() { // ends with the output
		defer close(changes)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			var change struct{ Event, URI string }
			if err := json.Unmarshal(lines.Bytes(), &change); err != nil {
				t.Errorf("%v\n%s", err, lines.Text())
			}
			changes <- change.Event + " " + change.URI
		}
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		for range changes { // until it has ended
		}
		_ = cmd.Wait()
	})
	hears := func(when string) {
		t.Helper()
		for len(changes) > 0 {
			<-changes
		}
		clustertest.Eventually(t, when+": a change is printed", func() bool {
			c.Run("tools", "call", "left__touch")
			select {
			case got := <-changes:
				return got == "update gw://left/"+fakes.NoteURI
			case <-time.After(500 * time.Millisecond):
				return false
			}
		})
	}
	hears("before")
	for i := range c.Nodes {
		c.Nodes[i].Kill()
		hears(c.Nodes[i].ID + " is dead")
		c.Start(i)
		c.Ready(i)
	}
}
