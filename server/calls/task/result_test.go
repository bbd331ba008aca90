package task

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

type follower struct{ *cluster.Node }

func (follower) LeaderTask(string, func(context.Context, raftnode.Term) error) {}

func TestReadResultsMakeRoomForNewResults(t *testing.T) {
	c := cluster.New(t, t.Context())
	c.Announce()
	ann, ctx := record.Principal{Issuer: "corp", Subject: "ann"}, t.Context()
	var tasks *Tasks
	c.Start("n1", func(n *cluster.Node) {
		tasks = newTasks(n, record.TaskOwner{Node: "n1", Process: record.ID{1}}, ann)
	})
	response := mcp.Answer("0", mcp.WithField(nil, mcp.Quote(strings.Repeat("x", fsm.MaxUserTaskBytes/5)), "a"))
	run := func() *Task {
		draft := &Task{Principal: ann, Server: "crm", Tool: "export", Request: Request{Params: []byte("{}")}}
		r, err := tasks.Start(ctx, draft, func(error) {})
		if err != nil {
			t.Fatal(err)
		}
		r.End(ctx, ann, response)
		task, err := tasks.Get(ctx, draft.ID)
		if err != nil {
			t.Fatal(err)
		}
		return task
	}
	unread, read := run(), run()
	run()
	run()
	if task := run(); task.Reason != record.TaskOutOfSpace {
		t.Fatalf("a result beyond the limit is %v, %q", task.Status, task.Reason)
	}
	if got, err := tasks.Response(ctx, read, ""); err != nil || !bytes.Equal(got.Bytes(), response.Bytes()) {
		t.Fatalf("the stored result differs: %v", err)
	}
	if task := run(); task.Status != record.TaskCompleted {
		t.Errorf("after a result was read, the next task is %v, %q", task.Status, task.Reason)
	}
	if _, err := tasks.Get(ctx, read.ID); err == nil {
		t.Error("the result that was read was not evicted")
	}
	if _, err := tasks.Response(ctx, unread, ""); err != nil {
		t.Errorf("an unread result was evicted: %v", err)
	}
}
