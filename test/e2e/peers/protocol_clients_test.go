package peers

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
)

func typeScriptJobs(t *testing.T, jobs []fixture.Job) func() []fixture.JobReport {
	return fixture.ScriptJobs(t, jobs, nodejs.Binary(t), nodejs.PeerFile(t, "jobs.mjs"))
}

// goJobs runs jobs with the Go SDK. For the names of the clients, see ConnectAs.
func goJobs(t *testing.T, jobs []fixture.Job) func() []fixture.JobReport {
	reports, release := make([]fixture.JobReport, len(jobs)), make(chan struct{})
	var all sync.WaitGroup
	for i, job := range jobs {
		all.Go(func() {
			session, err := goclient.ConnectAs(t.Context(), job.URL, job.Token, job.Client, func(context.Context) *mcp.ElicitResult {
				switch job.Action {
				case "decline", "cancel":
					return &mcp.ElicitResult{Action: job.Action}
				case "late":
					select {
					case <-release:
					case <-t.Context().Done():
					}
				}
				return &mcp.ElicitResult{Action: "accept", Content: goclient.Object{"name": "Ada"}}
			})
			if err != nil {
				reports[i].Error = err.Error()
				return
			}
			defer session.Close()
			reports[i].Era = session.InitializeResult().ProtocolVersion
			for _, call := range job.Calls {
				reports[i].Results = append(reports[i].Results, goclient.CallTool(t.Context(), session, call))
			}
		})
	}
	return func() []fixture.JobReport {
		close(release)
		all.Wait()
		return reports
	}
}

// TestOfficialClientsRespondToElicitations includes clients that declare the tasks extension,
// because the gateway offers the modern era for a legacy server only to those clients.
func TestOfficialClientsRespondToElicitations(t *testing.T) {
	t.Parallel()
	fixture.RunElicitations(t, fixture.ClientSet{Run: goJobs, Names: "legacy auto auto-tasks"}, fixture.ClientSet{Run: typeScriptJobs, Names: "sdk1 legacy auto client-tasks"})
}

func TestOfficialClientsRunTasks(t *testing.T) {
	t.Parallel()
	fixture.RunTasks(t, typeScriptJobs, "sdk1-tasks", "client-tasks", "ext-tasks-legacy", "ext-tasks-modern")
}

// referenceCalls has the arguments for each tool of the reference server, and a part of its result.
var referenceCalls = map[string]struct {
	arguments goclient.Object
	want      string
}{
	"echo":                           {goclient.Object{"message": "hello"}, "hello"},
	"get-annotated-message":          {goclient.Object{"messageType": "success"}, "success"},
	"get-env":                        {goclient.Object{}, "PATH"},
	"get-resource-links":             {goclient.Object{}, "resource links"},
	"get-resource-reference":         {goclient.Object{}, "Resource 1"},
	"get-roots-list":                 {goclient.Object{}, "file:///work"},
	"get-structured-content":         {goclient.Object{"location": "Chicago"}, "temperature"},
	"get-sum":                        {goclient.Object{"a": 2, "b": 40}, "42"},
	"get-tiny-image":                 {goclient.Object{}, "image"},
	"gzip-file-as-resource":          {goclient.Object{"data": "data:text/plain,hello"}, ""},
	"simulate-research-query":        {goclient.Object{"topic": "python", "ambiguous": true}, "Research Report: python (snake)"},
	"toggle-simulated-logging":       {goclient.Object{}, "logging"},
	"toggle-subscriber-updates":      {goclient.Object{}, "resource"},
	"trigger-elicitation-request":    {goclient.Object{}, "Ada"},
	"trigger-long-running-operation": {goclient.Object{"duration": 0.1, "steps": 1}, "completed"},
	"trigger-sampling-request":       {goclient.Object{"prompt": "Name a color"}, "blue"},
	"trigger-url-elicitation":        {goclient.Object{"url": "https://example.test/consent"}, "completed"},
}

// TestEveryOfficialToolIsCallable lists and calls all tools of the reference server, over HTTP and
// stdio and at both endpoints, with clients of both eras with and without support for tasks.
func TestEveryOfficialToolIsCallable(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	writeOfficialCommands(c, t.TempDir())
	c.StartAll()
	c.AwaitClusterVersion(fsm.MaxVersion)
	_, port, _ := net.SplitHostPort(clustertest.FreeAddrs(t, 1)[0])
	url := startReference(t, port)
	c.Must("upstreams", "add", "official", url)
	c.Must("upstreams", "add", "percall", url, "--session-mode", "per_call")
	c.AddCommand("everything", "--isolation", "per_session", "--pool-size", "32") // a shared process gets no client capabilities
	fixture.AwaitListed(c, 3)

	names := slices.Sorted(maps.Keys(referenceCalls))
	jobs := []fixture.Job{{Client: "sdk1-tasks", URL: url, Calls: []goclient.Call{}}} // lists the tools without the gateway
	add := func(client, upstream string, tools ...string) {
		for _, at := range goclient.PathsOf(upstream) {
			job := fixture.Job{Client: client, URL: fakes.StartBalancer(t, "", c.MCPAddrs()...).URL + at.Path, Action: "accept", Key: client + " at " + at.Path}
			job.Token = strings.TrimSpace(c.Must("token", "create", fmt.Sprint("user-", len(jobs))))
			for _, name := range tools {
				job.Calls = append(job.Calls, goclient.Call{Tool: at.Prefix + name, Arguments: referenceCalls[name].arguments})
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
			t.Errorf("%s: %s", job.Key, report.Error)
		}
		for j, got := range report.Results {
			tool := job.Calls[j].Tool
			if !slices.Contains(report.Tools, tool) {
				t.Errorf("%s: %s is not listed", job.Key, tool)
			}
			name := tool[strings.LastIndex(tool, "_")+1:]
			wantTask := name == "simulate-research-query" && job.Client != "sdk1"
			want := referenceCalls[name].want
			if job.Client == "sdk1-default" { // the server cannot elicit an interpretation
				want = strings.TrimSuffix(want, " (snake)")
			}
			if got.Error != "" || got.IsError || !strings.Contains(got.Text, want) || wantTask && !got.Task {
				t.Errorf("%s: %s returned %.300v", job.Key, tool, got)
			}
		}
	}
}
