package e2e

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestStoredDataOf8e31d79cOpens opens the encrypted data directory, the audit log, the backups and
// a snapshot of that release, and compares the state with the output of the release.
func TestStoredDataOf8e31d79cOpens(t *testing.T) {
	t.Parallel()
	needsChaCha(t)
	standIn(t,
		"127.0.42.2:28441", "127.0.42.2:28442", "127.0.42.3:28441", "127.0.42.3:28442", // the other nodes
		"127.0.42.9:28500", "127.0.42.9:28501", "127.0.42.9:28502", // the enabled upstreams
	)
	archives := []string{"data-released-1.tar.gz", "backup.tar.gz"}
	t.Run("data", func(t *testing.T) {
		t.Parallel()
		s := newStoredNode(t, secondRelease, archives...)
		s.matches("audit-chains", s.offline("audit", "verify", s.Dir+"/mcpraft", "-o", "json"))
		s.offline("offline", "force-new-cluster", "--yes")
		s.start("mcpraft")
		s.checkListings()
		s.checkAccessAndCredentials()
		s.matches("labels", s.Must("pitr", "labels", "-o", "json"))
		s.Must("keys", "kit", "verify", s.Dir+"/etc/recovery.kit", "--passphrase-file", s.Dir+"/etc/kit.passphrase")
	})
	t.Run("export", func(t *testing.T) {
		t.Parallel()
		s := newStoredNode(t, secondRelease, archives...)
		s.offline("offline", "force-new-cluster", "--yes")
		s.start("mcpraft")
		checkExportApplies(s.Cluster)
		s.checkListings()
	})
	t.Run("backups", func(t *testing.T) {
		t.Parallel()
		s := newStoredNode(t, secondRelease, archives...)
		s.offline("pitr", "verify")
		s.matches("backups", s.offline("backup", "ls", "-o", "json"), "checked")
		s.offline("pitr", "restore", "--to-label", "before-rotation", "--into", s.Dir+"/label", "--yes")
		s.offline("pitr", "restore", "--latest", "--into", s.Dir+"/latest", "--yes")
		s.start("latest")
		s.checkListings()
		s.checkAccessAndCredentials()
	})
	t.Run("snapshot", func(t *testing.T) {
		t.Parallel()
		s := newStoredNode(t, secondRelease, archives...)
		s.offline("snapshot", "restore", s.Dir+"/sealed.snapshot", "--key-file", s.Dir+"/etc/snapshot.keys", "--into", s.Dir+"/restored", "--yes")
		s.start("restored")
		// The snapshot predates the last changes to grants and the registry.
		s.matches("credentials", s.Must("credentials", "ls", "-o", "json"))
		s.checkAccessAndCredentials()
	})
}

// These are the commits of the releases, and the names of their directories in testdata.
const (
	secondRelease  = "8e31d79c"
	thirdRelease   = "d6aab6e1"
	fourthRelease  = "1514de36"
	fifthRelease   = "56bdf714"
	sixthRelease   = "92388e66"
	seventhRelease = "7a8f7885"
	eighthRelease  = "e9e9f9f0"
)

// A storedNode is a copy of a release's stored data, configured as a single node that is not running.
type storedNode struct{ *clustertest.Cluster }

func newStoredNode(t *testing.T, release string, archives ...string) storedNode {
	t.Helper()
	s := storedNode{&clustertest.Cluster{T: t, Name: "released", Dir: t.TempDir()}}
	if err := os.CopyFS(s.Dir, os.DirFS("testdata/"+release)); err != nil {
		t.Fatal(err)
	}
	unpack := exec.CommandContext(t.Context(), "sh", "-ec", `for f in $0; do tar -xzf "$f"; done; chmod 600 etc/*`, strings.Join(archives, " "))
	unpack.Dir = s.Dir
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	n := s.NewNode("released-1")
	n.Dir = s.Dir
	s.Nodes, s.Token = []*clustertest.Node{n}, s.read("etc/token")
	s.WriteFile("node.yaml", strings.NewReplacer("@HERE@", s.Dir, "@MCP@", n.MCP, "@ADMIN@", n.Admin, "@PEER@", n.Peer).Replace(s.read("mcpraft.yaml")))
	return s
}

func (s storedNode) read(name string) string {
	s.T.Helper()
	text, err := os.ReadFile(filepath.Join(s.Dir, name))
	if err != nil {
		s.T.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

func (s storedNode) decode(text string, v any) {
	s.T.Helper()
	if err := json.Unmarshal([]byte(text), v); err != nil {
		s.T.Fatalf("%v\n%s", err, text)
	}
}

// offline runs a command with the node's configuration and returns its output.
func (s storedNode) offline(args ...string) string {
	s.T.Helper()
	return s.Cluster.Offline(append(args, "--config", s.Nodes[0].ConfigFile())...)
}

// start starts the node on a data directory and waits until it has raised the cluster version.
func (s storedNode) start(data string) {
	s.T.Helper()
	s.Settings = []string{"node.data_dir=" + filepath.Join(s.Dir, data)}
	s.StartAll()
	s.AwaitClusterVersion(fsm.MaxVersion)
}

func (s storedNode) checkListings() {
	s.T.Helper()
	for name, command := range map[string]string{
		"access": "auth export", "mode": "auth mode", "tokens": "token ls", "limits": "limits ls",
		"virtuals": "virtual ls", "virtual-support": "virtual show support", "firewall": "firewall show",
		"audit-settings": "audit settings", "upstreams": "upstreams ls", "credentials": "credentials ls",
		"registry-tool": "registry ls tool", "session-settings": "sessions settings show",
	} {
		// These fields are measured at run time or estimated.
		s.matches(name, s.Must(append(strings.Fields(command), "-o", "json")...), "health", "listed", "bytes", "tokens", "nodes")
	}
}

// checkAccessAndCredentials checks that a stored grant, block and credential take effect.
func (s storedNode) checkAccessAndCredentials() {
	s.T.Helper()
	for user, want := range map[string]string{"alice": `"result"`, "bob": `"forbidden"`} { // bob is blocked
		token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
			"iss": "https://idp.example.org/realms/corp", "aud": "https://mcp.example.org", "sub": user,
			"groups": []string{"support"}, "exp": time.Now().Add(time.Hour).Unix(),
		}).SignedString([]byte(s.read("etc/corp.secret")))
		if err != nil {
			s.T.Fatal(err)
		}
		k := &goclient.Caller{C: s.Cluster, Alias: "support", HTTP: &http.Client{Transport: goclient.Direct}, Headers: map[string]string{"Authorization": "Bearer " + token}}
		got, err := k.Post(s.T.Context(), "", `{"jsonrpc":"2.0","id":0,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"test","version":"1"}}}`)
		if !strings.Contains(got, want) {
			s.T.Errorf("initialize as %s = %s, %v, want %s", user, got, err, want)
		}
	}

	var unsealed atomic.Bool
	tracker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Api-Key") == "key-of-tracker" {
			unsealed.Store(true)
		}
		http.NotFound(w, r)
	}))
	s.T.Cleanup(tracker.Close)
	var stored adminapi.Upstream
	s.RunJSON(&stored, "upstreams", "show", "tracker")
	s.Run("upstreams", "set", "tracker", "--url", tracker.URL, "--credential", stored.Credential) // it reports the 404
	clustertest.Eventually(s.T, "the upstream receives its stored credential", unsealed.Load)
}

// matches checks that output has every field of expected/NAME.json, except the ignored fields.
func (s storedNode) matches(name, output string, ignored ...string) {
	s.T.Helper()
	cutoff := time.Now().Add(time.Hour)
	decode := func(text string) (v any) {
		s.T.Helper()
		s.decode(text, &v)
		return withoutExpired(v, cutoff)
	}
	expected := strings.Replace(s.read("expected/"+name+".json"), `"max_staleness": "0s"`, `"max_staleness": "5m0s"`, 1) // 0 means the default
	for _, difference := range lost(name, decode(expected), decode(output), ignored) {
		s.T.Error(difference)
	}
}

// withoutExpired removes the tokens, grants and blocks that end before cutoff from a listing.
func withoutExpired(listing any, cutoff time.Time) any {
	expired := func(item any) bool {
		fields, _ := item.(map[string]any)
		return slices.ContainsFunc([]string{"expires", "until"}, func(key string) bool {
			text, _ := fields[key].(string)
			end, err := time.Parse(time.RFC3339, text)
			return err == nil && end.Before(cutoff)
		})
	}
	fields, _ := listing.(map[string]any)
	for key, value := range fields {
		if items, ok := value.([]any); ok {
			fields[key] = slices.DeleteFunc(items, expired)
		}
	}
	return listing
}
