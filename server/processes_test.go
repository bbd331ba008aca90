package server

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// greets is a server on its standard input that has nothing to offer.
const greets = `while read -r message; do
	id=$(printf %s "$message" | sed -n 's/.*"id":\([^,}]*\).*/\1/p')
	test -z "$id" || printf '{"jsonrpc":"2.0","id":%s,"result":{"protocolVersion":"2025-11-25","capabilities":{},"serverInfo":{"name":"greets","version":"1"}}}\n' "$id"
done`

func TestOneCallerCannotTakeAllProcessesOfAnUpstream(t *testing.T) {
	t.Parallel()
	const others = "other-token-of-32-characters-for-test"
	c := testConfig(t, t.TempDir())
	c.Auth.Static = append(c.Auth.Static, auth.Static{Name: "other", Secret: others})
	c.Gateway.Commands = func() map[string]process.Command {
		return map[string]process.Command{"greets": {Path: "sh", Args: []string{"-c", greets}}}
	}
	p := start(t, c)
	put := &adminapi.PutUpstreamRequest{Alias: "own", UpstreamSpec: adminapi.UpstreamSpec{
		Transport: "stdio", Command: "greets", SessionMode: "per_session", Pool: adminapi.Pool{Size: 3}, // beside the one that lists what it offers
	}}
	if _, _, err := p.client(t, false).PutUpstream(t.Context(), put); err != nil {
		t.Fatal(err)
	}
	open := func(token string) error {
		_, err := p.mcpClient("own", token, nil).Open(t.Context())
		return err
	}
	for range 2 {
		if err := open(secret); err != nil {
			t.Fatal(err)
		}
	}
	if err := open(secret); fault.Of(err) != fault.Quota {
		t.Errorf("one more than half of them: %v", err)
	}
	if err := open(others); err != nil {
		t.Errorf("the first of another caller: %v", err)
	}
}

// reportsPID is a stdio server that includes its process ID in every result. After a call of the
// tool "hang", it stops responding.
const reportsPID = `while read -r message; do
	case $message in *'"hang"'*) exec sleep 600;; esac
	id=$(printf %s "$message" | sed -n 's/.*"id":\([^,}]*\).*/\1/p')
	test -z "$id" || printf '{"jsonrpc":"2.0","id":%s,"result":{"protocolVersion":"2025-11-25","capabilities":{},"serverInfo":{"name":"pid","version":"1"},"pid":%s}}\n' "$id" $$
done`

func TestStdioServerRestartsOnlyIfItsProcessIsAffected(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{record.ModeShared, record.ModePerSession} {
		t.Run(mode, func(t *testing.T) {
			c := testConfig(t, t.TempDir())
			var version atomic.Int32
			c.Gateway.Commands = func() map[string]process.Command {
				return map[string]process.Command{"pid": {Path: "sh", Args: []string{"-c", reportsPID, fmt.Sprint("v", version.Load())}}}
			}
			p := start(t, c)
			rec := record.Upstream{Alias: "kid", Transport: record.TransportStdio, Command: "pid", SessionMode: mode}
			var revision uint64
			put := func() {
				t.Helper()
				revision = p.propose(t, &fsm.PutUpstream{Upstream: rec, IfRevision: revision})
				await(t, "the listing of the new revision", func() bool {
					view, _, err := p.server.node.Read(t.Context(), raftnode.ReadOptions{Mode: raftnode.Any})
					if err != nil {
						t.Fatal(err)
					}
					defer view.Close()
					listing, _ := view.Slice(0, record.SliceID{Alias: "kid"})
					return listing.Upstream == revision
				})
			}
			put()
			client := p.mcpClient("kid", secret, nil)
			if _, err := client.Open(t.Context()); err != nil {
				t.Fatal(err)
			}
			pid := func() string {
				t.Helper()
				result, err := client.Call(t.Context(), mcp.ToolsCall, []byte(`{"name":"pid"}`))
				if err != nil {
					t.Fatal(err)
				}
				return string(mcp.Field(result, "pid"))
			}
			first := pid()

			rec.Metadata, rec.Pin, rec.Recovery = map[string]string{"team": "a"}, record.PinOff, record.RecoverRestart
			rec.RequestTimeout, rec.FailoverTimeout, rec.Pool = 600_000, 60_000, record.Pool{Timeout: 9000}
			put()
			if now := pid(); now != first {
				t.Errorf("new settings changed the PID from %s to %s", first, now)
			}

			rec.ProtocolVersion = string(mcp.V20251125)
			put()
			second := pid()
			if second == first {
				t.Error("a new protocol version did not restart the process")
			}

			version.Add(1)
			put()
			third := pid()
			if third == second {
				t.Error("a write after a change to the command's definition did not restart the process")
			}

			// Only the health check, which the process did not start with, can end this call.
			rec.HealthCheck = record.HealthCheck{Interval: 100, Timeout: 1000, Threshold: 2}
			put()
			if now := pid(); now != third {
				t.Errorf("a health check changed the PID from %s to %s", third, now)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if _, err := client.Call(ctx, mcp.ToolsCall, []byte(`{"name":"hang"}`)); err == nil || ctx.Err() != nil {
				t.Errorf("the health check did not kill the process: %v", err)
			}
		})
	}
}

// propose applies a command and returns the revision that it wrote.
func (p *instance) propose(t *testing.T, c fsm.Command) uint64 {
	t.Helper()
	receipt, err := p.server.node.Propose(t.Context(), raftnode.Request{Actor: record.Principal{Issuer: "test", Subject: "admin"}, Command: c})
	if err != nil {
		t.Fatal(err)
	}
	return receipt.Outcome.Revision
}

// await polls until done returns true.
func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.After(time.Minute); !done(); {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-deadline:
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}
