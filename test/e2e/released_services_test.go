package e2e

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// storedServices serves the MCP servers, the REST API and the registry that stored data refers to.
type storedServices struct {
	registryUp atomic.Bool // while false, no update check can replace the stored check

	mu    sync.Mutex
	calls []string // tool calls and REST requests
}

func startStoredServices(t *testing.T, addrs ...string) *storedServices {
	t.Helper()
	services := new(storedServices)
	serveStoredAddrs(t, services, addrs...)
	return services
}

// serveStoredAddrs waits for the stored addresses, which a concurrent run can hold, and serves them.
func serveStoredAddrs(t *testing.T, handler http.Handler, addrs ...string) {
	t.Helper()
	for _, addr := range addrs {
		server := &httptest.Server{Config: &http.Server{Handler: handler, ReadHeaderTimeout: clustertest.Timeout}}
		clustertest.Eventually(t, "listening at "+addr, func() bool {
			var err error
			server.Listener, err = net.Listen("tcp", addr)
			return err == nil
		})
		server.Start()
		t.Cleanup(server.Close)
	}
}

func (f *storedServices) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // fails only if the node has stopped
	r.Body = io.NopCloser(bytes.NewReader(body))
	var m struct{ Method string }
	_ = json.Unmarshal(body, &m) // only MCP requests have a method
	rest := strings.HasPrefix(r.URL.Path, "/api/")
	if rest && r.Method != http.MethodHead || m.Method == "tools/call" {
		f.mu.Lock()
		f.calls = append(f.calls, fmt.Sprintf("%s %s%s auth=%s tenant=%s body=%s", r.Method, r.Host, r.RequestURI, r.Header.Get("Authorization"), r.Header.Get("X-Tenant"), body))
		f.mu.Unlock()
	}
	w.Header().Set("Content-Type", "application/json")
	switch {
	case r.Method == http.MethodHead:
	case rest:
		w.Header().Set("X-Stock", "plenty")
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
			"_meta":{"io.modelcontextprotocol.registry/official":{"status":"active","isLatest":%t}}}`, version, r.Host, version == latest)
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

// A servedNode is a storedNode whose upstreams are storedServices.
type servedNode struct {
	storedNode
	services *storedServices
}

// clientSecret returns an API token or a session ID that the release gave to a client.
func (s servedNode) clientSecret(name string) string {
	s.T.Helper()
	var all goclient.Object
	s.decode(s.read("client.json"), &all)
	secret, ok := all[name].(string)
	if !ok {
		s.T.Fatalf("client.json has no %q", name)
	}
	return secret
}

// startHeld starts the node, and checks that the cluster is held at one of versions. It does not wait until
// the node is ready, which it is not below fsm.MinVersion.
func (s servedNode) startHeld(versions ...uint32) {
	s.T.Helper()
	s.Start(0)
	var status adminapi.ClusterStatus
	clustertest.Eventually(s.T, "the status has a leader and a hold", func() bool {
		var err error
		status, _, err = s.Client().ClusterStatus(s.T.Context(), &adminapi.ClusterStatusRequest{})
		return err == nil && status.Leader != "" && status.VersionHold != nil
	})
	if !slices.Contains(versions, status.Version) {
		s.T.Fatalf("the cluster is held at version %d, want one of %v", status.Version, versions)
	}
}

// endHold ends the hold, and waits for the migrations and until the node is ready.
func (s servedNode) endHold() {
	s.T.Helper()
	if s.Status(0).ClusterVersion < fsm.MaxVersion {
		clustertest.Eventually(s.T, "raising the version", func() bool { // the node must first announce its binary
			_, _, code := s.Run("cluster", "version", "raise", "--yes")
			return code == 0
		})
	} else {
		s.Ready(0)
		s.Must("registry", "unregister", "resource", "mcpraft://version-hold")
	}
	s.AwaitClusterVersion(fsm.MaxVersion)
	s.Ready(0)
}

// manifests returns the manifest files of the backups, oldest first, and checks their count.
func (s servedNode) manifests(count int) []string {
	s.T.Helper()
	files, err := filepath.Glob(filepath.Join(s.Dir, "backup/v1/*/manifest/*.json"))
	if err != nil || len(files) != count {
		s.T.Fatalf("the manifests are %v, %v", files, err)
	}
	return files
}

// restoreLastBackup verifies the archive, and restores the last of the backups.
func (s servedNode) restoreLastBackup(backups int, flags ...string) {
	s.T.Helper()
	s.offline("pitr", "verify")
	manifest := s.manifests(backups)[backups-1]
	last := strings.TrimSuffix(filepath.Base(manifest), ".json")
	s.offline(append([]string{"snapshot", "restore", "--backup", last, "--yes"}, flags...)...)
}

// replayLog restores the first of the backups, and replays the archived log.
func (s servedNode) replayLog(backups int, flags ...string) {
	s.T.Helper()
	for _, manifest := range s.manifests(backups)[1:] { // so that the restore replays every change
		if err := os.Remove(manifest); err != nil {
			s.T.Fatal(err)
		}
	}
	s.offline(append([]string{"pitr", "restore", "--to-label", "complete", "--yes"}, flags...)...)
}

// tokenOf returns a JWT of the issuer corp. Without claims, it has no email address or groups.
func (s servedNode) tokenOf(user string, claims goclient.Object) string {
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
func (s servedNode) wantSent(client *goclient.Raw, tool string, arguments goclient.Object, want, request string) string {
	s.T.Helper()
	s.services.takeCalls()
	got := s.wantCall(client, tool, arguments, want)
	calls := s.services.takeCalls()
	if request == "" && len(calls) > 0 || request != "" && (len(calls) != 1 || !strings.Contains(calls[0], request)) {
		s.T.Errorf("%s %v sent %q, want %q", tool, arguments, calls, request)
	}
	return got
}

func (s servedNode) get(transport http.RoundTripper, url string, header http.Header) (status int, body string, err error) {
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

// These are input lines for a stdio entry of a laptop.
const (
	stdioInitialize = `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"test","version":"1"}}}` + "\n"
	stdioEcho       = `{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"echo","arguments":{}}}` + "\n"
)

// laptopState is the directory of a stored laptop's node.
const laptopState = "laptop/.local/state/mcpraft/laptop/"

func (s servedNode) laptopHome() string { return filepath.Join(s.Dir, "laptop") }

// relocate replaces the placeholder paths in text.
func (s servedNode) relocate(text string) string {
	return strings.NewReplacer("/srv/mcpraft/bin/mcpraft", procs.Binary, "/srv/mcpraft", s.Dir).Replace(text)
}

// startLaptop replaces the stored paths and addresses in a laptop's files, and starts its node. The stored
// admin and peer ports follow mcpPort. The list of files omits those that every laptop has.
func (s servedNode) startLaptop(mcpPort int, files ...string) {
	s.T.Helper()
	const state = laptopState
	n, home := s.Nodes[0], s.laptopHome()
	stored := func(offset int) string { return fmt.Sprint("127.0.0.1:", mcpPort+offset) }
	addrs := strings.NewReplacer(stored(0), n.MCP, stored(1), n.Admin, stored(2), n.Peer)
	for _, file := range append([]string{"laptop/.config/mcpraft/contexts.yaml", state + "journal.json", state + "mcpraft.yaml"}, files...) {
		s.WriteFile(file, addrs.Replace(s.relocate(s.read(file)))+"\n")
	}
	s.Env = []string{"HOME=" + home, "XDG_CONFIG_HOME=" + home + "/.config", "XDG_STATE_HOME=" + home + "/.local/state"}
	s.WriteFile("node.yaml", s.read(state+"mcpraft.yaml"))
	s.Token = s.read(state + "token")
	s.StartAll()
	s.AwaitClusterVersion(fsm.MaxVersion)
}

// runOnLaptop runs the CLI as the laptop's user and returns its output.
func (s servedNode) runOnLaptop(input string, args ...string) string {
	s.T.Helper()
	return s.runEntry(input, clientEntry{Command: procs.Binary, Args: args})
}

// runEntry runs a stdio entry as a client on the laptop would, and returns its output.
func (s servedNode) runEntry(input string, e clientEntry) string {
	s.T.Helper()
	cmd := exec.CommandContext(s.T.Context(), e.Command, e.Args...)
	cmd.Dir, cmd.Env, cmd.Stdin = s.laptopHome(), append(clustertest.Environment(s.Dir), s.Env...), strings.NewReader(input)
	for name, value := range e.Env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.T.Fatalf("%q: %v\n%s", e.Args, err, out)
	}
	return string(out)
}

// entries returns the servers in a client's configuration file.
func (s servedNode) entries(file string) map[string]clientEntry {
	s.T.Helper()
	var config struct{ MCPServers map[string]clientEntry }
	s.decode(s.read(file), &config)
	return config.MCPServers
}

// renewCertificates moves the validity of a CA and of its certificates in files to the current date, and
// signs them again. Their keys, names and extensions do not change.
func (s servedNode) renewCertificates(caCert, caKey string, files ...string) {
	s.T.Helper()
	ca, err := tls.X509KeyPair([]byte(s.read(caCert)), []byte(s.read(caKey)))
	if err != nil {
		s.T.Fatal(err)
	}
	start := time.Now().Add(-time.Hour)
	for _, file := range append([]string{caCert}, files...) {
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
