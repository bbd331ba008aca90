package fsm

import (
	"bytes"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

func createTask(id record.TaskID, user string, process record.ID, within uint64) *CreateTask {
	c := &CreateTask{Request: []byte("r"), Within: within, Task: record.Task{
		ID: id, Principal: record.Principal{Issuer: "corp", Subject: user}, Server: "crm", Tool: "export", Retention: 1000,
	}}
	if !process.IsZero() {
		c.Task.Owner = record.TaskOwner{Node: "n1", Process: process}
	}
	return c
}

func createClaim(id byte, binding record.ID) *CreateTask {
	c := createTask(record.TaskID{id}, "ann", testID(1), 60_000)
	c.Task.Bindings = []record.ID{binding}
	return c
}

// fillTasks creates tasks that the process #a owns. Their IDs start with the user's first letter. With
// pages=N, each task counts exactly N full pages against the storage limit.
func (s *script) fillTasks(d *datadriven.TestData) string {
	var count, pages uint64
	scanArg(d, "tasks", &count)
	scanArg(d, "pages", &pages)
	user, owner, full := text(d, "user"), s.id(d, "#a"), make([]byte, record.TaskPageBytes)
	for i := range count {
		c := createTask(record.TaskID{user[0], byte(i)}, user, owner, 60_000)
		if pages > 0 {
			c.Request = full[taskOverhead:]
		}
		accepted(s.t, s.m, c)
		for number := uint32(1); number < uint32(pages); number++ {
			accepted(s.t, s.m, &StageTaskPage{Page: record.TaskPage{Task: c.Task.ID, Number: number, Sealed: full}, Owner: owner})
		}
	}
	s.index = s.m.Meta().Index
	return "ok\n"
}

// tasks shows each task, followed by its pages.
func (s *script) tasks(v *View) string {
	var out strings.Builder
	for task, err := range v.Tasks(0, record.TaskID{}) {
		id, owner := task.ID, task.Owner.Node
		task.ID, task.Principal, task.Server, task.Tool, task.Retention, task.Owner = record.TaskID{}, record.Principal{}, "", "", 0, record.TaskOwner{}
		fmt.Fprintf(&out, "%.3s [%s] %s", id.String(), owner, line(task, err))
		for page, err := range v.TaskPages(0) {
			if page.Task == id || err != nil {
				fmt.Fprintf(&out, "   page %d: %s%s\n", page.Number, page.Sealed, errorText(err))
			}
		}
	}
	return out.String()
}

func TestTaskLimitsOfTheGatewayApplyToEveryUser(t *testing.T) {
	active, size := taskCountKeys(0, record.Principal{})
	for _, c := range []struct {
		key  []byte
		used uint64
		want fault.Kind
	}{{active, MaxActiveTasks - 1, 0}, {active, MaxActiveTasks, fault.Quota}, {size, MaxTaskBytes - 1, 0}, {size, MaxTaskBytes, fault.TooLarge}} {
		o, _ := taskQuota(0, testActor, taskUsage{active: 1, bytes: 1}, func(key []byte) uint64 {
			if bytes.Equal(key, c.key) {
				return c.used
			}
			return 0
		})
		if o.Kind != c.want {
			t.Errorf("with %d used: got %v, want %v", c.used, o.Kind, c.want)
		}
	}
}

func TestViewListsTasksByUserOwnerAndExpiry(t *testing.T) {
	m := newTest(t)
	first, last := record.ID{1}, record.ID(bytes.Repeat([]byte{0xff}, len(record.ID{})))
	accepted(t, m, createTask(record.TaskID{1}, "ann", last, 4000), createTask(record.TaskID{2}, "anna", first, 3000),
		createTask(record.TaskID{3}, "ann", record.ID{}, 2000), createTask(record.TaskID{4}, "ann", last, 5000),
		createTask(record.TaskID{5}, "bob", record.ID{2}, 6000), &EndTask{ID: record.TaskID{5}, Status: record.TaskCompleted, Pages: 1, Last: []byte("done")})
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	ann := record.Principal{Issuer: "corp", Subject: "ann"}
	for want, list := range map[string]iter.Seq2[record.Task, error]{
		"345":   v.Tasks(0, record.TaskID{2}),
		"134":   v.TasksOfUser(0, ann, record.TaskID{}),
		"34":    v.TasksOfUser(0, ann, record.TaskID{1}),
		"14":    v.TasksOfOwner(0, last),
		"53214": v.TasksByExpiry(0),
	} {
		var got strings.Builder
		for task, err := range list {
			got.WriteString(fmt.Sprint(task.ID[0]) + errorText(err))
		}
		if got.String() != want {
			t.Errorf("got the tasks %s, want %s", got.String(), want)
		}
	}
	if owners, err := v.TaskOwners(0); err != nil || !slices.Equal(owners, []record.TaskOwner{{Node: "n1", Process: first}, {Node: "n1", Process: last}}) {
		t.Errorf("owners: %v, %v", owners, err)
	}
	if active, size, err := v.TaskUsage(0); err != nil || active != 4 || size != 5*(taskOverhead+1)+4 {
		t.Errorf("usage: %d active, %d bytes, %v", active, size, err)
	}
	if page, err := v.TaskPage(0, record.TaskID{5}, 1); err != nil || string(page.Sealed) != "done" {
		t.Errorf("page: %q, %v", page.Sealed, err)
	}
}
