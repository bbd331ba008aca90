package e2e

import (
	"bytes"
	"crypto/sha512"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// eighthReleaseOrigin is the address of the issuer, the upstreams and the npm registry in testdata/e9e9f9f0.
const eighthReleaseOrigin = "127.0.0.1:25900"

// TestStoredDataOfE9e9f9f0Opens opens a data directory, the homes of stdio servers, the backups and the archived
// log of that release, and uses the records of cluster version 8. The subtests run in sequence because they
// share the stored address.
func TestStoredDataOfE9e9f9f0Opens(t *testing.T) {
	t.Parallel()
	sandboxCommand(t, "", "") // skips the test without a sandbox
	if _, err := exec.LookPath("npm"); err != nil {
		prereq.Missing(t, "this test needs Node.js with npm")
	}
	services := startEighthReleaseServices(t)
	open := func(t *testing.T, archives ...string) eighthReleaseNode {
		services.setNewTool(false)
		return eighthReleaseNode{servedNode{storedNode: newStoredNode(t, eighthRelease, archives...)}, services}
	}
	t.Run("data", func(t *testing.T) {
		s := open(t, "data.tar.gz", "homes.tar.gz", "backup.tar.gz")
		s.startHeld(8)
		s.checkRecords()
		s.checkLostCall()
		s.checkHomes()
		s.Must("upstreams", "upgrade", "db", "--to", "1.0.0", "--yes")
		s.checkPackage("1.0.0", "1.0.0")
		s.Must("audit", "verify")
	})
	t.Run("backup", func(t *testing.T) {
		s := open(t, "backup.tar.gz")
		s.restoreLastBackup(2, "--keep-revocations")
		s.startHeld(8, fsm.MinVersion) // a restore can raise the version
		s.checkRecords()
		if notes, ok := s.text(s.userToken("ann", "/staff"), "notebook", "notes"); ok {
			t.Errorf("a call without the user's home returned %q, want a failure", notes)
		}
	})
	t.Run("log", func(t *testing.T) {
		s := open(t, "backup.tar.gz", "homes.tar.gz")
		s.replayLog(2, "--keep-revocations")
		s.startHeld(8, fsm.MinVersion)
		s.checkRecords()
		s.checkHomes()
	})
}

// An eighthReleaseNode is a copy of testdata/e9e9f9f0.
type eighthReleaseNode struct {
	servedNode
	services *eighthReleaseServices
}

// userToken returns a JWT of the stored issuer.
func (s eighthReleaseNode) userToken(user, group string) string {
	s.T.Helper()
	return s.tokenOf(user, goclient.Object{"iss": "http://" + eighthReleaseOrigin, "groups": []string{group}})
}

// text calls a tool, and returns the text of its result. It reports whether the call has succeeded.
func (s eighthReleaseNode) text(token, server, tool string) (text string, ok bool) {
	s.T.Helper()
	client := &goclient.Raw{UpstreamPath: goclient.PathsOf(server)[0], Token: token, Era: goclient.ModernEra}
	response := client.Must(s.T, s.Nodes[0].MCP, "tools/call", client.ToolCall(tool, goclient.Object{}))
	if response.Result.IsError || len(response.Result.Content) == 0 {
		return "", false
	}
	return response.Result.Content[0].Text, true
}

// sent calls a tool of an HTTP server. It returns the path and the query that the server has received, or ""
// if the call has not run.
func (s eighthReleaseNode) sent(token, server, tool string) string {
	s.T.Helper()
	s.services.takeCall()
	s.text(token, server, tool)
	return s.services.takeCall()
}

// awaitSent is like sent, but repeats the call until it runs.
func (s eighthReleaseNode) awaitSent(token, server, tool string) (uri string) {
	s.T.Helper()
	clustertest.Eventually(s.T, fmt.Sprintf("a call to %s of %s runs", tool, server), func() bool {
		uri = s.sent(token, server, tool)
		return uri != ""
	})
	return uri
}

// checkRecords checks the state that the data directory and both restores must have.
func (s eighthReleaseNode) checkRecords() {
	s.T.Helper()
	s.endHold()
	s.compareListings("expected.json")
	s.Must("diff", "-f", "export.yaml", "--owner", "platform") // exits with 0 only if nothing would change
	s.checkAccess()
	s.checkKeysInURLs()
	s.checkWaitingTools()
	s.checkPackage("2.0.0", "1.1.0")
	s.checkReverts()
	s.Must("keys", "test")
}

// checkAccess uses the personal tokens, the parts of a grant, and the rules on groups.
func (s eighthReleaseNode) checkAccess() {
	s.T.Helper()
	for _, server := range []string{"crm", "wiki", "eng"} { // so that only a rule can stop a call below
		s.awaitSent(s.clientSecret("user"), server, "echo")
	}
	carol := s.userToken("carol", "/sales/europe")
	for _, c := range []struct {
		token, server, tool string
		allowed             bool
		problem             string
	}{
		{s.clientSecret("capped"), "crm", "export", true, "a personal token lacks a part of its user's grant"},
		{s.clientSecret("capped"), "wiki", "echo", false, "a personal token exceeds its user's access"},
		{s.clientSecret("capped-role"), "crm", "echo", true, "a personal token with roles is denied"},
		{s.clientSecret("capped-role"), "crm", "export", false, "a personal token exceeds its roles"},
		{s.clientSecret("capped-role"), "wiki", "echo", false, "the role of a personal token exceeds its user's access"},
		{s.clientSecret("capped-by-group"), "wiki", "echo", true, "a personal token lacks its user's stored groups"},
		{s.clientSecret("capped-by-group"), "wiki", "purge", false, "a personal token escapes its user's guardrail"},
		{s.clientSecret("uncapped"), "eng", "echo", true, "a personal token of 0.7 has lost its role"},
		{s.clientSecret("named"), "eng", "echo", true, "the token of a user without a provider is denied"},
		{s.clientSecret("revoked-late"), "crm", "echo", false, "a revoked token works"},
		{s.userToken("ann", "/staff"), "crm", "slow", false, "a grant has widened"},
		{carol, "wiki", "echo", true, "a grant to /sales/... omits a subgroup"},
		{carol, "wiki", "purge", false, "a subgroup escapes the guardrail on /sales"},
		{s.userToken("dave", "/eng/tools"), "eng", "echo", false, "a grant to /eng includes a subgroup"},
		{s.userToken("frank", "/eng"), "wiki", "purge", true, "a grant to /eng omits a direct member"},
	} {
		ran := s.sent(c.token, c.server, c.tool) != ""
		if ran != c.allowed {
			s.T.Errorf("%s of %s: %s", c.tool, c.server, c.problem)
		}
	}
}

// checkKeysInURLs checks that the servers receive the keys in their URLs, and that the export omits the keys.
func (s eighthReleaseNode) checkKeysInURLs() {
	s.T.Helper()
	export := s.Must("export")
	for _, c := range []struct{ server, query, key string }{
		{"old-key", "api_key=", "k7Hq2ZpW9xTb4RmV8sLd"},
		{"new-key", "read_only=false&token=", "Y3nC6vKe1JuF5aQg0XwN"},
	} {
		got := s.awaitSent(s.clientSecret("user"), c.server, "echo")
		want := "/" + c.server + "/mcp?" + c.query + c.key
		if got != want {
			s.T.Errorf("%s received %s, want %s", c.server, got, want)
		}
		if strings.Contains(export, c.key) {
			s.T.Errorf("the export has the key of %s", c.server)
		}
	}
}

// checkWaitingTools checks that a renamed, a changed and a new tool wait, and that a stored digest approves a tool.
func (s eighthReleaseNode) checkWaitingTools() {
	s.T.Helper()
	token := s.clientSecret("user")
	s.services.setNewTool(true)
	s.Must("upstreams", "refresh", "crm")
	for _, tool := range []string{"pay_back", "transfer", "newer"} {
		if s.sent(token, "crm", tool) != "" {
			s.T.Errorf("%s runs without an approval", tool)
		}
	}
	s.Must("tools", "approve", "crm", "pay_back@1bf76211da5a")
	s.awaitSent(token, "crm", "pay_back")
}

// checkPackage checks that a version of the package runs with its variables and its locked library. The node
// has no installation, and the registry has a newer library than each lock file.
func (s eighthReleaseNode) checkPackage(version, library string) {
	s.T.Helper()
	var state string
	clustertest.Eventually(s.T, "version "+version+" of the package runs", func() bool {
		state, _ = s.text(s.clientSecret("user"), "db", "state")
		return strings.Contains(state, `"version":"`+version+`"`)
	})
	const url = "postgres://app:Wd8sP2mZ@db.example/app"
	want := goclient.Object{"library": library, "args": []any{"--url", url}, "secret": url, "lines": "first\nsecond ä", "public": true}
	for _, difference := range lost("the package", want, decodeBehavior(state), nil) {
		s.T.Error(difference)
	}
}

// checkReverts undoes a removal, an edit, and a prune of two objects.
func (s eighthReleaseNode) checkReverts() {
	s.T.Helper()
	for _, event := range []string{"s-38", "s-40", "s-44"} {
		s.Must("audit", "revert", event, "--yes")
	}
	s.wantListing("limits ls", `{"items": [{"name": "removed", "limit": 7}]}`)
	s.wantListing("upstreams show eng", `{"request_timeout": "41s"}`)
	s.awaitSent(s.userToken("erin", "/staff"), "eng", "echo")
}

// checkLostCall checks that the call that was running when the node was killed has exactly one event.
func (s eighthReleaseNode) checkLostCall() {
	s.T.Helper()
	clustertest.Eventually(s.T, "the lost call has an event", func() bool {
		return strings.Contains(s.Must("audit", "ls", "--outcome", "lost", "-o", "json"), "crm/slow")
	})
	s.wantListing("audit ls --outcome lost",
		`{"items": [{"action": "tools.call", "resource_id": "crm/slow", "details": {"outcome": "lost", "cause": "node_lost"}}]}`)
}

// wantListing checks that the JSON result of a command has every field of want.
func (s eighthReleaseNode) wantListing(command, want string) {
	s.T.Helper()
	var got any
	s.RunJSON(&got, strings.Fields(command)...)
	for _, difference := range lost(command, decodeBehavior(want), got, nil) {
		s.T.Error(difference)
	}
}

// checkHomes checks that each user reads only their own notes, and that the shared server has its notes.
func (s eighthReleaseNode) checkHomes() {
	s.T.Helper()
	for _, c := range []struct{ token, server, want string }{
		{s.userToken("ann", "/staff"), "notebook", "ann's notes"},
		{s.userToken("carol", "/sales/europe"), "notebook", "carol's notes"},
		{s.clientSecret("user"), "notebook", "empty"},
		{s.clientSecret("user"), "board", "shared notes"},
	} {
		var notes string
		clustertest.Eventually(s.T, "a call to "+c.server+" succeeds", func() (ok bool) {
			notes, ok = s.text(c.token, c.server, "notes")
			return ok
		})
		if notes != c.want {
			s.T.Errorf("a home of %s has %q, want %q", c.server, notes, c.want)
		}
	}
}

// eighthReleaseServices serves the MCP servers at /NAME/mcp, and the npm registry at /npm.
type eighthReleaseServices struct {
	mu      sync.Mutex
	newTool bool   // crm lists a tool that the release has not seen
	call    string // the path and the query of the latest tool call
}

func startEighthReleaseServices(t *testing.T) *eighthReleaseServices {
	t.Helper()
	services := new(eighthReleaseServices)
	mux := http.NewServeMux()
	mux.HandleFunc("/", services.serveMCP)
	publishStoredPackage(t, mux, "released-server", "1.0.0", "2.0.0")
	publishStoredPackage(t, mux, "released-library", "1.0.0", "1.1.0", "1.2.0")
	serveStoredAddrs(t, mux, eighthReleaseOrigin)
	return services
}

// publishStoredPackage serves the stored archives of an npm package, whose digests are in the lock files.
// The last version is the latest.
func publishStoredPackage(t *testing.T, mux *http.ServeMux, name string, versions ...string) {
	t.Helper()
	manifests := goclient.Object{}
	for _, version := range versions {
		base := name + "-" + version + ".tgz"
		file := filepath.Join("testdata", eighthRelease, "registry", base)
		archive, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		text, err := exec.CommandContext(t.Context(), "tar", "-xzOf", file, "package/package.json").Output()
		if err != nil {
			t.Fatalf("cannot unpack %s: %v", file, err)
		}
		var manifest goclient.Object
		if err := json.Unmarshal(text, &manifest); err != nil {
			t.Fatalf("cannot read the manifest of %s: %v", file, err)
		}
		path := "/npm/" + name + "/-/" + base
		digest := sha512.Sum512(archive)
		manifest["dist"] = goclient.Object{
			"tarball":   "http://" + eighthReleaseOrigin + path,
			"integrity": "sha512-" + base64.StdEncoding.EncodeToString(digest[:]),
		}
		manifests[version] = manifest
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(archive) })
	}
	index := goclient.Object{"name": name, "versions": manifests, "dist-tags": goclient.Object{"latest": versions[len(versions)-1]}}
	mux.HandleFunc("/npm/"+name, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, encodeBehavior(index)) })
}

func (f *eighthReleaseServices) serveMCP(w http.ResponseWriter, r *http.Request) {
	server, isMCP := strings.CutSuffix(r.URL.Path[1:], "/mcp")
	if !isMCP {
		http.NotFound(w, r)
		return
	}
	body, _ := io.ReadAll(r.Body) // fails only if the node has stopped
	r.Body = io.NopCloser(bytes.NewReader(body))
	var request struct {
		ID     json.RawMessage
		Method string
	}
	_ = json.Unmarshal(body, &request) // storedUpstream rejects an invalid body

	f.mu.Lock()
	defer f.mu.Unlock()
	if request.Method == "tools/list" {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":{"tools":[%s]}}`, request.ID, strings.Join(f.tools(server), ","))
		return
	}
	if request.Method == "tools/call" {
		f.call = r.RequestURI
	}
	storedUpstream(w, r)
}

// tools returns the definitions of a server's tools. f.mu must be held.
func (f *eighthReleaseServices) tools(server string) []string {
	tool := func(name, properties string) string {
		return fmt.Sprintf(`{"name":%q,"inputSchema":{"type":"object","properties":{%s}}}`, name, properties)
	}
	tools := []string{tool("echo", "")}
	switch server {
	case "wiki":
		tools = append(tools, tool("purge", ""))
	case "crm": // the guardrails name the tool refund, and the argument amount of transfer
		tools = append(tools, tool("export", ""), tool("slow", ""), tool("pay_back", ""), tool("transfer", `"sum":{"type":"number"}`))
		if f.newTool {
			tools = append(tools, tool("newer", ""))
		}
	}
	return tools
}

func (f *eighthReleaseServices) setNewTool(listed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.newTool = listed
}

// takeCall returns the latest tool call, or "" if no call has arrived since it was last called.
func (f *eighthReleaseServices) takeCall() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	call := f.call
	f.call = ""
	return call
}
