package guardrail

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

// startTaintNode starts a node whose results taint the caller, and which blocks tainted callers.
func startTaintNode(t *testing.T, c *cluster.Cluster, name string) *Set {
	s := setOf(t, `{"taint":"web"}`, `{"when":"'web' in caller.taints","in":"arguments","action":"block"}`)
	c.Start(name, func(n *cluster.Node) { s.g.replica, s.g.c.Actor = n, ann.Principal })
	return s
}

func TestResultIsWithheldIfItsTaintCannotCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster.New(t, t.Context())
		c.Announce()
		s, n := startTaintNode(t, c, "n1"), c.Node("n1")
		isolate := func() { c.Change(func() { n.Isolated = true }) }
		c.Change(func() { n.OnRead = isolate }) // the read of existing taints succeeds
		_, err := s.Inspect(refund()).Response(t.Context(), mcp.ToolsCall, result(`{"content":[]}`))
		if b, ok := errors.AsType[*Blocked](err); !ok || b.Reason != "cannot record the taint" {
			t.Errorf("got %v, want a failure to record the taint", err)
		}
	})
}

func TestLaggingNodeMissesNoTaint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster.New(t, t.Context())
		c.Announce()
		current, lagging, n := startTaintNode(t, c, "n1"), startTaintNode(t, c, "n2"), c.Node("n2")
		c.Change(func() { n.Held = true })
		if _, err := current.Inspect(refund()).Response(t.Context(), mcp.ToolsCall, result(`{"content":[]}`)); err != nil {
			t.Fatal(err)
		}
		decided := make(chan error)
		go func() {
			_, err := lagging.Inspect(refund()).DecideRequest(t.Context(), toolCall(`{}`))
			decided <- err
		}()
		synctest.Wait()
		c.Change(func() { n.Held = false })
		err := <-decided
		if b, ok := errors.AsType[*Blocked](err); !ok || b.Failed {
			t.Errorf("got %v, want the taint to block the call", err)
		}
	})
}
