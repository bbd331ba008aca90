package workload

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/jepsen/cluster"
	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	tasksAlias  = "tasks"
	recentTasks = 64 // the client reads these again
	longestTask = 2 * time.Second

	modernProtocol = "2026-07-28"
	tasksMeta      = `"_meta":{"io.modelcontextprotocol/protocolVersion":"` + modernProtocol +
		`","io.modelcontextprotocol/clientCapabilities":{"extensions":{"io.modelcontextprotocol/tasks":{}}}}`
)

// taskTools are a slow tool, whose calls a node promotes, and a tool that creates a task at the
// upstream. Another node can continue only a call of the second tool.
var taskTools = [...]string{"slow", "job"}

// RegisterTasks registers the upstream of the tasks workload.
func (u *Upstream) RegisterTasks(ctx context.Context, l *cluster.Cluster) error {
	return register(ctx, l, tasksAlias, adminapi.UpstreamSpec{Transport: "http", URL: u.url + "/" + tasksAlias})
}

// serveTasks is a 2025-11-25 server without state. A task's ID holds the time of its end and its key.
func (u *Upstream) serveTasks(w http.ResponseWriter, r *http.Request) {
	var in incoming
	if r.Method != http.MethodPost || json.NewDecoder(io.LimitReader(r.Body, maxAnswer)).Decode(&in) != nil {
		http.Error(w, "only a POST with JSON is allowed", http.StatusMethodNotAllowed)
		return
	}
	if in.ID == nil {
		w.WriteHeader(http.StatusAccepted)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	respond := func(format string, args ...any) {
		fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s}`, in.ID, fmt.Sprintf(format, args...))
	}
	const task = `{"taskId":%q,"status":%q,"createdAt":"2026-01-01T00:00:00Z","lastUpdatedAt":"2026-01-01T00:00:00Z","ttl":null,"pollInterval":200}`
	now, a := u.clock.Now(), &in.Params.Arguments
	end, key, _ := strings.Cut(in.Params.TaskID, "/")
	switch in.Method {
	case "initialize":
		respond(`{"protocolVersion":%q,"capabilities":{"tools":{},"tasks":{"cancel":{},"requests":{"tools":{"call":{}}}}},"serverInfo":{"name":"jepsen","version":"1"}}`, protocol)
	case "tools/list":
		respond(`{"tools":[{"name":%q,%[3]s},{"name":%[2]q,%[3]s,"execution":{"taskSupport":"required"}}]}`, taskTools[0], taskTools[1], `"inputSchema":{"type":"object"}`)
	case "tools/call":
		u.out.Add(&history.Operation{Client: "upstream", Workload: Tasks, Do: history.Arrived, Key: a.Key, Value: history.StartTask, Call: now, Return: now, Ended: now, End: history.OK})
		if in.Params.Task != nil { // absent until the gateway has listed the tools
			respond(`{"task":`+task+`}`, fmt.Sprintf("%d/%s", now+int64(a.Delay), a.Key), "working")
			return
		}
		select {
		case <-time.After(a.Delay):
			_, _ = io.WriteString(w, in.marked())
		case <-r.Context().Done():
		}
	case "tasks/get":
		status := "working"
		if at, _ := strconv.ParseInt(end, 10, 64); at < now {
			status = "completed"
		}
		respond(task, in.Params.TaskID, status)
	case "tasks/cancel":
		respond(task, in.Params.TaskID, "cancelled")
	case "tasks/result":
		a.Key = key
		_, _ = io.WriteString(w, in.marked())
	default:
		_, _ = io.WriteString(w, in.formality())
	}
}

// tasks starts a task and immediately reads it on every node. It then reads or cancels recent tasks.
func (c *Client) tasks() func(context.Context) {
	var recent []history.Operation
	return func(context.Context) {
		start, tool := c.begin(c.node(), history.StartTask, c.value()), taskTools[c.rng.IntN(len(taskTools))]
		c.sendForTask(&start, "tools/call", tool, fmt.Sprintf(`"name":%q,"arguments":{"key":%q,"delay":%d}`, tool, start.Key, c.rng.Int64N(int64(longestTask))))
		if start.Task != "" {
			recent = append(recent[max(0, len(recent)+1-recentTasks):], start)
			c.atEachNode(func(c *Client, node string) { c.useTask(node, history.GetTask, &start) })()
			if c.rng.IntN(8) == 0 {
				c.useTask(c.node(), history.CancelTask, &recent[max(0, len(recent)-1-c.rng.IntN(8))])
			}
		}
		for range min(len(recent), 4) {
			c.useTask(c.node(), history.GetTask, &recent[c.rng.IntN(len(recent))])
		}
	}
}

// useTask reads or cancels the task that start created. The operation is named after the method.
func (c *Client) useTask(node, method string, start *history.Operation) {
	o := c.begin(node, method, start.Key)
	o.Task = start.Task
	c.sendForTask(&o, method, o.Task, fmt.Sprintf(`"taskId":%q`, o.Task))
}

// sendForTask sends a request as a modern client with the tasks extension, and finishes o.
func (c *Client) sendForTask(o *history.Operation, method, name, params string) {
	ctx, cancel := c.patience()
	defer cancel()
	body := request(1, method, "{"+params+","+tasksMeta+"}")
	m, _, err := c.exchange(ctx, packet{method: http.MethodPost, node: o.Node, token: c.token, body: body, modernMethod: method, name: name}, o)
	if err == nil {
		err = m.fault()
	}
	if err == nil && m.Result.TaskID != "" {
		o.Task, o.Value = m.Result.TaskID, m.Result.Status
		if ended := (message{Result: m.Result.Result, Error: m.Result.Error}); ended.Error != nil {
			o.Result = ended.Error.Message
		} else {
			o.Result = ended.text()
		}
	}
	c.finish(o, err)
}
