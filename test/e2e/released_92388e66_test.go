package e2e

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// TestStoredDataOf92388e66Opens opens a data directory, the backups, the archived log, a laptop and an init
// directory of that release, and uses the records of cluster version 6. The subtests run in sequence
// because they share the stored addresses.
func TestStoredDataOf92388e66Opens(t *testing.T) {
	t.Parallel()
	services := startSixthReleaseServices(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	open := func(t *testing.T, archives ...string) sixthReleaseNode {
		s := sixthReleaseNode{servedNode{storedNode: newStoredNode(t, sixthRelease, archives...)}, services}
		s.editConfig("@KMS@", self+", "+storedKMSArg)
		return s
	}
	t.Run("data", func(t *testing.T) {
		s := open(t, "data.tar.gz", "backup.tar.gz")
		s.renewIssuerKeys()
		services.keysDown.Store(true) // so that the JWTs need the stored keys
		defer services.keysDown.Store(false)
		s.startHeld(6)
		s.checkRecords()
		s.checkIDJAGs()
		s.MustAll("audit verify", "keys test")
	})
	t.Run("backup", func(t *testing.T) {
		s := open(t, "data.tar.gz", "backup.tar.gz")
		s.interruptMove()
		s.offline("offline", "move-aside")
		s.offline("pitr", "verify")
		last := strings.TrimSuffix(filepath.Base(s.manifests(2)[1]), ".json")
		s.offline("snapshot", "restore", "--backup", last, "--audit-from", "data/previous.1", "--yes")
		s.startHeld(6, fsm.MinVersion) // a restore can raise the version
		s.checkRecords()
	})
	t.Run("log", func(t *testing.T) {
		s := open(t, "backup.tar.gz")
		s.replayLog(2)
		s.startHeld(6, fsm.MinVersion)         // a restore can raise the version
		s.checkRecords("audit show released-") // a backup has no audit events of requests
	})
	for _, key := range []string{"kms-old.key", "kms-new.key"} {
		t.Run(key, func(t *testing.T) {
			const twoEntries = "145" // the index at which the key ring has entries for both keys
			s := open(t, "backup.tar.gz")
			s.editConfig("kms-new.key", key)
			s.offline("pitr", "restore", "--to-index", twoEntries, "--yes")
			s.startHeld(6, fsm.MinVersion)
			s.endHold()
			s.checkHeaders()
		})
	}
	t.Run("laptop", func(t *testing.T) { open(t, "laptop.tar.gz").checkLaptop() })
	t.Run("init", func(t *testing.T) { open(t, "init.tar.gz").checkInitDirectory() })
}

// A sixthReleaseNode is a copy of testdata/92388e66.
type sixthReleaseNode struct {
	servedNode
	services *sixthReleaseServices
}

func (s storedNode) editConfig(old, new string) {
	s.T.Helper()
	s.WriteFile("node.yaml", strings.Replace(s.read("node.yaml"), old, new, 1)+"\n")
}

// renewIssuerKeys sets the fetch time of the stored keys to now, because they last only 24 hours.
// docs/format/issuer-keys.md describes the file.
func (s sixthReleaseNode) renewIssuerKeys() {
	s.T.Helper()
	const file, timeOffset = "data/issuer-keys/10bda8f520966b6098f12106b2c3e652", 39
	data, err := os.ReadFile(filepath.Join(s.Dir, file))
	if err != nil {
		s.T.Fatal(err)
	}
	withChecksum := func(record []byte) []byte {
		return binary.BigEndian.AppendUint32(slices.Clone(record), crc32.Checksum(record, crc32.MakeTable(crc32.Castagnoli)))
	}
	record := data[:len(data)-crc32.Size]
	if !bytes.Equal(withChecksum(record), data) {
		s.T.Fatalf("%s is damaged", file)
	}
	binary.BigEndian.PutUint64(record[timeOffset:], uint64(time.Now().UnixMilli()))
	s.WriteFile(file, string(withChecksum(record)))
}

// interruptMove leaves the data directory as the release's offline move-aside does if it is killed.
func (s sixthReleaseNode) interruptMove() {
	s.T.Helper()
	data, moving := filepath.Join(s.Dir, "data"), filepath.Join(s.Dir, "data", "previous.moving")
	if err := os.Mkdir(moving, 0o700); err != nil {
		s.T.Fatal(err)
	}
	for _, name := range []string{"node.json", "audit", "fsm"} {
		if err := os.Rename(filepath.Join(data, name), filepath.Join(moving, name)); err != nil {
			s.T.Fatal(err)
		}
	}
	s.WriteFile("data/node.json", `{"unfinished_restore": {"previous": "previous.1"}}`)
}

// scim sends a request of the identity provider, which must succeed, and returns the response.
func (s sixthReleaseNode) scim(method, path, body string) string {
	s.T.Helper()
	status, response := sendHTTP(s.T, method, "http://"+s.Nodes[0].MCP+"/scim/corp/v2"+path, s.read("etc/scim.secret"), body)
	if status != http.StatusOK {
		s.T.Fatalf("%s %s returned HTTP %d %s", method, path, status, response)
	}
	return response
}

// call calls a tool, and returns the headers that the server has received, or nil if the call has not run.
func (s sixthReleaseNode) call(token, server string) http.Header {
	s.T.Helper()
	s.services.takeCall()
	client := &goclient.Raw{UpstreamPath: goclient.PathsOf(server)[0], Token: token, Era: goclient.ModernEra}
	client.Must(s.T, s.Nodes[0].MCP, "tools/call", client.ToolCall("echo", goclient.Object{}))
	return s.services.takeCall()
}

// checkHeaders uses a credential and a fixed header. Alice has her role only through a SCIM group.
func (s sixthReleaseNode) checkHeaders() {
	s.T.Helper()
	var sent http.Header
	clustertest.Eventually(s.T, "a member of a SCIM group calls a tool", func() bool {
		sent = s.call(s.services.token("alice", nil), "code")
		return sent != nil
	})
	if sent.Get("Authorization") != "key-of-code" || sent.Get("X-Tenant") != "north" || sent.Get("X-Api-Key") != "" {
		s.T.Errorf("the server received %v, want only the credential and the fixed header", sent)
	}
}

// checkRecords checks the state that the data directory and both restores must have. It omits the listings
// that start with one of ignored.
func (s sixthReleaseNode) checkRecords(ignored ...string) {
	s.T.Helper()
	s.endHold()
	var listings goclient.Object
	s.decode(s.read("expected.json"), &listings)
	for command, want := range listings {
		var got any
		switch {
		case slices.ContainsFunc(ignored, func(prefix string) bool { return strings.HasPrefix(command, prefix) }):
			continue
		case strings.HasPrefix(command, "/"):
			s.decode(s.scim(http.MethodGet, command, ""), &got)
		default:
			s.RunJSON(&got, strings.Fields(command)...)
		}
		for _, difference := range lost(command, want, got, nil) {
			s.T.Error(difference)
		}
	}
	s.Must("diff", "-f", "export.yaml", "--owner", "platform") // exits with 0 only if nothing would change
	s.checkHeaders()

	inSales := func(user string) string { return s.services.token(user, jwt.MapClaims{"groups": []string{"sales"}}) }
	for _, c := range []struct {
		caller, token string
		runs          bool
	}{
		{"an unprovisioned user", inSales("stranger"), true},
		{"a deactivated user", inSales("bob"), false},
		{"the API token of a deactivated user", s.clientSecret("bob"), false},
		{"a deleted user", inSales("dave"), false},
		{"the API token of a deleted user", s.clientSecret("dave"), false},
		{"the API token of a reactivated user who has not signed in", s.clientSecret("carol"), false},
		{"a member of a deleted group", inSales("erin"), false},
		{"a user who is blocked under the former subject claim", inSales("gina"), false},
		{"the API token of an active user", s.clientSecret("frank"), true},
	} {
		if runs := s.call(c.token, "code") != nil; runs != c.runs {
			s.T.Errorf("the call of %s has run: %t, want %t", c.caller, runs, c.runs)
		}
	}

	const oldFrank = "/Users/c4d50d9142cef1510d9ef13553b4a7a0" // provisioned with the former subject
	s.scim(http.MethodPut, oldFrank, `{"userName":"frank@example.org","externalId":"old-frank","active":false}`)
	clustertest.Eventually(s.T, "the deactivation reaches the user's other subject", func() bool {
		return s.call(s.clientSecret("frank"), "code") == nil
	})
}

// checkIDJAGs uses an access token for a client's ID-JAG, and the stored ID token for an upstream's ID-JAG.
func (s sixthReleaseNode) checkIDJAGs() {
	s.T.Helper()
	token := s.clientSecret("ID-JAG access token")
	if s.call(token, "code") == nil || s.call(token, "ledger") != nil {
		s.T.Error("the access token for an ID-JAG must work at its endpoint, and nowhere else")
	}
	if s.call(s.services.token("alice", nil), "ledger") == nil {
		s.T.Error("the call that needs an ID-JAG has not run")
	}
	const vendor = "http://" + sixthReleaseVendor
	for name, want := range map[string]string{"subject_token": s.clientSecret("ID token"), "audience": vendor, "resource": vendor + "/ledger/mcp", "scope": "read"} {
		if got := s.services.latestExchange().Get(name); got != want {
			s.T.Errorf("the request for an ID-JAG has the %s %q, want %q", name, got, want)
		}
	}
}

// checkLaptop starts the node that setup created, uses the moved entries, repeats setup, and undoes the entries.
func (s sixthReleaseNode) checkLaptop() {
	s.T.Helper()
	const cursor, claude = "laptop/.cursor/mcp.json", "laptop/.claude.json"
	s.startLaptop(25702, cursor, claude)
	var files struct {
		LastSeen struct{ Tools int } `json:"last_seen"`
	}
	if s.RunJSON(&files, "upstreams", "show", "files"); files.LastSeen.Tools != 1 {
		s.T.Errorf("the last tool list has %d tools, want 1", files.LastSeen.Tools)
	}
	var config struct {
		Projects map[string]struct{ MCPServers map[string]clientEntry }
	}
	s.decode(s.read(claude), &config)
	entries := s.entries(cursor)
	maps.Copy(entries, config.Projects[filepath.Join(s.laptopHome(), "project")].MCPServers)
	for name, want := range map[string]string{"crm": "ran echo", "files": "ran with key-of-files", "notes": "ran with key-of-notes"} {
		if e := entries[name]; e.Command != procs.Binary {
			s.T.Errorf("the entry %s is %+v, want a moved entry", name, e)
		} else if got := s.runEntry(stdioInitialize+stdioEcho, e); !strings.Contains(got, want) {
			s.T.Errorf("the entry %s returned %s, want %s", name, got, want)
		}
	}
	if sent := s.services.takeCall(); sent.Get("X-Api-Key") != "key-of-crm" {
		s.T.Errorf("the server received %v, want the stored value of the variable", sent)
	}

	if runtime.GOOS != "linux" { // the installation has the paths of Linux
		return
	}
	var plan struct {
		Servers []struct{ Server, Result string }
	}
	s.DecodeRun(&plan, []string{"setup", "--dry-run", "--foreground"}, func(args ...string) (string, string, int) {
		var stdout, stderr clustertest.Output
		env := append([]string{"CRM_KEY=key-of-crm"}, s.Env...)
		code := clustertest.Command{Home: s.laptopHome(), Args: args, Env: env, Stdout: &stdout, Stderr: &stderr}.Run(s.T.Context(), s.T)
		return stdout.String(), stderr.String(), code
	})
	results := map[string]string{}
	for _, server := range plan.Servers {
		results[server.Server] = server.Result
	}
	if want := map[string]string{"left": "left", "files": "already moved", "notes": "already moved", "crm": "already moved"}; !maps.Equal(results, want) {
		s.T.Errorf("another setup plans %v, want %v", results, want)
	}
	s.Nodes[0].Kill()

	s.runOnLaptop("", "setup", "--undo")
	var original struct{ Entries goclient.Object }
	s.decode(s.relocate(s.read("client.json")), &original)
	for file, want := range original.Entries {
		var got any
		if s.decode(s.read("laptop/"+file), &got); !reflect.DeepEqual(got, want) {
			s.T.Errorf("after setup --undo, %s has %v, want %v", file, got, want)
		}
	}
}

// checkInitDirectory finishes the replacement of the SCIM token that the release started.
func (s sixthReleaseNode) checkInitDirectory() {
	s.T.Helper()
	const file, bundle = "prod/secrets/corp.scim.secret", "prod/node-127-0-0-1.tar"
	s.renewCertificates("prod/ca.crt", "prod/secrets/ca.key", "prod/secrets/nodes/node-127-0-0-1.crt")
	tokens := strings.Fields(s.read(file))
	if len(tokens) != 2 {
		s.T.Fatalf("%s has %d tokens, want the old and the new token", file, len(tokens))
	}
	s.Offline("init", "prod", "--scim", "corp", "--replace-scim-token", "finish")
	if s.read(file) != tokens[1] || !strings.Contains(s.read(bundle), tokens[1]) || strings.Contains(s.read(bundle), tokens[0]) {
		s.T.Errorf("after the replacement, %s and %s must have only the new token", file, bundle)
	}
}
