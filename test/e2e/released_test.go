package e2e

import (
	"crypto/fips140"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

const left = "testdata/ae578aa" // what a node of that release left

// leftNode is the node of the release that left its data: its configuration with other
// addresses and without the nodes that are lost. It does not run.
func leftNode(t *testing.T) *clustertest.Cluster {
	t.Helper()
	c := &clustertest.Cluster{T: t, Name: "released", Dir: t.TempDir(), Settings: []string{"backup.prune=false"}}
	if err := os.CopyFS(c.Dir, os.DirFS(left)); err != nil {
		t.Fatal(err)
	}
	for _, archive := range []string{"data-released-1.tar.gz", "destination.tar.gz"} {
		if out, err := exec.CommandContext(t.Context(), "tar", "-xzf", filepath.Join(left, archive), "-C", c.Dir).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", archive, err, out)
		}
	}
	c.Token = strings.TrimSpace(remains(t, "keys/token"))
	n := c.NewNode("released-1")
	n.Dir = c.Dir
	c.Nodes = []*clustertest.Node{n}
	config := regexp.MustCompile(`bootstrap_expect: 3, join: .*}`).ReplaceAllString(remains(t, "mcpraft.yaml"), "bootstrap_expect: 0}")
	c.WriteFile("node.yaml", strings.NewReplacer(
		"@HERE@", c.Dir, "@SCRATCH@", c.Dir, "/usr/bin/node", "/bin/false",
		"127.0.0.1:27440", n.MCP, "127.0.0.1:27441", n.Admin, "127.0.0.1:27442", n.Peer,
	).Replace(config))
	for _, secret := range []string{"keys/token", "keys/keys", "keys/backup.keys", "keys/backup-chacha.keys", "keys/tracker.secret", "certs/released-1.key"} {
		c.WriteFile(secret, remains(t, secret))
		if err := os.Chmod(filepath.Join(c.Dir, secret), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// needsChaCha skips the test in FIPS 140-only mode. Call it before reading data that a release sealed
// with ChaCha20-Poly1305.
func needsChaCha(t *testing.T) {
	if fips140.Enforced() {
		t.Skip("the stored data is sealed with chacha20_poly1305, which FIPS 140-only mode rejects")
	}
}

// remains is the text of a file that was left.
func remains(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(left, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// answerForOthers stands in for the nodes and upstreams in the state of release ae578aa.
func answerForOthers(t *testing.T) {
	t.Helper()
	var text strings.Builder
	for _, list := range []string{"members", "upstreams", "credentials"} {
		text.WriteString(remains(t, "expected/"+list+".json"))
	}
	named := regexp.MustCompile(`127\.[0-9.]+:\d+`).FindAllString(text.String(), -1)
	slices.Sort(named)
	standIn(t, slices.Compact(named)...)
}

// standIn responds with 404 at the addresses that stored data names, so that the nodes under test
// connect only to this test.
func standIn(t *testing.T, addrs ...string) {
	t.Helper()
	for _, addr := range addrs {
		serveStored(t, addr, http.NotFoundHandler())
	}
}

// serveStored serves h at an address that stored data names. It skips the test if the address is in use.
func serveStored(t *testing.T, addr string, h http.Handler) {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		prereq.Missing(t, "cannot listen at %s, which the stored data names: %v", addr, err)
	}
	server := httptest.NewUnstartedServer(h)
	server.Listener.Close()
	server.Listener = l
	server.Start()
	t.Cleanup(server.Close)
}

// checkServes starts the node with that data, and compares what it lists with what the release
// listed.
func checkServes(c *clustertest.Cluster, data string) {
	c.T.Helper()
	c.Settings = append(c.Settings, "node.data_dir="+filepath.Join(c.Dir, data))
	c.Start(0)
	c.Ready(0)
	for name, command := range map[string]string{
		"registry-resource": "registry ls resource", "registry-tool": "registry ls tool", "registry-prompt": "registry ls prompt",
		"registry-template": "registry ls template", "upstreams": "upstreams ls", "credentials": "credentials ls",
		"session-settings": "sessions settings show",
	} {
		out, talk, code := c.Run(append(strings.Fields(command), "-o", "json")...)
		if code != 0 {
			c.T.Errorf("%s: exit %d\n%s", command, code, talk)
			continue
		}
		checkListing(c, name, out, "health", "catalogue") // which are new
	}
	out, _, _ := c.Run("sessions", "ls", "-o", "json")
	now, then := liveSessions(c.T, out), liveSessions(c.T, remains(c.T, "expected/sessions.json"))
	maps.DeleteFunc(now, func(id, transport string) bool { return then[id] == "" && transport == "shared" }) // opened by a listing
	if !maps.Equal(now, then) {
		c.T.Errorf("the live sessions are %v, want %v", now, then)
	}
	c.Register("new", "here")
}

// checkListing compares what a command says with what the release said. Fields may have come, none
// may have gone; those of these names may differ.
func checkListing(c *clustertest.Cluster, name, now string, but ...string) {
	c.T.Helper()
	var was, is any
	if err := errors.Join(json.Unmarshal([]byte(remains(c.T, "expected/"+name+".json")), &was), json.Unmarshal([]byte(now), &is)); err != nil {
		c.T.Errorf("%s: %v\n%s", name, err, now)
		return
	}
	for _, difference := range lost(name, was, is, but) {
		c.T.Error(difference)
	}
}

// lost is what of was is not in is.
func lost(path string, was, is any, but []string) (list []string) {
	switch was := was.(type) {
	case map[string]any:
		now, _ := is.(map[string]any)
		for key, value := range was {
			if !slices.Contains(but, key) {
				list = append(list, lost(path+"."+key, value, now[key], but)...)
			}
		}
	case []any:
		now, _ := is.([]any)
		if len(now) != len(was) {
			return []string{fmt.Sprintf("%s has %d items, and had %d", path, len(now), len(was))}
		}
		for i, value := range was {
			list = append(list, lost(fmt.Sprintf("%s[%d]", path, i), value, now[i], but)...)
		}
	default:
		if !reflect.DeepEqual(was, is) {
			return []string{fmt.Sprintf("%s is %v, and was %v", path, is, was)}
		}
	}
	return list
}

// TestWhatAReleaseLeftIsOpened opens everything that a node of the release has written, in
// each way that there is: its data directory, its backups and archived log, snapshots.
func TestWhatAReleaseLeftIsOpened(t *testing.T) {
	t.Parallel()
	answerForOthers(t)
	t.Run("data", func(t *testing.T) {
		t.Parallel()
		c := leftNode(t)
		c.Offline("offline", "force-new-cluster", "--config", c.Nodes[0].ConfigFile(), "--set", "node.data_dir="+c.Dir+"/mcpraft", "--yes")
		checkServes(c, "mcpraft")
		labels, _, _ := c.Run("pitr", "labels", "-o", "json")
		checkListing(c, "labels", labels)
		// Its client goes on in the session that it had.
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+c.Nodes[0].MCP+"/mcp", strings.NewReader(`{"jsonrpc":"2.0","id":7,"method":"ping"}`))
		if err != nil {
			t.Fatal(err)
		}
		for name, value := range map[string]string{
			"Authorization": "Bearer " + c.Token, "Mcp-Session-Id": strings.TrimSpace(remains(t, "session-id")), "Mcp-Protocol-Version": "2025-11-25",
			"Content-Type": "application/json", "Accept": "application/json, text/event-stream",
		} {
			r.Header.Set(name, value)
		}
		a, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer a.Body.Close()
		if said, err := io.ReadAll(a.Body); err != nil || !strings.Contains(string(said), `"result"`) {
			t.Errorf("ping: %s: %s, %v", a.Status, said, err)
		}
	})
	t.Run("backups", func(t *testing.T) {
		t.Parallel()
		needsChaCha(t)
		c := leftNode(t)
		config := []string{"--config", c.Nodes[0].ConfigFile()}
		c.Offline(append(config, "pitr", "verify")...)
		checkListing(c, "backups", c.Offline(append(config, "backup", "ls", "-o", "json")...), "verified")
		c.Offline(append(config, "pitr", "restore", "--to-label", "end-of-aes", "--into", c.Dir+"/aes", "--yes")...)
		c.Offline(append(config, "pitr", "restore", "--latest", "--into", c.Dir+"/latest", "--yes")...)
		checkServes(c, "latest")
	})
	t.Run("snapshots", func(t *testing.T) {
		t.Parallel()
		c := leftNode(t)
		sealed := c.Dir + "/snapshots/sealed.snapshot"
		c.Offline("snapshot", "verify", c.Dir+"/snapshots/plain.snapshot", "--level", "drill")
		c.Offline("snapshot", "verify", sealed, "--key-file", c.Dir+"/keys/backup.keys", "--level", "drill")
		if !fips140.Enforced() {
			c.Offline("snapshot", "verify", sealed, "--key-file", c.Dir+"/keys/backup-chacha.keys", "--level", "drill")
		}
		c.Offline("snapshot", "restore", sealed, "--key-file", c.Dir+"/keys/backup.keys", "--config", c.Nodes[0].ConfigFile(), "--into", c.Dir+"/restored", "--yes")
		c.Settings = append(c.Settings, "node.data_dir="+c.Dir+"/restored")
		c.Start(0)
		c.Ready(0)
		if where := c.Location(0, "plain-tool"); where == "" {
			t.Error("the tool is nowhere")
		}
	})
	t.Run("contexts", func(t *testing.T) {
		t.Parallel()
		c := &clustertest.Cluster{T: t, Dir: t.TempDir()}
		c.WriteFile("mcpraft/contexts.yaml", strings.ReplaceAll(remains(t, "contexts.yaml"), "@HERE@", c.Dir))
		if names := c.Offline("context", "ls", "--quiet"); names != "released\nsecure\n" {
			t.Errorf("contexts: %q", names)
		}
	})
}

// liveSessions returns the transport of each live session in a listing, by ID.
func liveSessions(t testing.TB, listing string) map[string]string {
	var list struct {
		Items []struct{ ID, State, Transport string }
	}
	if err := json.Unmarshal([]byte(listing), &list); err != nil {
		t.Fatal(err)
	}
	live := make(map[string]string)
	for _, s := range list.Items {
		if s.State == "initializing" || s.State == "active" || s.State == "suspended" {
			live[s.ID] = s.Transport
		}
	}
	return live
}
