package server

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

func TestApprovalOfAQueuedCallEndsWithTheUpstreamsRevision(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, time.Millisecond)
	setPool := func(size uint32) {
		u, info, err := n.admin.Upstream(t.Context(), &adminapi.UpstreamRequest{Alias: "crm"})
		n.must(u, info, err)
		u.Pool = adminapi.Pool{Size: size, Timeout: adminapi.DurationOf(time.Minute)}
		n.must(n.admin.PutUpstream(t.Context(), &adminapi.PutUpstreamRequest{IfMatch: u.Revision, Alias: "crm", UpstreamSpec: u.UpstreamSpec}))
	}
	setPool(1)
	n.guardrail("refunds", `{"on":["crm__refund"],"action":"approve"}`)
	ann := n.open(modernOverHTTP, n.token("ann"), nil)
	expectText(t, ann.call("refund", `{"n":1}`), "a-1 is pending")
	n.decide("a-1", "allow")

	other := n.mcpClient("crm", secret, nil)
	if _, err := other.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer inBackground(func() string {
		_, _ = other.Call(ctx, mcp.ToolsCall, []byte(`{"name":"send","arguments":{"do":"hang"}}`))
		return ""
	})()
	defer cancel()
	n.eventually("the pool is full", func() bool { return len(n.upstream.containing(`"hang"`)) == 1 })

	response := inBackground(func() string { return ann.call("refund", `{"n":1}`) })
	notWaiting := time.Now()
	n.eventually("the call has waited long enough to be checked again", func() bool {
		if a, _, _ := n.admin.Approval(t.Context(), &adminapi.ApprovalRequest{ID: "a-1"}); a.State != "used" || n.server.upstreams.Stats()[0].Waiting == 0 {
			notWaiting = time.Now()
		}
		return time.Since(notWaiting) > 300*time.Millisecond
	})
	setPool(2)
	expectText(t, response(), "Not executed")
	n.expectCalls(`{"n":1}`, 0)
}

func TestStatusReportsAnUpstreamThatNoNodeCanRun(t *testing.T) {
	t.Parallel()
	c := testConfig(t, t.TempDir())
	var removed atomic.Bool
	c.Gateway.Commands = func() map[string]process.Command {
		if removed.Load() {
			return nil
		}
		return map[string]process.Command{"greets": {Path: "sh", Args: []string{"-c", greets}}}
	}
	admin := start(t, c).client(t, false)
	put := &adminapi.PutUpstreamRequest{Alias: "kid", Transport: "stdio", Command: "greets", SessionMode: "shared"}
	if _, _, err := admin.PutUpstream(t.Context(), put); err != nil {
		t.Fatal(err)
	}
	await(t, "the listing", func() bool {
		u, _, _ := admin.Upstream(t.Context(), &adminapi.UpstreamRequest{Alias: "kid"})
		return u.State == adminapi.UpstreamListed
	})
	removed.Store(true)
	await(t, "the problem", func() bool {
		status, _, _ := admin.ClusterStatus(t.Context(), new(adminapi.ClusterStatusRequest))
		return strings.Contains(strings.Join(status.Problems, "\n"), `no node has the command "greets"; add it to upstreams.commands`)
	})
}
