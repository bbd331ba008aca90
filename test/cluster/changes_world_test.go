package cluster

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// A service is an HTTP server outside the cluster, whose behavior a test can replace.
type service struct {
	URL     string
	usual   http.HandlerFunc
	current atomic.Pointer[http.HandlerFunc]
}

func startService(t *testing.T, usual http.HandlerFunc) *service {
	s := &service{usual: usual}
	s.current.Store(&usual)
	server := clustertest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*s.current.Load())(w, r) }))
	t.Cleanup(server.Close)
	s.URL = server.URL
	return s
}

// become replaces the behavior of s until undo is called.
func (s *service) become(h http.HandlerFunc) (undo func()) {
	s.current.Store(&h)
	return func() { s.current.Store(&s.usual) }
}

func responding(status int, contentType, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", contentType)
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

// failingLike is serveFaults with a tool good that fails like the given tool.
func failingLike(tool string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(bytes.Replace(body, []byte(`"good"`), []byte(`"`+tool+`"`), 1)))
		serveFaults(w, r)
	}
}

// rewritten is serveFaults with a replacement in its responses.
func rewritten(old, replacement string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		usual := httptest.NewRecorder()
		serveFaults(usual, r)
		responding(usual.Code, "application/json", strings.ReplaceAll(usual.Body.String(), old, replacement))(w, r)
	}
}

// reportingProgress is serveFaults with a tool hang that reports progress.
func reportingProgress(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	if r.Body = io.NopCloser(bytes.NewReader(body)); !bytes.Contains(body, []byte(`"hang"`)) {
		serveFaults(w, r)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	for step := 1; wait.Sleep(r.Context(), 5*time.Second) == nil; step++ {
		fmt.Fprintf(w, `data: {"jsonrpc":"2.0","method":"notifications/progress","params":{"progressToken":%s,"progress":%d}}`+"\n\n", mcp.Field(body, "params", "_meta", "progressToken"), step)
		w.(http.Flusher).Flush()
	}
}

// An installation is a working cluster with two users, and the things outside that it depends on.
type installation struct {
	*scimCluster
	crm, api, hook, tokens, sso *service
	users                       []string // their tokens
	tool                        string   // that the users call
}

func newInstallation(t *testing.T, nodes int) *installation {
	w := &installation{scimCluster: newSCIMCluster(t, "e2e", "https://idp.example"), tool: "crm__good"}
	if nodes == 1 {
		w.Nodes = w.Nodes[:1]
		w.Configure(w.Nodes[0], 1, 0)
	}
	w.crm, w.api = startService(t, serveFaults), startService(t, responding(http.StatusOK, "application/json", "{}"))
	w.hook = startService(t, responding(http.StatusOK, "application/json", `{"decision":true}`))
	w.tokens = startService(t, responding(http.StatusOK, "application/json", `{"access_token":"abcdefgh","token_type":"Bearer","expires_in":1}`))
	w.sso = startService(t, serveSSO)
	return w
}

func (w *installation) start(settings ...string) {
	for _, setting := range settings {
		w.Settings = append(w.Settings, w.fill(setting))
	}
	w.StartAll()
	w.AwaitClusterVersion(fsm.MaxVersion)
	w.users = []string{w.Must("token", "create", "ann"), w.Must("token", "create", "bob")}
	w.run("upstreams add crm {crm}")
}

func (w *installation) fill(text string) string {
	return strings.NewReplacer("{dir}", w.Dir, "{crm}", w.crm.URL, "{api}", w.api.URL, "{hook}", w.hook.URL, "{tokens}", w.tokens.URL, "{sso}", w.sso.URL).Replace(text)
}

func (w *installation) run(lines ...string) {
	w.T.Helper()
	for _, line := range lines {
		w.Must(strings.Fields(w.fill(line))...)
	}
}

// call calls a tool, and gives up after 30 seconds, as clients do. It returns the response.
func (w *installation) call(token, tool string) string {
	ctx, cancel := context.WithTimeout(w.T.Context(), 30*time.Second)
	defer cancel()
	params := fmt.Appendf(nil, `{"name":%q,"arguments":{},"_meta":{%q:%q,%q:{},"progressToken":1}}`, tool, mcp.MetaProtocolVersion, goclient.ModernEra, mcp.MetaClientCapabilities)
	r, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+w.Nodes[0].MCP+"/mcp", bytes.NewReader(mcp.Request(mcp.NumberID(1), mcp.ToolsCall, params).Bytes()))
	r.Header = http.Header{
		"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"},
		"Mcp-Protocol-Version": {goclient.ModernEra}, "Mcp-Method": {mcp.ToolsCall}, "Mcp-Name": {tool},
	}
	return bodyOrError(http.DefaultClient.Do(r))
}

func bodyOrError(res *http.Response, err error) string {
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	return string(body)
}

// work makes each user call the tool three times, and reports whether all calls have succeeded.
func (w *installation) work() bool {
	var failed atomic.Bool
	var calls sync.WaitGroup
	for _, token := range slices.Repeat(w.users, 3) {
		time.Sleep(time.Second)
		calls.Go(func() {
			if response := w.call(token, w.tool); !strings.Contains(response, `"result"`) || strings.Contains(response, `"isError":true`) {
				failed.Store(true)
			}
		})
	}
	calls.Wait()
	return !failed.Load()
}

// problems returns the entries of status that are not notices, and the series of the gauge for such entries.
func (w *installation) problems() (list []adminapi.Problem, series []string) {
	var s adminapi.ClusterStatus
	w.DecodeRun(&s, []string{"status", "--addr", w.Nodes[0].Admin, "--token", w.Token}, func(args ...string) (string, string, int) {
		return clustertest.RunCLI(w.T, w.Dir, args...) // Run waits for nodes that may never catch up
	})
	r, _ := http.NewRequestWithContext(w.T.Context(), http.MethodGet, "http://"+w.Nodes[0].Admin+"/metrics", http.NoBody)
	r.Header.Set("Authorization", "Bearer "+w.Token)
	metrics := bodyOrError(http.DefaultClient.Do(r))
	if !strings.Contains(metrics, "\nmcpraft_problems{") {
		w.T.Fatalf("the gauge is missing: %.200s", metrics)
	}
	for line := range strings.Lines(metrics) {
		if strings.HasPrefix(line, "mcpraft_problems{") && !strings.HasSuffix(line, " 0\n") && !strings.Contains(line, `"notice"`) {
			series = append(series, line)
		}
	}
	return slices.DeleteFunc(s.Attention, func(p adminapi.Problem) bool { return p.Level == adminapi.ProblemNotice }), series
}

// await lets the users work until done returns true, for up to 20 minutes.
func (w *installation) await(what string, done func(worked bool, list []adminapi.Problem, series []string) bool) {
	w.T.Helper()
	for began := time.Now(); ; time.Sleep(time.Since(began) / 2) {
		worked := w.work()
		list, series := w.problems()
		if done(worked, list, series) {
			return
		}
		if time.Since(began) > 20*time.Minute {
			w.T.Fatalf("gave up waiting until %s: calls succeed: %v; status: %v; gauge: %q", what, worked, list, series)
		}
	}
}

func (w *installation) awaitHealth() {
	w.T.Helper()
	w.await("everything is healthy", func(worked bool, list []adminapi.Problem, series []string) bool {
		return worked && len(list)+len(series) == 0
	})
}

// replaceFile replaces a file or directory with a file that has the given text, until undo is called.
func (w *installation) replaceFile(name, text string) (undo func()) {
	path := filepath.Join(w.Dir, name)
	clustertest.MoveFile(w.T, path, path+".aside")
	w.WriteFile(name, text)
	return func() {
		if err := os.Remove(path); err != nil {
			w.T.Fatal(err)
		}
		clustertest.MoveFile(w.T, path+".aside", path)
	}
}

// issue writes a certificate and its key to the files NAME.crt and NAME.key.
func (w *installation) issue(name string, validity time.Duration) {
	pair, err := w.CA.Issue("n1", []string{"127.0.0.1"}, validity)
	if err == nil {
		err = pair.Write(filepath.Join(w.Dir, name+".crt"), filepath.Join(w.Dir, name+".key"), true)
	}
	if err != nil {
		w.T.Fatal(err)
	}
}
