package e2e

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// These are the addresses of the upstreams and the registry in testdata/1514de36.
const (
	storedServers        = "127.0.0.1:25500"
	storedDrainedReplica = "127.0.0.1:25501"
)

// TestStoredDataOf1514de36Opens opens a data directory, the backups, the archived log, a laptop and an
// init directory of that release, and uses the records of cluster version 4. The subtests run in
// sequence because they share the stored addresses.
func TestStoredDataOf1514de36Opens(t *testing.T) {
	t.Parallel()
	services := startStoredServices(t)
	open := func(t *testing.T, archives ...string) fourthReleaseNode {
		s := fourthReleaseNode{storedNode: newStoredNode(t, fourthRelease, archives...), services: services}
		s.decode(s.read("client.json"), &s.held)
		return s
	}
	t.Run("data", func(t *testing.T) {
		s := open(t, "data.tar.gz", "backup.tar.gz")
		s.start("data")
		s.checkRecords()
		alice := s.connect(s.tokenOf("alice", nil))
		alice.Session = s.held.Session
		s.wantSent(alice, "pool__echo", goclient.Object{}, "ran echo", storedDrainedReplica+"/pool/mcp")
		s.Must("audit", "verify")
	})
	t.Run("backup", func(t *testing.T) {
		s := open(t, "backup.tar.gz")
		s.offline("pitr", "verify")
		s.offline("snapshot", "restore", "--backup", strings.TrimSuffix(filepath.Base(s.manifests()[2]), ".json"), "--yes")
		s.start("data")
		s.checkRecords("calls") // a backup has no audit events of requests
	})
	t.Run("log", func(t *testing.T) {
		s := open(t, "backup.tar.gz")
		for _, manifest := range s.manifests()[1:] { // so that the restore replays every change
			if err := os.Remove(manifest); err != nil {
				t.Fatal(err)
			}
		}
		s.offline("pitr", "restore", "--to-label", "complete", "--yes")
		s.start("data")
		s.checkRecords("calls")
	})
	t.Run("laptop", func(t *testing.T) { open(t, "laptop.tar.gz").checkLaptop(false) })
	t.Run("converted laptop", func(t *testing.T) { open(t, "laptop.tar.gz").checkLaptop(true) })
	t.Run("init", func(t *testing.T) { open(t, "init.tar.gz").checkInitDirectory() })
}

// storedServices serves the MCP servers, the REST API and the registry of testdata/1514de36.
type storedServices struct {
	registryUp atomic.Bool // while false, no update check can replace the stored check

	mu    sync.Mutex
	calls []string // tool calls and REST requests
}

// startStoredServices waits for the stored addresses, which a concurrent run can hold.
func startStoredServices(t *testing.T) *storedServices {
	t.Helper()
	services := new(storedServices)
	for _, addr := range []string{storedServers, storedDrainedReplica} {
		server := &httptest.Server{Config: &http.Server{Handler: services, ReadHeaderTimeout: clustertest.Timeout}}
		clustertest.Eventually(t, "listening at "+addr, func() bool {
			var err error
			server.Listener, err = net.Listen("tcp", addr)
			return err == nil
		})
		server.Start()
		t.Cleanup(server.Close)
	}
	return services
}

func (f *storedServices) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // fails only if the node has stopped
	r.Body = io.NopCloser(bytes.NewReader(body))
	var m struct{ Method string }
	_ = json.Unmarshal(body, &m) // only MCP requests have a body
	rest := strings.HasPrefix(r.URL.Path, "/api/")
	if rest && r.Method != http.MethodHead || m.Method == "tools/call" {
		f.mu.Lock()
		f.calls = append(f.calls, fmt.Sprintf("%s %s%s auth=%s tenant=%s", r.Method, r.Host, r.RequestURI, r.Header.Get("Authorization"), r.Header.Get("X-Tenant")))
		f.mu.Unlock()
	}
	w.Header().Set("Content-Type", "application/json")
	switch {
	case r.Method == http.MethodHead:
	case rest:
		fmt.Fprintf(w, `{"order":%q}`, strings.Repeat("x", 5000))
	case strings.HasPrefix(r.URL.Path, "/v0.1/"):
		f.serveRegistry(w, r)
	case r.URL.Path == "/pool/mcp": // each replica knows only its own session
		_, port, _ := net.SplitHostPort(r.Host)
		switch session := r.Header.Get("Mcp-Session-Id"); {
		case m.Method == "initialize" || session == "at-"+port:
			w.Header().Set("Mcp-Session-Id", "at-"+port)
			storedUpstream(w, r)
		case session == "":
			w.WriteHeader(http.StatusBadRequest)
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	default:
		storedUpstream(w, r)
	}
}

func (f *storedServices) serveRegistry(w http.ResponseWriter, r *http.Request) {
	const latest = "1.1.0"
	entry := func(version string) string {
		return fmt.Sprintf(`{"server":{"name":"org.example/tracker","description":"Issues","version":%q,"remotes":[
			{"type":"streamable-http","url":"http://%s/tracker-{region}/mcp","variables":{"region":{"isRequired":true}}}]},
			"_meta":{"io.modelcontextprotocol.registry/official":{"status":"active","isLatest":%t}}}`, version, storedServers, version == latest)
	}
	switch last := path.Base(r.URL.Path); {
	case !f.registryUp.Load():
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.Header.Get("Authorization") != "Bearer key-of-catalog":
		w.WriteHeader(http.StatusUnauthorized)
	case last == "versions":
		fmt.Fprintf(w, `{"servers":[%s,%s],"metadata":{}}`, entry("1.0.0"), entry(latest))
	case last == "latest":
		fmt.Fprint(w, entry(latest))
	default:
		fmt.Fprint(w, entry(last))
	}
}

// takeCalls returns the calls that have arrived since it was last called.
func (f *storedServices) takeCalls() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	calls := f.calls
	f.calls = nil
	return calls
}

// A fourthReleaseNode is a copy of testdata/1514de36.
type fourthReleaseNode struct {
	storedNode
	services *storedServices
	held     struct{ Session, Carol, Agent string }
}

// manifests returns the manifest files of the three backups, oldest first.
func (s fourthReleaseNode) manifests() []string {
	s.T.Helper()
	files, err := filepath.Glob(filepath.Join(s.Dir, "backup/v1/*/manifest/*.json"))
	if err != nil || len(files) != 3 {
		s.T.Fatalf("the manifests are %v, %v", files, err)
	}
	return files
}

// tokenOf returns a JWT of the issuer corp. Without claims, it has no email address or groups.
func (s fourthReleaseNode) tokenOf(user string, claims goclient.Object) string {
	s.T.Helper()
	now := time.Now()
	all := jwt.MapClaims{"iss": "https://id.example.org", "aud": "gateway", "sub": user, "iat": now.Unix(), "exp": now.Add(time.Hour).Unix()}
	maps.Copy(all, claims)
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, all).SignedString([]byte(s.read("etc/corp.secret")))
	if err != nil {
		s.T.Fatal(err)
	}
	return token
}

// wantSent is like wantCall, and checks that the services receive one request that contains request.
// If request is empty, they must receive none.
func (s fourthReleaseNode) wantSent(client *goclient.Raw, tool string, arguments goclient.Object, want, request string) string {
	s.T.Helper()
	s.services.takeCalls()
	got := s.wantCall(client, tool, arguments, want)
	calls := s.services.takeCalls()
	if request == "" && len(calls) > 0 || request != "" && (len(calls) != 1 || !strings.Contains(calls[0], request)) {
		s.T.Errorf("%s %v sent %q, want %q", tool, arguments, calls, request)
	}
	return got
}

// checkRecords checks the state that the data directory and both restores must have.
func (s fourthReleaseNode) checkRecords(ignoredListings ...string) {
	s.T.Helper()
	s.compareListings("expected.json", ignoredListings...)
	type gap struct{ Reason string }
	var usage struct{ Coverage struct{ Gaps []gap } }
	s.decode(s.Must("usage", "--month", "2026-12", "-o", "json"), &usage)
	if !slices.Contains(usage.Coverage.Gaps, gap{"stopped"}) {
		s.T.Errorf("the usage gaps are %v, want the gap of a crash", usage.Coverage.Gaps)
	}
	s.Must("diff", "-f", "export.yaml", "--owner", "platform") // exits with 0 only if nothing would change
	s.checkUsers()
	s.checkUpstreams()
	s.checkRegistryAPI()
}

// checkUsers checks the rules by email address, an offboarding and a sign-out.
func (s fourthReleaseNode) checkUsers() {
	s.T.Helper()
	s.WriteFile("no-blocks.yaml", "blocks: []")
	if out, notes, _ := s.Run("auth", "apply", "no-blocks.yaml", "--dry-run", "--force"); !strings.Contains(out+notes, "stays offboarded") || !strings.Contains(out, "mallory") {
		s.T.Errorf("a file without blocks must remove only the ordinary block:\n%s%s", out, notes)
	}
	staff := goclient.Object{"groups": []string{"staff"}}
	// The tokens of bob, grace and frank have no address, so the stored owners of the addresses apply.
	for _, token := range []string{s.tokenOf("bob", nil), s.tokenOf("grace", nil), s.tokenOf("erin", staff), s.held.Agent} {
		s.wantSent(s.connect(token), "crm__echo", goclient.Object{}, "ran echo", "/crm/mcp")
	}
	for who, c := range map[string]struct{ token, want string }{
		"the former owner of an address": {s.tokenOf("frank", nil), `"code":-32602`},
		"an offboarded user":             {s.tokenOf("carol", staff), `"reason":"forbidden"`},
		"an offboarded user's API token": {s.held.Carol, "HTTP 401"},
		"a user who was signed out":      {s.tokenOf("dave", staff), "HTTP 401"},
		"a blocked address":              {s.tokenOf("other", goclient.Object{"groups": staff["groups"], "email": "mallory@example.org", "email_verified": true}), `"reason":"forbidden"`},
	} {
		client := &goclient.Raw{UpstreamPath: goclient.UpstreamPath{Path: "/mcp"}, Token: c.token, Era: goclient.ModernEra}
		r, err := client.Send(s.T.Context(), s.Nodes[0].MCP, "tools/call", client.ToolCall("crm__echo", goclient.Object{}))
		if calls := s.services.takeCalls(); !strings.Contains(r.String(), c.want) || len(calls) > 0 {
			s.T.Errorf("the call of %s returned %v, %v and sent %q, want %s", who, r, err, calls, c.want)
		}
	}
}

// checkUpstreams uses balanced and REST upstreams, the claims of the action once, and an origin.
func (s fourthReleaseNode) checkUpstreams() {
	s.T.Helper()
	alice := s.connect(s.tokenOf("alice", nil))
	s.wantSent(alice, "pool__echo", goclient.Object{}, "ran echo", storedServers+"/pool/mcp")
	s.wantSent(alice, "fleet__echo", goclient.Object{}, "ran echo", "/fleet/mcp")
	s.wantSent(alice, "tracker__echo", goclient.Object{}, "ran echo", "/tracker-eu/mcp")
	order := "GET " + storedServers + "/api/shop/orders/large?api_key=key-of-shop auth= tenant=north"
	if got := s.wantSent(alice, "shop__getOrder", goclient.Object{"id": "large"}, "xxx", order); len(got) > 3000 {
		s.T.Errorf("the REST result has %d bytes, and max_result is 2 KiB", len(got))
	}
	s.wantSent(alice, "stock__admin", goclient.Object{}, "xxx", "auth=Basic "+base64.StdEncoding.EncodeToString([]byte("gateway:password-of-stock")))

	s.wantSent(alice, "crm__refund", goclient.Object{"amount": 10}, "io.github.mcpraft/repeat", "")
	s.wantSent(alice, "crm__refund", goclient.Object{"status": 500}, "outcome_unknown", "")
	s.wantSent(alice, "crm__refund", goclient.Object{"amount": 11}, "ran refund", "/crm/mcp")

	s.services.registryUp.Store(true)
	defer s.services.registryUp.Store(false)
	s.Must("upstreams", "upgrade", "tracker", "--to", "1.1.0", "--yes") // needs the source's credential and the stored input
	s.wantSent(alice, "tracker__echo", goclient.Object{}, "ran echo", "/tracker-eu/mcp")
}

// checkRegistryAPI checks which of the stored listings each caller can see.
func (s fourthReleaseNode) checkRegistryAPI() {
	s.T.Helper()
	for user, want := range map[string]string{"": "crm", "bob": "crm notes-package", "alice": "crm notes-package shop"} {
		header := http.Header{}
		if user != "" {
			header.Set("Authorization", "Bearer "+s.tokenOf(user, nil))
		}
		_, body, err := s.get(goclient.Direct, "http://"+s.Nodes[0].MCP+"/v0.1/servers", header)
		if err != nil {
			s.T.Fatal(err)
		}
		var list struct {
			Servers []struct{ Server struct{ Name string } }
		}
		s.decode(body, &list)
		var names []string
		for _, entry := range list.Servers {
			names = append(names, strings.TrimPrefix(entry.Server.Name, "org.example/"))
		}
		if slices.Sort(names); strings.Join(names, " ") != want {
			s.T.Errorf("the Registry API lists %v for %q, want %s", names, user, want)
		}
	}
}

func (s fourthReleaseNode) get(transport http.RoundTripper, url string, header http.Header) (status int, body string, err error) {
	request, err := http.NewRequestWithContext(s.T.Context(), http.MethodGet, url, http.NoBody)
	if err != nil {
		return 0, "", err
	}
	request.Header = header
	response, err := (&http.Client{Transport: transport, Timeout: clustertest.Timeout}).Do(request)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	return response.StatusCode, string(data), err
}

// checkLaptop starts the node that setup created, uses the entries of both clients, and undoes them. If
// convert is set, it runs setup before the undo.
func (s fourthReleaseNode) checkLaptop(convert bool) {
	s.T.Helper()
	const state, cursor, desktop = "laptop/.local/state/mcpraft/laptop/", "laptop/.cursor/mcp.json", "laptop/.config/Claude/claude_desktop_config.json"
	n := s.Nodes[0]
	relocate := strings.NewReplacer("/srv/mcpraft/bin/mcpraft", procs.Binary, "/srv/mcpraft", s.Dir, "127.0.0.1:25502", n.MCP, "127.0.0.1:25503", n.Admin, "127.0.0.1:25504", n.Peer)
	for _, file := range []string{cursor, desktop, "laptop/.config/mcpraft/contexts.yaml", state + "commands.yaml", state + "journal.json", state + "mcpraft.yaml"} {
		s.WriteFile(file, relocate.Replace(s.read(file))+"\n")
	}
	home := filepath.Join(s.Dir, "laptop")
	s.Env = []string{"HOME=" + home, "XDG_CONFIG_HOME=" + home + "/.config", "XDG_STATE_HOME=" + home + "/.local/state"}
	run := func(input string, args ...string) string {
		s.T.Helper()
		cmd := exec.CommandContext(s.T.Context(), procs.Binary, args...)
		cmd.Dir, cmd.Env, cmd.Stdin = home, append(clustertest.Environment(s.Dir), s.Env...), strings.NewReader(input)
		out, err := cmd.CombinedOutput()
		if err != nil {
			s.T.Fatalf("%q: %v\n%s", args, err, out)
		}
		return string(out)
	}
	type entry = clientEntry
	entries := func(file string) map[string]entry {
		s.T.Helper()
		var config struct{ MCPServers map[string]entry }
		s.decode(s.read(file), &config)
		return config.MCPServers
	}

	s.WriteFile("node.yaml", s.read(state+"mcpraft.yaml"))
	s.Token = s.read(state + "token")
	s.StartAll()
	s.AwaitClusterVersion(fsm.MaxVersion)
	for name, want := range map[string]string{"crm": "ran echo", "files": "key-of-files"} {
		e := entries(cursor)[name]
		client := &goclient.Raw{UpstreamPath: goclient.UpstreamPath{Path: strings.TrimPrefix(e.URL, "http://"+n.MCP)}, Token: strings.TrimPrefix(e.Headers["Authorization"], "Bearer "), Era: goclient.LegacyEra}
		client.Initialize(s.T, n.MCP)
		s.wantCall(client, "echo", goclient.Object{}, want)
	}
	const initialize = `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"test","version":"1"}}}`
	if got := run(initialize+"\n", entries(desktop)["files"].Args...); !strings.Contains(got, "serverInfo") {
		s.T.Errorf("the stdio entry returned %s", got)
	}
	const advice = "to convert them, run: mcpraft setup"
	if got := run("", "status"); !strings.Contains(got, advice) {
		s.T.Errorf("status does not recommend the conversion:\n%s", got)
	}
	n.Kill()

	if runtime.GOOS != "linux" { // the journal has the Linux paths of the clients' files
		return
	}
	if convert {
		node := procs.StartProgram(s.T, "setup", home, "env", append(slices.Clone(s.Env), procs.Binary, "setup", "--foreground", "--yes")...)
		node.Says("converted", "press Ctrl-C")
		const call = `{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"echo","arguments":{}}}`
		s.Env = append(s.Env, "KEY=key-of-the-client")
		for _, file := range []string{cursor, desktop} {
			e := entries(file)["files"]
			if got := run(initialize+"\n"+call+"\n", e.Args...); e.Env["KEY"] != "key-of-files" || !strings.Contains(got, "key-of-the-client") {
				s.T.Errorf("the converted entry %+v returned %s", e, got)
			}
		}
		if got := run("", "status"); strings.Contains(got, advice) {
			s.T.Errorf("status still recommends the conversion:\n%s", got)
		}
		node.Stop()
	}
	run("", "setup", "--undo")
	files := entry{Command: "/bin/sh", Args: []string{s.Dir + "/etc/stdio.sh"}, Env: map[string]string{"KEY": "key-of-files"}}
	for file, want := range map[string]map[string]entry{
		cursor:  {"files": files, "crm": {URL: "http://" + storedServers + "/crm/mcp"}},
		desktop: {"files": files},
	} {
		if got := entries(file); !reflect.DeepEqual(got, want) {
			s.T.Errorf("after setup --undo, %s has %+v, want %+v", file, got, want)
		}
	}
}

// checkInitDirectory starts a node from the stored bundle, and adds a node to the directory.
func (s fourthReleaseNode) checkInitDirectory() {
	s.T.Helper()
	unpack := exec.CommandContext(s.T.Context(), "sh", "-ec", "mkdir bundle; tar -xf prod/node-127-0-0-1.tar -C bundle")
	unpack.Dir = s.Dir
	if out, err := unpack.CombinedOutput(); err != nil {
		s.T.Fatalf("%v\n%s", err, out)
	}
	s.renewCertificates("prod/ca.crt", "prod/secrets/nodes/node-127-0-0-1.crt", "bundle/ca.crt", "bundle/node.crt")

	n := s.Nodes[0]
	s.WriteFile("node.yaml", strings.NewReplacer(
		"/etc/mcpraft", s.Dir+"/bundle", "/srv/mcpraft", s.Dir,
		"0.0.0.0:7440", n.MCP, "0.0.0.0:7441", n.Admin, "0.0.0.0:7442", n.Peer, "127.0.0.1:7442", n.Peer,
	).Replace(s.read("bundle/mcpraft.yaml")))
	s.Settings = []string{"node.data_dir=" + n.DataDir(), "storage.ballast=0B"}
	s.Start(0)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.read("bundle/ca.crt")))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	clustertest.Eventually(s.T, "the bundle's node is a voter", func() bool {
		status, _, _ := s.get(transport, "https://"+n.Admin+"/readyz?voter=true", http.Header{})
		return status == http.StatusOK
	})
	n.Kill()

	secrets := map[string]string{}
	if err := fs.WalkDir(os.DirFS(s.Dir), "prod/secrets", func(file string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			secrets[file] = s.read(file)
		}
		return err
	}); err != nil {
		s.T.Fatal(err)
	}
	s.Cluster.Offline("init", "prod", "--add", "127.0.0.2") // only writes files
	for file, want := range secrets {
		if s.read(file) != want {
			s.T.Errorf("init replaced %s", file)
		}
	}
	if _, err := os.Stat(filepath.Join(s.Dir, "prod/node-127-0-0-2.tar")); err != nil {
		s.T.Error(err)
	}
}

// renewCertificates moves the validity of certificates to the current date, and signs them again with
// the stored CA. Their keys, names and extensions do not change.
func (s fourthReleaseNode) renewCertificates(files ...string) {
	s.T.Helper()
	ca, err := tls.X509KeyPair([]byte(s.read("prod/ca.crt")), []byte(s.read("prod/secrets/ca.key")))
	if err != nil {
		s.T.Fatal(err)
	}
	start := time.Now().Add(-time.Hour)
	for _, file := range files {
		block, _ := pem.Decode([]byte(s.read(file)))
		if block == nil {
			s.T.Fatalf("%s has no certificate", file)
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err == nil {
			err = cert.CheckSignatureFrom(ca.Leaf)
		}
		if err != nil {
			s.T.Fatalf("%s: %v", file, err)
		}
		cert.NotBefore, cert.NotAfter, cert.ExtraExtensions = start, start.Add(cert.NotAfter.Sub(cert.NotBefore)), cert.Extensions
		if block.Bytes, err = x509.CreateCertificate(rand.Reader, cert, ca.Leaf, cert.PublicKey, ca.PrivateKey); err != nil {
			s.T.Fatalf("%s: %v", file, err)
		}
		s.WriteFile(file, string(pem.EncodeToMemory(block)))
	}
}
