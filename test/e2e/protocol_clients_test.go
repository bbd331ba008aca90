package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
)

// A clientJob is the work of one official client: it connects, lists the tools and makes its calls
// in order. test/peers/jobs.mjs and test/python/jobs.py read jobs and print reports as JSON.
type clientJob struct {
	Client string       `json:"client"` // the scripts document their names
	URL    string       `json:"url"`
	Token  string       `json:"token"`
	Calls  []clientCall `json:"calls"`

	// Action is the response to elicitations: accept, decline or cancel. With "late", the client
	// accepts after it is released. With "abort", it cancels each task.
	Action string `json:"action"`

	// Force makes a legacy client request a task even if the listed tool has no task support.
	Force bool `json:"force"`

	mode fakeserver.Mode
	key  string
}

type clientCall struct {
	Tool      string     `json:"tool"`
	Arguments jsonObject `json:"arguments"`
}

type clientReport struct {
	Error   string // the client could not connect or list the tools
	Era     string
	Tools   []string
	Results []clientResult
}

type clientResult struct {
	toolOutcome
	Task bool // the call returned a task
}

// A jobRunner starts jobs concurrently. The returned function releases the late responses and waits
// for the reports.
type jobRunner func(t *testing.T, jobs []clientJob) (finish func() []clientReport)

func typeScriptJobs(t *testing.T, jobs []clientJob) func() []clientReport {
	return scriptJobs(t, jobs, nodeBinary(t), peerFile(t, "jobs.mjs"))
}

func pythonJobs(t *testing.T, jobs []clientJob) func() []clientReport {
	return scriptJobs(t, jobs, python(t, "sdk1"), "-B", pythonFile(t, "jobs.py"))
}

func scriptJobs(t *testing.T, jobs []clientJob, interpreter string, args ...string) func() []clientReport {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	t.Cleanup(cancel)
	var stdout, stderr output
	cmd := exec.CommandContext(ctx, interpreter, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = environment(t.TempDir()), &stdout, &stderr
	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	_ = json.NewEncoder(stdin).Encode(jobs) // if the script has exited, Wait fails
	return func() (reports []clientReport) {
		t.Helper()
		_, _ = io.WriteString(stdin, "release\n")
		if err := cmd.Wait(); err != nil || json.Unmarshal([]byte(stdout.String()), &reports) != nil || len(reports) != len(jobs) {
			t.Fatalf("the script failed: %v\n%s\n%s", err, stdout.String(), lastLines(stderr.String(), 30))
		}
		return reports
	}
}

// goJobs runs jobs with the Go SDK. For the names of the clients, see connectGo.
func goJobs(t *testing.T, jobs []clientJob) func() []clientReport {
	reports, release := make([]clientReport, len(jobs)), make(chan struct{})
	var all sync.WaitGroup
	for i, job := range jobs {
		all.Go(func() {
			session, err := connectGo(t.Context(), job.URL, job.Token, job.Client, func(context.Context) *mcp.ElicitResult {
				switch job.Action {
				case "decline", "cancel":
					return &mcp.ElicitResult{Action: job.Action}
				case "late":
					select {
					case <-release:
					case <-t.Context().Done():
					}
				}
				return &mcp.ElicitResult{Action: "accept", Content: jsonObject{"name": "Ada"}}
			})
			if err != nil {
				reports[i].Error = err.Error()
				return
			}
			defer session.Close()
			reports[i].Era = session.InitializeResult().ProtocolVersion
			for _, call := range job.Calls {
				reports[i].Results = append(reports[i].Results, callGo(t.Context(), session, call))
			}
		})
	}
	return func() []clientReport {
		close(release)
		all.Wait()
		return reports
	}
}

// connectGo connects a client of the Go SDK. The client "legacy" uses that era, "auto" prefers the
// modern era, and "auto-tasks" also declares the tasks extension, which the SDK does not implement.
func connectGo(ctx context.Context, url, token, name string, respond func(context.Context) *mcp.ElicitResult) (*mcp.ClientSession, error) {
	era, options := modernEra, &mcp.ClientOptions{
		ElicitationHandler: func(ctx context.Context, _ *mcp.ElicitRequest) (*mcp.ElicitResult, error) { return respond(ctx), nil },
	}
	switch name {
	case "legacy":
		era = legacyEra
	case "auto-tasks":
		options.Capabilities = &mcp.ClientCapabilities{Extensions: jsonObject{"io.modelcontextprotocol/tasks": jsonObject{}}}
	}
	client := mcp.NewClient(&mcp.Implementation{Name: name, Version: "1"}, options)
	transport := &mcp.StreamableClientTransport{Endpoint: url, HTTPClient: bearerClient(token), MaxRetries: 10}
	return client.Connect(ctx, transport, &mcp.ClientSessionOptions{ProtocolVersion: era})
}

func callGo(ctx context.Context, session *mcp.ClientSession, call clientCall) (r clientResult) {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	result, err := session.CallTool(ctx, &mcp.CallToolParams{Name: call.Tool, Arguments: call.Arguments})
	if err != nil {
		r.Error = err.Error()
		return r
	}
	for _, content := range result.Content {
		r.Text += content.(*mcp.TextContent).Text
	}
	r.IsError = result.IsError
	return r
}

// job returns a job with one call to a fake server. Its balancer serves no other client, so each
// request goes to the next node.
func (c *fakeCluster) job(client string, mode fakeserver.Mode, at upstreamPath, tool, action string, seconds int) clientJob {
	c.jobs++
	key := fmt.Sprintf("job %d: %s client, %s server at %s, %s, %s", c.jobs, client, mode, at.path, tool, action)
	return clientJob{
		Client: client, URL: startBalancer(c.t, "", c.mcp()...).URL + at.path, Token: c.token, Action: action, Force: mode != fakeserver.Legacy,
		Calls: []clientCall{{at.prefix + tool, jsonObject{"key": key, "seconds": seconds}}}, mode: mode, key: key,
	}
}

// TestOfficialClientsRespondToElicitations includes clients that declare the tasks extension,
// because the gateway offers the modern era for a legacy server only to those clients.
func TestOfficialClientsRespondToElicitations(t *testing.T) {
	t.Parallel()
	runElicitations(t, clientSet{goJobs, "legacy auto auto-tasks"}, clientSet{typeScriptJobs, "sdk1 legacy auto client-tasks"})
}

func TestPythonClientRespondsToElicitations(t *testing.T) {
	python(t, "sdk1")
	runElicitations(t, clientSet{pythonJobs, "python"})
}

// A clientSet has the names of the clients of one language, separated by spaces.
type clientSet struct {
	run   jobRunner
	names string
}

// runElicitations has a second cluster for late responses, because a short timeout would also end
// other calls on a busy machine.
func runElicitations(t *testing.T, sets ...clientSet) {
	for actions, timeout := range map[string]string{"accept decline cancel": "15m", "late": "1s"} {
		t.Run(actions, func(t *testing.T) {
			c := startFakeCluster(t, "mcp.input_timeout="+timeout, "mcp.tasks.promote_after=0s")
			var checks []func()
			for _, set := range sets {
				checks = append(checks, c.startElicitations(set, actions))
			}
			if actions == "late" {
				c.awaitInputTimeout()
			}
			for _, check := range checks {
				check()
			}
		})
	}
}

// awaitInputTimeout returns when all elicitations that are open now have timed out.
func (c *fakeCluster) awaitInputTimeout() {
	pause(c.t.Context(), time.Second) // a margin for nodes that are slower than the first node
	client := &rawClient{upstreamPath: pathsOf(fakeserver.Legacy)[0], token: c.token, era: modernEra}
	client.must(c.t, c.mcp()[0], "tools/call", client.toolCall("ask", jsonObject{"key": "abandoned"}))
	eventually(c.t, "the gateway cancels an abandoned call", func() bool { return c.fakes[fakeserver.Legacy].Record("abandoned").Canceled == 1 })
}

// startElicitations starts a call for every client, era of the server, endpoint and action, and
// waits for the elicitations. The returned function releases the late responses and checks all calls.
func (c *fakeCluster) startElicitations(set clientSet, actions string) (check func()) {
	t := c.t
	var jobs []clientJob
	for client := range strings.FieldsSeq(set.names) {
		for _, mode := range []fakeserver.Mode{fakeserver.Legacy, fakeserver.Modern} {
			for _, at := range pathsOf(mode) {
				for action := range strings.FieldsSeq(actions) {
					jobs = append(jobs, c.job(client, mode, at, "ask", action, 0))
				}
			}
		}
	}
	finish := set.run(t, jobs)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for _, job := range jobs { // after a timeout, the reports show why a client made no call
		for c.fakes[job.mode].Record(job.key).Requests == 0 && pause(ctx, 20*time.Millisecond) {
		}
	}
	return func() {
		for i, report := range finish() {
			job := jobs[i]
			if report.Error != "" {
				t.Errorf("%s: %s", job.key, report.Error)
				continue
			}
			got, record := report.Results[0], c.fakes[job.mode].Record(job.key)
			if strings.HasSuffix(job.Client, "tasks") && report.Era != modernEra {
				t.Errorf("%s: the client negotiated %s, want %s", job.key, report.Era, modernEra)
			}
			want := fakeserver.Record{Starts: 1, Requests: 1, Responses: 1}
			ok := !got.IsError && strings.Contains(got.Text, `"action":"`+strings.Replace(job.Action, "late", "accept", 1)) &&
				strings.Contains(got.Text, "Ada") == (job.Action == "accept" || job.Action == "late")
			if acrossEras := (report.Era == modernEra) != (job.mode == fakeserver.Modern); acrossEras && job.Action == "late" {
				ok, want.Responses = got.Error != "" || got.IsError, 0 // within one era, the server decides how long it waits
				if job.mode == fakeserver.Legacy {
					want.Canceled, want.Responses = 1, record.Responses // the gateway may also reject the request
				}
			}
			if !ok || record != want {
				t.Errorf("%s, in %s: the call returned %+v; the upstream recorded %+v, want %+v", job.key, report.Era, got, record, want)
			}
		}
	}
}

func TestOfficialClientsRunTasks(t *testing.T) {
	t.Parallel()
	runTasks(t, typeScriptJobs, "sdk1-tasks", "client-tasks", "ext-tasks-legacy", "ext-tasks-modern")
}

func TestPythonClientRunsTasks(t *testing.T) {
	python(t, "sdk1")
	runTasks(t, pythonJobs, "python-tasks")
}

// runTasks runs a task that completes, fails, requests input or is canceled, for every client,
// fake server and endpoint.
func runTasks(t *testing.T, run jobRunner, clients ...string) {
	c := startFakeCluster(t)
	var jobs []clientJob
	for _, client := range clients {
		for _, mode := range fakeserver.Modes {
			for _, at := range pathsOf(mode) {
				if client == "python-tasks" && mode == fakeserver.Plain && at.prefix == "" {
					continue // neither the client nor the server declares tasks, so the session has none
				}
				jobs = append(jobs, c.job(client, mode, at, "slow_compute", "accept", 2), c.job(client, mode, at, "slow_compute", "abort", 600),
					c.job(client, mode, at, "failing_job", "accept", 0))
				if client != "ext-tasks-legacy" { // it does not call tasks/result while a task requires input
					jobs = append(jobs, c.job(client, mode, at, "confirm_delete", "accept", 0))
				}
			}
		}
	}
	for i, report := range run(t, jobs)() {
		job := jobs[i]
		if report.Error != "" {
			t.Errorf("%s: %s", job.key, report.Error)
			continue
		}
		got, ok := report.Results[0], false
		switch tool := job.Calls[0].Tool; {
		case job.Action == "abort":
			if ok = got.Text == "cancelled"; ok {
				eventually(t, job.key+" ends at the upstream", func() bool {
					record := c.fakes[job.mode].Record(job.key)
					return record.Canceled == record.Starts // a task can be canceled before its call is sent
				})
			}
		case strings.HasSuffix(tool, "slow_compute"):
			ok = !got.IsError && got.Text == "computed "+job.key
		case strings.HasSuffix(tool, "failing_job"):
			ok = got.IsError && got.Text == "the job failed" ||
				job.Client == "ext-tasks-legacy" && strings.HasPrefix(got.Error, "TaskFailedError") // it does not read the result
		default:
			ok = !got.IsError && strings.Contains(got.Text, `"confirm":true`)
		}
		if !ok || !got.Task {
			t.Errorf("%s, in %s: the call returned %+v", job.key, report.Era, got)
		}
		if job.Action != "abort" {
			c.wantOneStart(job.mode, job.key)
		}
	}
}

// referenceCalls has the arguments for each tool of the reference server, and a part of its result.
var referenceCalls = map[string]struct {
	arguments jsonObject
	want      string
}{
	"echo":                           {jsonObject{"message": "hello"}, "hello"},
	"get-annotated-message":          {jsonObject{"messageType": "success"}, "success"},
	"get-env":                        {jsonObject{}, "PATH"},
	"get-resource-links":             {jsonObject{}, "resource links"},
	"get-resource-reference":         {jsonObject{}, "Resource 1"},
	"get-roots-list":                 {jsonObject{}, "file:///work"},
	"get-structured-content":         {jsonObject{"location": "Chicago"}, "temperature"},
	"get-sum":                        {jsonObject{"a": 2, "b": 40}, "42"},
	"get-tiny-image":                 {jsonObject{}, "image"},
	"gzip-file-as-resource":          {jsonObject{"data": "data:text/plain,hello"}, ""},
	"simulate-research-query":        {jsonObject{"topic": "python", "ambiguous": true}, "Research Report: python (snake)"},
	"toggle-simulated-logging":       {jsonObject{}, "logging"},
	"toggle-subscriber-updates":      {jsonObject{}, "resource"},
	"trigger-elicitation-request":    {jsonObject{}, "Ada"},
	"trigger-long-running-operation": {jsonObject{"duration": 0.1, "steps": 1}, "completed"},
	"trigger-sampling-request":       {jsonObject{"prompt": "Name a color"}, "blue"},
	"trigger-url-elicitation":        {jsonObject{"url": "https://example.test/consent"}, "completed"},
}

// TestEveryOfficialToolIsCallable lists and calls all tools of the reference server, over HTTP and
// stdio and at both endpoints, with clients of both eras with and without support for tasks.
func TestEveryOfficialToolIsCallable(t *testing.T) {
	t.Parallel()
	c := NewCluster(t, "e2e", 3)
	c.programs(t.TempDir())
	c.StartAll()
	c.awaitClusterVersion(fsm.MaxVersion)
	_, port, _ := net.SplitHostPort(freePorts(t, 1)[0])
	url := startReference(t, port)
	c.must("upstreams", "add", "official", url)
	c.must("upstreams", "add", "percall", url, "--session-mode", "per_call")
	c.addCommand("everything", "--isolation", "per_session", "--pool-size", "32") // a shared process gets no client capabilities
	c.Listed(3)

	names := slices.Sorted(maps.Keys(referenceCalls))
	jobs := []clientJob{{Client: "sdk1-tasks", URL: url, Calls: []clientCall{}}} // lists the tools without the gateway
	add := func(client, upstream string, tools ...string) {
		for _, at := range pathsOf(upstream) {
			job := clientJob{Client: client, URL: startBalancer(t, "", c.mcp()...).URL + at.path, Action: "accept", key: client + " at " + at.path}
			job.Token = strings.TrimSpace(c.must("token", "create", fmt.Sprint("user-", len(jobs))))
			for _, name := range tools {
				job.Calls = append(job.Calls, clientCall{at.prefix + name, referenceCalls[name].arguments})
			}
			jobs = append(jobs, job)
		}
	}
	for _, client := range []string{"sdk1", "sdk1-tasks", "client-tasks"} {
		add(client, "official", names...)
		add(client, "everything", names...)
	}
	add("sdk1-default", "official", "simulate-research-query")
	add("sdk1-default", "everything", "simulate-research-query")
	add("client-tasks", "percall", "get-roots-list")

	reports := typeScriptJobs(t, jobs)()
	if slices.Sort(reports[0].Tools); !slices.Equal(reports[0].Tools, names) {
		t.Errorf("the server reports %+v, want the tools %v", reports[0], names)
	}
	for i, report := range reports {
		job := jobs[i]
		if report.Error != "" {
			t.Errorf("%s: %s", job.key, report.Error)
		}
		for j, got := range report.Results {
			tool := job.Calls[j].Tool
			if !slices.Contains(report.Tools, tool) {
				t.Errorf("%s: %s is not listed", job.key, tool)
			}
			name := tool[strings.LastIndex(tool, "_")+1:]
			wantTask := name == "simulate-research-query" && job.Client != "sdk1"
			want := referenceCalls[name].want
			if job.Client == "sdk1-default" { // the server cannot elicit an interpretation
				want = strings.TrimSuffix(want, " (snake)")
			}
			if got.Error != "" || got.IsError || !strings.Contains(got.Text, want) || wantTask && !got.Task {
				t.Errorf("%s: %s returned %.300v", job.key, tool, got)
			}
		}
	}
}
