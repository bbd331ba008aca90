package e2e

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
)

func TestTasksSurviveANodeFailure(t *testing.T) {
	t.Parallel()
	taskLoad{tasks: 36, work: 6 * time.Second, ramp: time.Second, killEvery: 4 * time.Second, kills: 1}.run(t)
}

func TestAThousandTasksSurviveNodeFailures(t *testing.T) {
	needProtocolProof(t)
	taskLoad{tasks: 1000, work: 30 * time.Second, ramp: 20 * time.Second, killEvery: 10 * time.Second, kills: 100}.run(t)
}

// A taskLoad runs tasks of both APIs against all fake servers while it kills the nodes in turn. Each
// task must end with its own result or with node_lost, and no tool may start twice.
type taskLoad struct {
	tasks     int
	work      time.Duration // of each task
	ramp      time.Duration // the tasks start evenly during this time
	killEvery time.Duration
	kills     int // at most; the kills stop when all tasks have ended
}

func (l taskLoad) run(t *testing.T) {
	c := startFakeCluster(t)
	transport := &http.Transport{MaxIdleConnsPerHost: l.tasks}
	t.Cleanup(transport.CloseIdleConnections)
	type user struct {
		*rawClient
		mode fakeserver.Mode
	}
	var users []user
	for _, mode := range fakeserver.Modes {
		for _, era := range []string{legacyEra, modernEra} { // a token each, because a principal has at most 256 active tasks
			token := strings.TrimSpace(c.must("token", "create", fmt.Sprint(mode, "-", era)))
			for _, at := range pathsOf(mode) {
				client := &rawClient{upstreamPath: at, token: token, era: era, tasks: true, transport: transport}
				if era == legacyEra {
					client.initialize(t, c.mcp()[c.Leader()])
				}
				users = append(users, user{client, mode})
			}
		}
	}

	var mu sync.Mutex
	counts, keys := map[string]int{}, map[string]fakeserver.Mode{}
	var all sync.WaitGroup
	for i := range l.tasks {
		all.Go(func() {
			pause(t.Context(), l.ramp*time.Duration(i)/time.Duration(l.tasks))
			u, outcome := users[i%len(users)], notCreated
			for try := 0; outcome == notCreated && try < 20; try++ {
				key := fmt.Sprintf("<%d.%d>", i, try)
				outcome = l.runTask(c, u.rawClient, u.mode, key, i/len(users)+try)
				mu.Lock()
				counts[fmt.Sprintf("%s client, %s server: %s", u.era, u.mode, outcome)]++
				counts["total: "+outcome]++
				keys[key] = u.mode
				mu.Unlock()
			}
		})
	}
	running, stop := context.WithCancel(t.Context())
	go func() { all.Wait(); stop() }()
	t.Cleanup(all.Wait)
	kills := 0
	for next := time.Now().Add(l.killEvery); kills < l.kills && pause(running, time.Until(next)); next = next.Add(l.killEvery) {
		i := kills % len(c.nodes)
		c.nodes[i].Kill()
		kills++
		pause(running, l.killEvery/4)
		c.Start(i)
		c.Ready(i)
	}
	all.Wait()

	for key, mode := range keys {
		if record := c.fakes[mode].Record(key); record.Starts > 1 {
			t.Errorf("%s: the %s server recorded %+v, want at most one start", key, mode, record)
		}
	}
	t.Logf("%d kills", kills)
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%5d %s", counts[name], name)
	}
	if ended := counts["total: completed"] + counts["total: node_lost"]; ended != l.tasks || counts["total: completed"] < l.tasks/2 {
		t.Errorf("%d of %d tasks ended as expected, and %d completed", ended, l.tasks, counts["total: completed"])
	}
	c.SameDigest(0, 1, 2)
}

// notCreated is the outcome of a call that returned no task, because its node was down or failed.
const notCreated = "not created"

// runTask creates a task and polls it until it ends. Each request goes to the next node.
func (l taskLoad) runTask(c *fakeCluster, client *rawClient, mode fakeserver.Mode, key string, turn int) (outcome string) {
	t := c.t
	send := func(method string, params jsonObject) (r rawResponse, ok bool) {
		turn++
		r, err := client.send(t.Context(), c.nodes[turn%len(c.nodes)].mcp, method, params)
		return r, err == nil && r.HTTP != http.StatusServiceUnavailable && (r.Error == nil || !r.Error.Data.Gateway.Retryable)
	}
	unexpected := func(method string, r rawResponse) string {
		t.Errorf("%s of a %s client at %s (%s server): %s returned %v", key, client.era, client.path, mode, method, r)
		return "unexpected"
	}
	call := client.toolCall("slow_compute", jsonObject{"key": key, "seconds": l.work.Seconds()})
	if client.era == legacyEra {
		call["task"] = jsonObject{}
	}
	r, ok := send("tools/call", call)
	if r.Result.Task != nil {
		r.Result = *r.Result.Task
	}
	if !ok || r.Error != nil && strings.Contains(r.Error.Message, "may have") {
		pause(t.Context(), time.Second)
		return notCreated
	}
	if r.Result.TaskID == "" {
		return unexpected("tools/call", r)
	}
	ctx, cancel := context.WithTimeout(t.Context(), l.work+2*patience)
	defer cancel()
	task, method := jsonObject{"taskId": r.Result.TaskID}, "tasks/get"
	for pause(ctx, l.work/15) {
		if r, ok = send(method, task); !ok {
			continue
		}
		switch {
		case r.Result.has("computed " + key), r.Result.Result.has("computed " + key):
			return "completed"
		case method == "tasks/result" && r.Error.nodeLost(), r.Result.Error.nodeLost():
			if mode != fakeserver.Plain { // possible if the node failed before it recorded the server's task
				t.Logf("%s was lost at the %s server: %v", key, mode, r)
			}
			return "node_lost"
		case r.Error != nil, method == "tasks/result", r.Result.ended() && client.era == modernEra:
			return unexpected(method, r)
		case r.Result.ended():
			method = "tasks/result"
		}
	}
	return unexpected("the last "+method, r)
}

// A modernLoad is a modern client that declares elicitation and the tasks extension, and calls the
// tools of the demo server "trial" and of the legacy fake server "fake" during an upgrade.
type modernLoad struct {
	c      *Cluster
	client *rawClient
	fake   *fakeserver.Server

	turn  int
	calls atomic.Int64
}

// send sends a request to the next node that accepts it.
func (l *modernLoad) send(method string, params jsonObject) (r rawResponse) {
	for deadline := time.Now().Add(patience); time.Now().Before(deadline) && l.c.t.Context().Err() == nil; {
		l.turn++
		var err error
		r, err = l.client.send(l.c.t.Context(), l.c.mcp()[l.turn%len(l.c.nodes)], method, params)
		if err != nil && !isDial(err) {
			r.body = []byte(err.Error())
		}
		// Release ae578aa rejects calls with this text just after it starts. This version does not use it.
		starting := strings.Contains(string(r.body), "was not listed yet")
		if !isDial(err) && r.HTTP != http.StatusServiceUnavailable && !starting {
			break
		}
	}
	return r
}

// call calls a tool, accepts its elicitations and waits for its task.
func (l *modernLoad) call(tool string, arguments jsonObject, want string) {
	params := l.client.toolCall(tool, arguments)
	r := l.send("tools/call", params)
	if r.Result.ResultType == "input_required" {
		r = l.send("tools/call", accepting(params, r.Result, "Ada"))
	}
	// A stopping node turns any call into a task, which can then ask for the input.
	task := jsonObject{"taskId": r.Result.TaskID}
	for r.Result.Status != "" && !r.Result.ended() && pause(l.c.t.Context(), 20*time.Millisecond) {
		if r.Result.Status == "input_required" {
			l.send("tasks/update", accepting(task, r.Result, "Ada"))
		}
		r = l.send("tasks/get", task)
	}
	if !r.Result.has(want) && !r.Result.Result.has(want) {
		l.c.t.Errorf("the modern client's call of %s returned %v, want %q", tool, r, want)
	}
	l.calls.Add(1)
	if key, ok := arguments["key"].(string); ok && l.fake.Record(key).Starts != 1 {
		l.c.t.Errorf("the modern client's call of %s: the upstream recorded %+v, want one start", tool, l.fake.Record(key))
	}
}

// run makes the calls that every release supports until ctx ends.
func (l *modernLoad) run(ctx context.Context) {
	for n := 0; pause(ctx, 20*time.Millisecond); n++ {
		l.call("trial__confirm", jsonObject{"question": "continue?"}, "")
		l.call("fake__greet", jsonObject{"name": "Ada", "key": fmt.Sprint("greet", n)}, "Hello, Ada!")
		l.call("fake__slow_compute", jsonObject{"key": fmt.Sprint(n)}, fmt.Sprint("computed ", n))
	}
}
