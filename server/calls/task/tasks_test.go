package task

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

func TestLaggingNodeFindsANewTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ann, self := record.Principal{Issuer: "corp", Subject: "ann"}, record.TaskOwner{Node: "n1", Process: record.ID{1}}
		c := cluster.New(t, t.Context())
		c.Announce()
		var owner, lagging *Tasks
		c.Start("n1", func(n *cluster.Node) {
			owner = newTasks(n, self, ann)
		})
		n := c.Start("n2", func(n *cluster.Node) { lagging = newTasks(n, record.TaskOwner{}, ann) })
		c.Change(func() { n.Held = true })
		draft := &Task{ID: newID(), Owner: self, Principal: ann, Server: "crm", Tool: "refund"}
		if err := owner.commitDraft(t.Context(), draft, time.Minute); err != nil {
			t.Fatal(err)
		}
		found := make(chan error)
		go func() {
			_, err := lagging.Get(t.Context(), draft.ID)
			found <- err
		}()
		synctest.Wait()
		c.Change(func() { n.Held = false })
		if err := <-found; err != nil {
			t.Errorf("the lagging node cannot find the task: %v", err)
		}
	})
}

// noClaims is a key ring for tests without claims.
type noClaims struct{ cluster.Keys }

func (noClaims) MACs(string, ...[]byte) [][]byte { return nil }

func newTasks(n *cluster.Node, self record.TaskOwner, actor record.Principal) *Tasks {
	return New(follower{n}, noClaims{}, self, actor, Config{})
}
