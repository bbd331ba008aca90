package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// tasks are the benchmarks of `make bench-tasks`.
var tasks = []benchmark{
	{"tools-call-before", benchCallBefore},
	{"tools-list-before", benchListBefore},
	{"elicitation", taskRate{"elicitation", "calls/s", 1, 256, "a modern client accepts one elicitation of a legacy server; two requests as one operation"}.run},
	{"detached-memory", benchDetachedMemory},
	{"task-create", taskRate{"task-create", "tasks/s", nodes, 256, "calls of 20 ms are promoted after 1 ms, and their results are stored; a call that ends first counts as failed"}.run},
	{"task-get", taskRate{"task-get", "reads/s", nodes, 32, "each connection reads a completed task"}.run},
	{"task-poll", taskRate{"task-poll", "reads/s", nodes, 32, "each connection reads a working task"}.run},
	{"task-large", benchLargeTask},
}

const (
	largeTasksPerRound = 8

	tasksConfig     = "mcp: {tasks: {promote_after: 1ms}}\n"
	withTasks       = `{"extensions":{"io.modelcontextprotocol/tasks":{}}}`
	withElicitation = `{"elicitation":{"form":{}}}`
)

// modernSteps are the operations of a frontLoad whose callers have no session.
var modernSteps = map[string]func(*frontCaller) error{
	"elicitation": (*frontCaller).elicit,
	"task-create": func(c *frontCaller) error { return c.createTask("slow") },
	"task-get":    func(c *frontCaller) error { return c.readTask("slow", nativeText) }, // completes during the warm-up
	"task-poll":   func(c *frontCaller) error { return c.readTask("endless", `"working"`) },
}

// postModern sends a 2026-07-28 request, and returns a response that contains want.
func (c *frontCaller) postModern(method, name, params, capabilities, want string) ([]byte, error) {
	c.n++
	c.want = want
	return c.exchange(fmt.Sprintf("Mcp-Protocol-Version: 2026-07-28\r\nMcp-Method: %s\r\nMcp-Name: %s\r\n", method, name), fmt.Sprintf(
		`{"jsonrpc":"2.0","id":%d,"method":%q,"params":{%s,"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":%s}}}`,
		c.n, method, params, capabilities), true)
}

// stringAfter returns the text between prefix and the next quotation mark.
func stringAfter(text []byte, prefix string) string {
	_, rest, _ := bytes.Cut(text, []byte(prefix))
	value, _, _ := bytes.Cut(rest, []byte(`"`))
	return string(value)
}

// nextPrincipal spreads the load over the caller's principals, because each has limits.
func (c *frontCaller) nextPrincipal() { c.head, c.heads = c.heads[0], append(c.heads[1:], c.heads[0]) }

// detach calls the tool "ask", and leaves its elicitation open.
func (c *frontCaller) detach() ([]byte, error) {
	c.nextPrincipal()
	return c.postModern("tools/call", "ask", `"name":"ask","arguments":{}`, withElicitation, `"input_required"`)
}

func (c *frontCaller) elicit() error {
	asked, err := c.detach()
	if err == nil {
		_, err = c.postModern("tools/call", "ask", fmt.Sprintf(`"name":"ask","arguments":{},"requestState":%q,"inputResponses":{%q:{"action":"accept","content":{"ok":true}}}`,
			stringAfter(asked, `"requestState":"`), stringAfter(asked, `"inputRequests":{"`)), withElicitation, nativeText)
	}
	return err
}

func (c *frontCaller) createTask(tool string) error {
	c.nextPrincipal()
	created, err := c.postModern("tools/call", tool, fmt.Sprintf(`"name":%q,"arguments":{}`, tool), withTasks, `"taskId"`)
	c.task = stringAfter(created, `"taskId":"`)
	return err
}

func (c *frontCaller) getTask(want string) ([]byte, error) {
	return c.postModern("tasks/get", c.task, fmt.Sprintf(`"taskId":%q`, c.task), withTasks, want)
}

// readTask creates a task at its first call, and reads that task at each later call.
func (c *frontCaller) readTask(tool, want string) error {
	if c.task == "" {
		return c.createTask(tool)
	}
	_, err := c.getTask(want)
	return err
}

// A taskUpstream is a legacy server with the tools ask, slow, large and endless. It runs in the
// process that directs the benchmark.
type taskUpstream struct {
	asked   atomic.Int64
	waiting sync.Map // request ID as JSON -> chan struct{}
}

func (u *taskUpstream) serve(ctx context.Context, nc net.Conn) {
	defer nc.Close()
	n := native{list: fmt.Sprintf(`{"tools":[{"name":"ask",%s},{"name":"slow",%[1]s},{"name":"large",%[1]s},{"name":"endless",%[1]s}]}`, `"inputSchema":{"type":"object"}`)}
	_ = readRequests(nc, func(method, _ string, body []byte) (err error) { // ends with the node
		n.call = callResult
		switch tool := stringAfter(body, `"name":"`); {
		case bytes.Contains(body, []byte(`"action"`)):
			if responded, ok := u.waiting.LoadAndDelete(string(rawID(body))); ok {
				close(responded.(chan struct{}))
			}
			body = nil // receives 202, like a notification
		case tool == "ask":
			return u.ask(ctx, nc, rawID(body))
		case tool == "endless":
			<-ctx.Done()
		case tool == "slow":
			time.Sleep(20 * time.Millisecond)
		case tool == "large":
			time.Sleep(100 * time.Millisecond)
			n.call = fmt.Sprintf(`{"content":[{"type":"text","text":"sent at %d"},{"type":"text","text":"%s"}]}`, time.Now().UnixNano(), strings.Repeat("x", 1<<20))
		}
		_, err = nc.Write(n.answer(nil, method, body))
		return err
	})
}

// ask sends an elicitation on the stream of a call, and the result after the client's response.
func (u *taskUpstream) ask(ctx context.Context, nc net.Conn, call json.RawMessage) error {
	send := func(before, message, after string) error {
		_, err := fmt.Fprintf(nc, "%s%x\r\ndata: %s\n\n\r\n%s", before, len("data: \n\n")+len(message), message, after)
		return err
	}
	id, responded := fmt.Sprint(u.asked.Add(1)), make(chan struct{})
	u.waiting.Store(id, responded)
	if err := send("HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n", `{"jsonrpc":"2.0","id":`+id+
		`,"method":"elicitation/create","params":{"message":"Continue?","requestedSchema":{"type":"object","properties":{"ok":{"type":"boolean"}}}}}`, ""); err != nil {
		return err
	}
	select {
	case <-responded:
		return send("", fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,"result":%s}`, call, callResult), "0\r\n\r\n")
	case <-ctx.Done():
		return ctx.Err()
	}
}

// startForTasks starts a taskUpstream and count nodes, and waits until each node can create a task.
func startForTasks(ctx context.Context, o options, count int) (w *way, stop func(), err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, err
	}
	serving, cancel := context.WithCancel(ctx)
	context.AfterFunc(serving, func() { listener.Close() })
	go func() {
		u := new(taskUpstream)
		for nc, err := listener.Accept(); err == nil; nc, err = listener.Accept() {
			go u.serve(serving, nc)
		}
	}()
	o.config = tasksConfig
	if w, err = startFront(ctx, o, listener.Addr().String(), count); err != nil {
		cancel()
		return nil, nil, err
	}
	stop = func() { cancel(); w.close() }
	for _, addr := range w.addrs {
		c, err := w.load(o, "task-create", 1).caller(addr, 0)
		if err == nil {
			err = waitFor(ctx, 30*time.Second, func() error { return c.createTask("slow") }) // a new cluster first raises its version
			c.nc.Close()
		}
		if err != nil {
			stop()
			return nil, nil, err
		}
	}
	return w, stop, nil
}

// A taskRate measures the rate of one of modernSteps.
type taskRate struct {
	op, unit     string
	nodes, conns int
	conditions   string
}

func (r taskRate) run(ctx context.Context, o options) error {
	w, stop, err := startForTasks(ctx, o, r.nodes)
	if err != nil {
		return err
	}
	defer stop()
	samples, failed := make([]sample, o.rounds), 0
	for round := range samples {
		s, err := w.load(o, r.op, r.conns).measure(ctx)
		if err != nil {
			return err
		}
		progress("%s round %d %8.0f/s p50 %v p99 %v failed %d cpu %.0f+%.0f µs %s", r.op, round+1, s.rate(), s.P50, s.P99, s.Failed, nodesCPU(s), loadCPU(s), s.Note)
		samples[round], failed = s, failed+s.Failed
	}
	line{
		Bench: r.op, Ours: median(samples, rates), Unit: r.unit, P50: median(samples, p50s), P99: median(samples, p99s),
		CPU: median(samples, nodesCPU), LoadCPU: median(samples, loadCPU), Conns: r.conns, Nodes: r.nodes,
		Conditions: fmt.Sprintf("%s; JWTs; %d failed; medians of %d rounds of %v; %s", r.conditions, failed, o.rounds, o.duration, machine()),
	}.print()
	return nil
}

// benchDetachedMemory measures the resident memory of calls that wait for a client's input. It uses
// three nodes, because a node with 20,000 file descriptors can hold only about 6,000 such calls.
func benchDetachedMemory(ctx context.Context, o options) error {
	w, stop, err := startForTasks(ctx, o, nodes)
	if err != nil {
		return err
	}
	defer stop()
	var resident [2]float64
	for i, calls := range []int{principals, o.detached} { // the first calls open the principals' sessions
		err := new(holder).share(calls, func(opener, part int) error {
			c, err := w.load(o, "elicitation", memoryOpeners).caller(w.addrs[opener%nodes], opener)
			if err != nil {
				return err
			}
			defer c.nc.Close()
			for ; part > 0 && err == nil; part-- {
				_, err = c.detach()
			}
			return err
		})
		if err != nil {
			return err
		}
		sleepUntil(ctx, time.Now().Add(memorySettles))
		for _, pid := range w.nodes {
			size, err := residentMiB(pid, "VmRSS")
			if err != nil {
				return err
			}
			resident[i] += size
		}
	}
	line{
		Bench: fmt.Sprint("detached-memory/", o.detached), Ours: (resident[1] - resident[0]) * 1024 / float64(o.detached), Unit: "KiB resident, each", Nodes: nodes,
		Conditions: fmt.Sprintf("calls of %d principals, each with an upstream connection; all nodes had %.1f MiB before, %.1f after; %s", principals, resident[0], resident[1], machine()),
	}.print()
	return nil
}

// benchLargeTask measures the time from the upstream's response until a client has read the result on
// every node. The nodes own the tasks in turn.
func benchLargeTask(ctx context.Context, o options) error {
	w, stop, err := startForTasks(ctx, o, nodes)
	if err != nil {
		return err
	}
	defer stop()
	callers := make([]*frontCaller, nodes)
	for i, addr := range w.addrs {
		if callers[i], err = w.load(o, "task-get", 1).caller(addr, 0); err != nil {
			return err
		}
		defer callers[i].nc.Close()
	}
	delays := make([]time.Duration, o.rounds*largeTasksPerRound)
	for n := range delays {
		owner := callers[n%nodes]
		if err := owner.createTask("large"); err != nil {
			return err
		}
		task, head := owner.task, owner.head
		var sent atomic.Int64
		var readers errgroup.Group
		for _, c := range callers {
			c.task, c.head = task, head
			readers.Go(func() error {
				for ctx.Err() == nil {
					text, err := c.getTask("")
					if err != nil {
						return err
					}
					if stringAfter(text, `"status":"`) != "working" {
						at, err := strconv.ParseInt(stringAfter(text, "sent at "), 10, 64)
						sent.Store(at)
						return err
					}
					time.Sleep(2 * time.Millisecond)
				}
				return ctx.Err()
			})
		}
		if err := readers.Wait(); err != nil {
			return err
		}
		delays[n] = time.Since(time.Unix(0, sent.Load()))
	}
	s := summarise(delays, 0, 0, "")
	line{
		Bench: "task-large", Ours: p50s(s), Unit: "ms at p50", P50: p50s(s), P99: p99s(s), Conns: nodes, Nodes: nodes,
		Conditions: fmt.Sprintf("from the upstream's response of 1 MiB until it has been read on every node, with polls every 2 ms; %d tasks; %s", s.Done, machine()),
	}.print()
	return nil
}
