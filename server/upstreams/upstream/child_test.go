package upstream_test

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// childVariable makes the test binary an MCP server on its standard input.
const childVariable = "MCPRAFT_TEST_CHILD"

func TestMain(m *testing.M) {
	switch role := os.Getenv(childVariable); {
	case strings.HasPrefix(role, "modern"):
		serveModern(role)
		return
	case role != "":
		serveStdio()
		return
	}
	for _, variable := range os.Environ() { // errors and logs name the network settings that a process lacks
		if name, _, _ := strings.Cut(variable, "="); regexp.MustCompile(`(?i)_proxy$|cert|_ca_|registry|index`).MatchString(name) {
			os.Unsetenv(name)
		}
	}
	os.Exit(m.Run())
}

// serveStdio answers what it is called to do by the name of the tool.
func serveStdio() {
	in := bufio.NewReader(os.Stdin)
	subscribed := make(map[string]bool)
	strict := os.Getenv(childVariable) == "strict"
	refuses := os.Getenv(childVariable) == "no key"
	say := func(m *mcp.Message) { fmt.Printf("%s\n", m.Bytes()) }
	if pipe := os.Getenv("INSTALL"); pipe != "" { // until somebody has written to it
		fmt.Fprintln(os.Stderr, "fetching 3 packages")
		_, _ = os.ReadFile(pipe)
	}
	if os.Getenv(childVariable) == "no folder" {
		fmt.Fprintln(os.Stderr, "there is no folder /srv")
		os.Exit(1)
	}
	for {
		line, err := in.ReadBytes('\n')
		if err != nil {
			return
		}
		m, err := mcp.Parse(line, mcp.FromUpstream)
		if err != nil || m.Kind() != mcp.KindRequest {
			continue
		}
		if strict && m.Method() != mcp.Initialize {
			os.Exit(7)
		}
		strict = false
		if refuses {
			say(mcp.Failed(m.ID(), &mcp.Error{Code: -32000, Message: "API_KEY is not set"}))
			continue
		}
		result := "{}"
		uri, _ := mcp.Text(mcp.Field(m.Params(), "uri"))
		switch m.Method() {
		case mcp.ResourcesSub:
			subscribed[uri] = true
		case mcp.ResourcesUnsub:
			delete(subscribed, uri)
		case mcp.Ping:
			if os.Getenv(childVariable) == "no ping" {
				continue
			}
		case mcp.Initialize:
			result = `{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"child","version":"1"}}`
			if len(mcp.Field(m.Params(), "capabilities")) > 2 {
				result = `{"protocolVersion":"none"}` // a shared one must not be told any
			}
		case mcp.ToolsCall:
			name, _ := mcp.Text(mcp.Field(m.Params(), "name"))
			switch name {
			case "touch":
				for uri := range subscribed {
					say(mcp.Notification(mcp.ResourceUpdated, mcp.WithField(nil, mcp.Quote(uri), "uri")))
				}
			case "hold": // answers when somebody has written to a pipe
				go func() {
					_, _ = os.ReadFile(os.Getenv("HOLD"))
					say(mcp.Answer(m.ID(), []byte(`{"held":true}`)))
				}()
				continue
			case "work": // reports progress, and responds once the file in DONE exists
				say(mcp.Notification(mcp.Progress, mcp.WithField([]byte(`{"progress":1}`), mcp.Meta(m.Params(), mcp.MetaProgressToken), mcp.MetaProgressToken)))
				go func() {
					for range time.Tick(10 * time.Millisecond) {
						if _, err := os.Stat(os.Getenv("DONE")); err == nil {
							say(mcp.Answer(m.ID(), []byte(result)))
							return
						}
					}
				}()
				continue
			case "form":
				result = `{"resultType":"input_required","requestState":"s"}`
			case "ignore":
				continue
			case "crash":
				os.Exit(3)
			case "hang":
				say(mcp.Answer(m.ID(), []byte(result)))
				for { // not select {}: without cgo the runtime would take that for a deadlock
					time.Sleep(time.Hour)
				}
			case "garbage":
				fmt.Println("Listening on stdio")
				say(mcp.Notification(mcp.ToolsListChanged, nil))
			case "progress":
				token := mcp.Meta(m.Params(), mcp.MetaProgressToken)
				for i := range 3 {
					params := mcp.WithField(nil, token, mcp.MetaProgressToken)
					say(mcp.Notification(mcp.Progress, mcp.WithField(params, fmt.Append(nil, i), "progress")))
				}
			case "log":
				for _, level := range []string{"debug", "warning"} {
					say(mcp.Notification(mcp.LogMessage, []byte(`{"level":"`+level+`","data":"x"}`)))
				}
			case "ask":
				say(mcp.Request(mcp.NumberID(1), cmp.Or(os.Getenv("ASKS"), mcp.SamplingCreate), nil))
				if line, err = in.ReadBytes('\n'); err != nil {
					return
				}
				result = string(mcp.WithField(nil, mcp.Quote(string(line)), "heard"))
			case "needs sampling":
				result = string(mcp.ToolError("Client does not support sampling."))
			case "large":
				result = string(mcp.WithField(nil, mcp.Quote(strings.Repeat("x", 5<<20)), "text"))
			}
			result = string(mcp.WithField([]byte(result), fmt.Append(nil, os.Getpid()), "pid"))
		}
		say(mcp.Answer(m.ID(), []byte(result)))
	}
}

// A singleNodeClaims assigns all claims to one node until the test changes that.
type singleNodeClaims struct {
	self string

	mu    sync.Mutex
	owner string
	token uint64
	full  error // what Find says; nil: there is room
}

func (o *singleNodeClaims) claim(name string) record.Claim {
	o.mu.Lock()
	defer o.mu.Unlock()
	return record.Claim{Name: name, Node: o.owner, Token: o.token}
}

func (o *singleNodeClaims) Find(_ context.Context, name, _ string, _ int, _ ...string) (record.Claim, error) {
	o.mu.Lock()
	full := o.full
	o.mu.Unlock()
	return o.claim(name), full
}
func (o *singleNodeClaims) Known(name string) (record.Claim, error) { return o.claim(name), nil }

func (o *singleNodeClaims) Held(name string) (uint64, bool) {
	c := o.claim(name)
	return c.Token, c.Node == o.self
}

func (o *singleNodeClaims) Own() ([]record.Claim, error) { return nil, nil }

func (o *singleNodeClaims) Release(context.Context, string, uint64) error { return nil }

func (o *singleNodeClaims) Move(_ context.Context, _ string, _ uint64, _ string) error { return nil }

func (o *singleNodeClaims) refuse(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.full = err
}

func (o *singleNodeClaims) give(node string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.owner = node
	o.token++
}

// A fakePeers delivers calls between the nodes of a test.
type fakePeers struct {
	self  string
	nodes map[string]*fakePeers
	ops   map[uint16]peer.Handler
}

func (p *fakePeers) Handle(op uint16, h peer.Handler) { p.ops[op] = h }

func (p *fakePeers) Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error) {
	if len(body) > 4<<20 {
		return nil, fault.New(fault.TooLarge, "a frame has at most 4 MiB")
	}
	answer, err := p.nodes[node].ops[op](ctx, peer.From{Node: p.self}, body)
	if len(answer) > 4<<20 {
		return nil, fault.New(fault.TooLarge, "a frame has at most 4 MiB")
	}
	return answer, err
}

// stdioNodes are two nodes; all processes are n1's. A session whose id is a URI is
// subscribed to it.
func stdioNodes(t *testing.T, rec record.Upstream, env ...string) (n1, n2 *upstream.Upstreams, offices [2]*singleNodeClaims) {
	t.Helper()
	return stdioNodesWith(t, nil, rec, env...)
}

// stdioNodesWith has both draw on one budget.
func stdioNodesWith(t *testing.T, budget upstream.Budget, rec record.Upstream, env ...string) (n1, n2 *upstream.Upstreams, offices [2]*singleNodeClaims) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	rec.Alias, rec.Transport, rec.Command = "kid", record.TransportStdio, "child"
	command := process.Command{Path: self, Env: append([]string{childVariable + "=1"}, env...)}
	posts := make(map[string]*fakePeers)
	var nodes [2]*upstream.Upstreams
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for i, name := range []string{"n1", "n2"} {
		posts[name] = &fakePeers{self: name, nodes: posts, ops: make(map[uint16]peer.Handler)}
		runner := process.NewRunner(process.Config{})
		offices[i] = &singleNodeClaims{self: name, owner: "n1", token: 1}
		nodes[i] = upstream.NewTest(upstream.TestConfig{
			Budget:   budget,
			Lookup:   func(string) (record.Upstream, error) { return rec, nil },
			Sessions: &sessions{subscribed: func(session, _ string) ([]string, bool) { return []string{session}, strings.Contains(session, "://") }},
			Children: upstream.TestChildren{
				Self: name, Claims: offices[i], Peers: posts[name], Runner: runner,
				Command: func(string) (process.Command, bool) { return command, true },
			},
		})
		running.Go(func() { _ = nodes[i].Run(t.Context()) })
		running.Go(func() { _ = runner.Run(t.Context()) })
	}
	return nodes[0], nodes[1], offices
}

// do calls a tool and gives the result.
func do(t *testing.T, u *upstream.Upstreams, c upstream.Caller, tool string, sink upstream.Sink) ([]byte, error) {
	t.Helper()
	params := []byte(`{"name":"` + tool + `","arguments":{},"_meta":{"progressToken":"mine"}}`)
	answer, err := u.Call(t.Context(), "kid", c, mcp.Request(mcp.NumberID(9), mcp.ToolsCall, params), awaiting(t.Context(), sink))
	if err != nil {
		return nil, err
	}
	if answer.Kind() != mcp.KindResult || answer.ID() != mcp.NumberID(9) {
		t.Fatalf("%s: %s", tool, answer.Bytes())
	}
	return answer.Result(), nil
}

func pidOf(t *testing.T, u *upstream.Upstreams, c upstream.Caller) string {
	t.Helper()
	result, err := do(t, u, c, "pid", nil)
	if err != nil {
		t.Fatal(err)
	}
	return string(mcp.Field(result, "pid"))
}

// A recordingSink records the messages that precede a response.
type recordingSink struct{ progress, logs []string }

func (h *recordingSink) Notification(m *mcp.Message) {
	if m.Method() == mcp.Progress {
		h.progress = append(h.progress, string(mcp.Field(m.Params(), "progressToken"))+string(mcp.Field(m.Params(), "progress")))
	}
	if level, ok := mcp.Text(mcp.Field(m.Params(), "level")); ok && m.Method() == mcp.LogMessage {
		h.logs = append(h.logs, level)
	}
}

func (h *recordingSink) Ask(_ context.Context, m *mcp.Message) (*mcp.Message, error) {
	return mcp.Answer(m.ID(), []byte(`{"roots":[]}`)), nil
}
func (h *recordingSink) Progressed(string, string, mcp.ID) {}

func TestChildIsReachedFromBothNodes(t *testing.T) {
	n1, n2, _ := stdioNodes(t, record.Upstream{})
	caller := upstream.Caller{Session: "a", Capabilities: []byte(`{"roots":{}}`)}
	for _, u := range []*upstream.Upstreams{n1, n2} {
		opened, err := u.Open(t.Context(), "kid", caller)
		if err != nil || opened.Version != "2025-11-25" || opened.Modern {
			t.Fatalf("opened %+v, %v", opened, err)
		}
		h := new(recordingSink)
		if _, err := do(t, u, caller, "progress", h); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(h.progress, " "); got != `"mine"0 "mine"1 "mine"2` {
			t.Errorf("heard %s", got)
		}
		if result, err := do(t, u, caller, "large", nil); err != nil || len(result) < 5<<20 {
			t.Errorf("a large answer: %d bytes, %v", len(result), err)
		}
		if _, err := do(t, u, caller, "garbage", nil); err != nil {
			t.Errorf("with garbage before the answer: %v", err)
		}
		if result, err := do(t, u, caller, "ask", new(recordingSink)); err != nil || !strings.Contains(string(result), "-32601") {
			t.Errorf("a shared process asked and heard %s, %v", result, err)
		}
	}
	if a, b := pidOf(t, n1, caller), pidOf(t, n2, upstream.Caller{Session: "b"}); a != b {
		t.Errorf("processes %s and %s", a, b)
	}
}

func TestLogMessagesOfASharedChildReachTheCallsThatAskedForThem(t *testing.T) {
	n1, n2, _ := stdioNodes(t, record.Upstream{})
	for level, want := range map[string]string{"": "", "debug": "debug warning", "info": "warning", "error": ""} {
		for _, u := range []*upstream.Upstreams{n1, n2} {
			h := new(recordingSink)
			if _, err := do(t, u, upstream.Caller{Session: "a", LogLevel: level}, "log", h); err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(h.logs, " "); got != want {
				t.Errorf("who asks for %q hears %q, want %q", level, got, want)
			}
		}
	}
}

func TestSessionsWithAChildOfTheirOwnAreAsked(t *testing.T) {
	n1, n2, _ := stdioNodes(t, record.Upstream{SessionMode: record.ModePerSession})
	a, b := upstream.Caller{Session: "a"}, upstream.Caller{Session: "b"}
	if pidOf(t, n1, a) != pidOf(t, n2, a) || pidOf(t, n1, a) == pidOf(t, n2, b) {
		t.Error("sessions share what is theirs, or have two")
	}
	for _, u := range []*upstream.Upstreams{n1, n2} {
		if result, err := do(t, u, a, "ask", new(recordingSink)); err != nil || !strings.Contains(string(result), "roots") {
			t.Errorf("asked and heard %s, %v", result, err)
		}
	}
	before := pidOf(t, n1, a)
	n2.Close(t.Context(), "kid", a)
	if pidOf(t, n1, a) == before {
		t.Error("the process of an ended session goes on")
	}
}

func TestReleaseEndsTheChildOfTheSession(t *testing.T) {
	n1, _, _ := stdioNodes(t, record.Upstream{SessionMode: record.ModePerSession})
	caller := upstream.Caller{Session: "a", Principal: record.Principal{Issuer: "i", Subject: "s"}}
	before := pidOf(t, n1, caller)
	n1.Release(caller.Session)
	if pidOf(t, n1, caller) == before {
		t.Error("it goes on")
	}
}

func TestChildThatCrashesIsStartedAgain(t *testing.T) {
	n1, n2, _ := stdioNodes(t, record.Upstream{})
	before := pidOf(t, n2, upstream.Caller{})
	for _, u := range []*upstream.Upstreams{n1, n2} {
		_, err := do(t, u, upstream.Caller{}, "crash", nil)
		if f := fault.As(err); f == nil || f.Kind != fault.OutcomeUnknown || !strings.Contains(f.Message, "the process") || !strings.Contains(f.Hint, "upstreams logs kid") {
			t.Errorf("a call that ended its process: %+v", f)
		}
		if after := pidOf(t, u, upstream.Caller{}); after == before {
			t.Error("it is the same process")
		}
	}
}

func TestWhyAChildCannotBeUsedIsToldByBothNodes(t *testing.T) {
	n1, n2, _ := stdioNodes(t, record.Upstream{FailoverTimeout: 300}, childVariable+"=no key")
	for _, u := range []*upstream.Upstreams{n1, n2} {
		if _, err := u.Open(t.Context(), "kid", upstream.Caller{}); fault.Of(err) != fault.Unreachable || !strings.Contains(fault.As(err).Message, "API_KEY is not set") {
			t.Errorf("a process that refuses: %v", err)
		}
	}
}

func TestChildOutlivesAFullBudget(t *testing.T) {
	budget := semaphore.NewWeighted(1 << 20)
	n1, n2, _ := stdioNodesWith(t, budget, record.Upstream{})
	before := pidOf(t, n1, upstream.Caller{})
	if err := budget.Acquire(t.Context(), 1<<20); err != nil {
		t.Fatal(err)
	}
	for _, u := range []*upstream.Upstreams{n1, n2} {
		if after := pidOf(t, u, upstream.Caller{}); after != before {
			t.Errorf("process %s answers, it was %s", after, before)
		}
	}
}

func TestProcessesAndTheirLogAreToldToOtherNodes(t *testing.T) {
	n1, n2, _ := stdioNodes(t, record.Upstream{})
	pidOf(t, n2, upstream.Caller{})
	_, _ = do(t, n2, upstream.Caller{}, "crash", nil)
	if _, err := do(t, n2, upstream.Caller{}, "garbage", nil); err != nil {
		t.Fatal(err)
	}
	pid := pidOf(t, n2, upstream.Caller{})
	for _, u := range []*upstream.Upstreams{n1, n2} {
		list, err := u.Processes(t.Context(), "n1", "kid")
		if err != nil || len(list) != 1 {
			t.Fatalf("processes %+v, %v", list, err)
		}
		p := list[0]
		if strconv.Itoa(p.PID) != pid || p.Slot != "0" || p.Restarts != 1 || p.Since == 0 || !strings.Contains(p.LastExit, "exit status 3") {
			t.Errorf("process %s is told as %+v", pid, p)
		}
		log, err := u.Log(t.Context(), "n1", "kid", 1)
		if err != nil || len(log.Lines) != 1 || !strings.Contains(log.Lines[0].Text, "Listening on stdio") {
			t.Errorf("log %+v, %v", log, err)
		}
	}
	if list, err := n1.Processes(t.Context(), "n2", "kid"); err != nil || len(list) != 0 {
		t.Errorf("processes of the node that has none: %+v, %v", list, err)
	}
	if s := n1.Stats(); len(s) != 1 || s[0].Processes != 1 || s[0].Transport != record.TransportStdio {
		t.Errorf("stats %+v", s)
	}
}

func TestTheLogOfAProcessThatDidNotStartOutlivesItsClaim(t *testing.T) {
	n1, n2, _ := stdioNodes(t, record.Upstream{SessionMode: record.ModePerSession}, childVariable+"=no folder")
	c := upstream.Caller{Session: "a"}
	if _, err := n2.Open(t.Context(), "kid", c); fault.Of(err) != fault.Unavailable {
		t.Errorf("opened: %v", err)
	}
	n2.Close(t.Context(), "kid", c)
	if list, err := n1.Processes(t.Context(), "n1", "kid"); err != nil || len(list) != 0 {
		t.Errorf("processes %+v, %v", list, err)
	}
	log, err := n2.Log(t.Context(), "n1", "kid", 100)
	if err != nil || len(log.Lines) == 0 || log.Lines[0].Text != "there is $"+childVariable+" /srv" { // it printed the value
		t.Errorf("log %+v, %v", log, err)
	}
}

func TestThePoolOfAStdioServerIsItsProcesses(t *testing.T) {
	n1, _, offices := stdioNodes(t, record.Upstream{SessionMode: record.ModePerSession, Pool: record.Pool{Size: 2, MaxOverflow: 1}})
	offices[0].refuse(fault.New(fault.Quota, "2 of the 3 processes are yours"))
	if _, err := n1.Open(t.Context(), "kid", upstream.Caller{Session: "a"}); fault.Of(err) != fault.Quota {
		t.Errorf("opened: %v", err)
	}
	if s := n1.Stats()[0]; s.Size != 2 || s.MaxOverflow != 1 || s.Refused != 1 {
		t.Errorf("stats %+v", s)
	}
}

func TestChildRunsNothingWithoutItsClaim(t *testing.T) {
	n1, n2, offices := stdioNodes(t, record.Upstream{FailoverTimeout: 300})
	pidOf(t, n1, upstream.Caller{})
	offices[0].give("n2") // n2 still believes that it is n1's
	begun := time.Now()
	if _, err := do(t, n2, upstream.Caller{}, "pid", nil); fault.Of(err) != fault.Unavailable {
		t.Errorf("after %v: %v", time.Since(begun), err)
	}
	offices[1].give("n2")
	if pidOf(t, n1, upstream.Caller{}) != pidOf(t, n2, upstream.Caller{}) {
		t.Error("there are two processes")
	}
}
