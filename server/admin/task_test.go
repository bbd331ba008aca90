package admin

import (
	"net/http"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/sessions"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// storeTask creates a task of the tool "export" whose ID starts with the given byte.
func (f *fixture) storeTask(t *testing.T, id byte, server, user string, owner record.TaskOwner) {
	p := record.Principal{Issuer: "https://id.example.com", Subject: user}
	f.replica.(*solo.Replica).Must(t, p, &fsm.CreateTask{Request: []byte("secret"), Within: 60_000, Task: record.Task{
		ID: record.TaskID{id}, Principal: p, Server: server, Tool: "export", Retention: 60_000, Owner: owner, State: []byte("secret"),
	}})
}

func TestTasks(t *testing.T) {
	replica, owner := solo.New(t), record.TaskOwner{Node: "n1", Process: record.ID{1}}
	f, self := newFixture(t, replica), record.Principal{Issuer: record.NodeIssuer, Subject: solo.Node}
	f.storeTask(t, 1, "crm", "ann", owner)
	f.storeTask(t, 2, "wiki", "ann", record.TaskOwner{})
	f.storeTask(t, 3, "crm", "bob", owner)
	replica.Must(t, self, &fsm.EndTask{ID: record.TaskID{3}, Status: record.TaskCompleted, ToolError: true, Pages: 1, Last: []byte("secret")})
	datadriven.RunTest(t, "testdata/tasks", func(t *testing.T, d *datadriven.TestData) string { return f.send(t, d.Input) })
	if body := f.do(t, http.MethodGet, "/v1/backup/status", "").Body.String(); !strings.Contains(body, `"task_bytes":798`) {
		t.Errorf("the backup status lacks the size of the tasks: %s", body)
	}
}

func TestActiveTaskOfAnotherTimelineIsFailed(t *testing.T) {
	view, _, err := newFixture(t, solo.New(t)).api.state.View(t.Context(), adminapi.ReadOptions{}, adminapi.Any)
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	active, ended := record.Task{Status: record.TaskWorking, Owner: record.TaskOwner{Node: "n1"}}, record.Task{Status: record.TaskCompleted}
	if !sessions.FailIfRestored(view, &active) || active.Status != record.TaskFailed || active.Reason != record.TaskRestored || !active.Owner.IsZero() {
		t.Errorf("active task: %+v", active)
	}
	if sessions.FailIfRestored(view, &ended) || ended.Status != record.TaskCompleted {
		t.Errorf("ended task: %+v", ended)
	}
}
