package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// A modernLoad is a modern client that declares elicitation and the tasks extension, and calls the
// tools of the demo server "trial" and of the legacy fake server "fake" during an upgrade.
type modernLoad struct {
	c      *clustertest.Cluster
	client *goclient.Raw
	fake   *fakeserver.Server

	turn  int
	calls atomic.Int64
}

// send sends a request to the next node that accepts it.
func (l *modernLoad) send(method string, params goclient.Object) (r goclient.RawResponse) {
	for deadline := time.Now().Add(clustertest.Timeout); time.Now().Before(deadline) && l.c.T.Context().Err() == nil; {
		l.turn++
		addr := l.c.MCPAddrs()[l.turn%len(l.c.Nodes)]
		var err error
		r, err = l.client.Send(l.c.T.Context(), addr, method, params)
		if err != nil && !goclient.IsDial(err) {
			r.Body = []byte(err.Error())
		}
		// Closing a listener resets the connections that it has not accepted yet. If the node did read
		// the request, the tool starts twice, which call reports.
		if r.HTTP == 0 && errors.Is(err, syscall.ECONNRESET) && refusesConnections(addr) {
			continue
		}
		if !goclient.IsDial(err) && r.HTTP != http.StatusServiceUnavailable {
			break
		}
	}
	return r
}

func refusesConnections(addr string) bool {
	conn, err := net.DialTimeout("tcp", addr, clustertest.Timeout)
	if err == nil {
		conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// call calls a tool, accepts its elicitations and waits for its task.
func (l *modernLoad) call(tool string, arguments goclient.Object, want string) {
	params := l.client.ToolCall(tool, arguments)
	r := l.send("tools/call", params)
	if r.Result.ResultType == "input_required" {
		r = l.send("tools/call", goclient.Accepting(params, r.Result, "Ada"))
	}
	// A stopping node turns any call into a task, which can then ask for the input.
	task := goclient.Object{"taskId": r.Result.TaskID}
	for r.Result.Status != "" && !r.Result.Ended() && goclient.Pause(l.c.T.Context(), 20*time.Millisecond) {
		if r.Result.Status == "input_required" {
			l.send("tasks/update", goclient.Accepting(task, r.Result, "Ada"))
		}
		r = l.send("tasks/get", task)
	}
	if !r.Result.Has(want) && !r.Result.Result.Has(want) {
		l.c.T.Errorf("the modern client's call of %s returned %v, want %q", tool, r, want)
	}
	l.calls.Add(1)
	if key, ok := arguments["key"].(string); ok && l.fake.Record(key).Starts != 1 {
		clustertest.Violation(l.c.T, "the modern client's call of %s: the upstream recorded %+v, want one start", tool, l.fake.Record(key))
	}
}

// run makes the calls that every release supports until ctx ends.
func (l *modernLoad) run(ctx context.Context) {
	for n := 0; goclient.Pause(ctx, 20*time.Millisecond); n++ {
		l.call("trial__confirm", goclient.Object{"question": "continue?"}, "")
		l.call("fake__greet", goclient.Object{"name": "Ada", "key": fmt.Sprint("greet", n)}, "Hello, Ada!")
		l.call("fake__slow_compute", goclient.Object{"key": fmt.Sprint(n)}, fmt.Sprint("computed ", n))
	}
}
