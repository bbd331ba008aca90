package e2e

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// These are the addresses of the upstreams in testdata/56bdf714.
const (
	fifthReleaseServers = "127.0.0.1:25600"
	fifthReleaseReplica = "127.0.0.1:25601"
)

// TestStoredDataOf56bdf714Opens opens two data directories, the backups, the archived log, a laptop and an
// init directory of that release, and uses the records of cluster version 5. The subtests run in
// sequence because they share the stored addresses.
func TestStoredDataOf56bdf714Opens(t *testing.T) {
	t.Parallel()
	services := startStoredServices(t, fifthReleaseServers, fifthReleaseReplica)
	open := func(t *testing.T, archives ...string) fifthReleaseNode {
		return fifthReleaseNode{servedNode{newStoredNode(t, fifthRelease, archives...), services}}
	}
	t.Run("held", func(t *testing.T) {
		s := open(t, "held.tar.gz")
		s.startHeld(4)
		s.checkPackageScript(4)
		s.wantUserState("bob", "offboarded")
		s.wantUserState("carol", "offboarded")
		s.endHold()
		s.checkOffboarded("bob", "carol")
	})
	t.Run("three nodes", func(t *testing.T) { open(t, "data.tar.gz", "backup.tar.gz").upgradeAllAtOnce(5) })
	t.Run("data", func(t *testing.T) {
		s := open(t, "data.tar.gz", "backup.tar.gz")
		s.startHeld(5)
		s.checkRecords()
		alice := s.connect(s.tokenOf("alice", nil))
		alice.Session = s.clientSecret("session") // its URL has since become the fallback
		s.wantSent(alice, "pool__echo", goclient.Object{}, "ran echo", fifthReleaseServers+"/pool/mcp")
		alice.Session = s.clientSecret("revoked session")
		r, err := alice.Send(t.Context(), s.Nodes[0].MCP, "tools/call", alice.ToolCall("crm__echo", goclient.Object{}))
		if calls := services.takeCalls(); r.HTTP != http.StatusNotFound || len(calls) > 0 {
			t.Errorf("a session of a revoked key returned %v, %v and sent %q, want HTTP 404", r, err, calls)
		}
		s.Must("audit", "verify")
	})
	t.Run("backup", func(t *testing.T) {
		s := open(t, "backup.tar.gz")
		s.restoreLastBackup(3)
		s.startHeld(5, fsm.MinVersion) // a restore can raise the version
		s.checkRecords("calls")        // a backup has no audit events of requests
	})
	t.Run("log", func(t *testing.T) {
		s := open(t, "backup.tar.gz")
		s.replayLog(3)
		s.startHeld(5, fsm.MinVersion) // a restore can raise the version
		s.checkRecords("calls")
	})
	t.Run("laptop", func(t *testing.T) { open(t, "laptop.tar.gz").checkLaptop() })
	t.Run("init", func(t *testing.T) { open(t, "init.tar.gz").checkInitDirectory() })
}

// A fifthReleaseNode is a copy of testdata/56bdf714.
type fifthReleaseNode struct{ servedNode }

// checkRecords checks the state that the data directory and both restores must have.
func (s fifthReleaseNode) checkRecords(ignoredListings ...string) {
	s.T.Helper()
	s.endHold()
	s.compareListings("expected.json", ignoredListings...)
	s.Must("diff", "-f", "export.yaml", "--owner", "platform") // exits with 0 only if nothing would change
	s.wantTokenStatus("approver", http.StatusOK)
	s.checkOffboarded("bob", "carol", "dave")
	s.wantUserState("erin", "active")                                            // erin had an ordinary block
	s.wantTokenStatus("declared", http.StatusUnauthorized, http.StatusForbidden) // dave is among its creators

	alice := s.connect(s.tokenOf("alice", nil))
	s.wantSent(alice, "crm__refund", goclient.Object{"amount": 10}, "io.github.mcpraft/repeat", "") // sealed before the keys were revoked
	s.checkRESTCalls(alice)
	s.checkOperationNames()
}

// checkPackageScript runs the package's check with the binary under test as the installed release.
func (s fifthReleaseNode) checkPackageScript(version uint32) {
	s.T.Helper()
	script := clustertest.ReadRepoFile(s.T, "packaging/linux/preinstall.sh")
	for requires, wantInstall := range map[uint32]bool{version: true, version + 1: false} {
		cmd := exec.CommandContext(s.T.Context(), "sh", "-c", strings.NewReplacer(
			"@SUPPORTS@", fmt.Sprint(fsm.MaxVersion), "@REQUIRES@", fmt.Sprint(requires), "/etc/default/mcpraft", os.DevNull,
			"/etc/mcpraft/mcpraft.yaml", s.Nodes[0].ConfigFile(), "mcpraft cluster in-turn", procs.Binary+" cluster in-turn --config "+s.Nodes[0].ConfigFile(),
		).Replace(script))
		cmd.Env = clustertest.Environment(s.T.TempDir())
		out, err := cmd.CombinedOutput()
		if (err == nil) != wantInstall || !wantInstall && !strings.Contains(string(out), "stop all nodes") {
			s.T.Errorf("a package that requires version %d: %v\n%s", requires, err, out)
		}
	}
}

// checkOffboarded applies a file without blocks, and checks that the users stay offboarded and that the
// tokens that they created stay disabled.
func (s fifthReleaseNode) checkOffboarded(users ...string) {
	s.T.Helper()
	s.WriteFile("no-blocks.yaml", "blocks: []")
	s.Must("auth", "apply", "no-blocks.yaml")
	for _, user := range users {
		s.wantUserState(user, "offboarded")
		s.wantTokenStatus("by-"+user, http.StatusUnauthorized, http.StatusForbidden)
	}
}

func (s fifthReleaseNode) wantUserState(name, want string) {
	s.T.Helper()
	var user struct{ State string }
	s.decode(s.Must("users", "show", "corp#"+name, "-o", "json"), &user)
	if user.State != want {
		s.T.Errorf("%s is %s, want %s", name, user.State, want)
	}
}

// wantTokenStatus lists the approvals with a stored API token, and checks that want contains the HTTP status.
func (s fifthReleaseNode) wantTokenStatus(name string, want ...int) {
	s.T.Helper()
	status, body, err := s.get(goclient.Direct, "http://"+s.Nodes[0].Admin+"/v1/approvals", http.Header{"Authorization": {"Bearer " + s.clientSecret(name)}})
	if !slices.Contains(want, status) {
		s.T.Errorf("the token %s received HTTP %d %s, %v, want %v", name, status, body, err, want)
	}
}

// checkRESTCalls uses a response header, a resealed credential, other routes, encoded slashes, a constant
// and an upload.
func (s fifthReleaseNode) checkRESTCalls(client *goclient.Raw) {
	s.T.Helper()
	const rejected = `"isError":true`
	s.wantSent(client, "shop__getOrder", goclient.Object{"id": "7"}, "plenty", "/orders/7 auth=Bearer key-of-shop ")
	s.wantSent(client, "shop__getOrder", goclient.Object{"id": "export"}, rejected, "")
	s.wantSent(client, "shop__getProject", goclient.Object{"project": "a/b"}, "xxx", "/projects/a%2Fb ")
	s.wantSent(client, "shop__addOrder", goclient.Object{"body": goclient.Object{"item": "tea", "Tenant": "south"}}, rejected, "")
	s.wantSent(client, "shop__addOrder", goclient.Object{"body": goclient.Object{"item": "tea"}}, "xxx", `body={"item":"tea","tenant":"north"}`)
	file := base64.StdEncoding.EncodeToString([]byte("an invoice"))
	s.wantSent(client, "shop__upload", goclient.Object{"body": goclient.Object{"file": file}}, "xxx", "an invoice")
}

// checkOperationNames loads changed descriptions. The reuse of a retired name needs confirmation, and a new
// operation ID neither renames a tool nor ends an exclusion.
func (s fifthReleaseNode) checkOperationNames() {
	s.T.Helper()
	description := s.read("etc/shop.json")
	const wipe = `"/wipe": {"get": {"operationId": "ping", "responses": {"200": {"description": "OK"}}}},`
	s.WriteFile("reused.json", strings.Replace(description, `"paths": {`, `"paths": {`+wipe, 1))
	if out, notes, code := s.Run("upstreams", "set", "shop", "--openapi", "reused.json"); code == 0 || !clustertest.ContainsAll(out+notes, "ping", "--yes") {
		s.T.Errorf("the reuse of a retired name exits with %d, want a request for confirmation:\n%s%s", code, out, notes)
	}

	s.WriteFile("renamed.json", strings.NewReplacer("exportOrders", "dump", "getOrder", "fetchOrder").Replace(description))
	s.Must("upstreams", "set", "shop", "--openapi", "renamed.json", "--yes")
	var shop struct{ Operations []struct{ Name string } }
	s.decode(s.Must("upstreams", "show", "shop", "-o", "json"), &shop)
	var names []string
	for _, operation := range shop.Operations {
		names = append(names, operation.Name)
	}
	slices.Sort(names)
	if want := []string{"addOrder", "getOrder", "getProject", "upload"}; !slices.Equal(names, want) {
		s.T.Errorf("the operations are %v, want %v", names, want)
	}
}

// checkLaptop starts the node that setup created, uses every entry of both clients, and undoes the entries.
func (s fifthReleaseNode) checkLaptop() {
	s.T.Helper()
	var original struct {
		Entries map[string]map[string]clientEntry
	}
	s.decode(s.relocate(s.read("client.json")), &original)
	s.startLaptop(25602, laptopState+"commands.yaml", "laptop/.cursor/mcp.json", "laptop/.gemini/settings.json")
	results := map[string]string{"crm": "ran echo", "files": "ran with key-of-files", "notes": "ran with key-of-notes"}
	for file, entries := range original.Entries {
		for name := range entries {
			e := s.entries("laptop/" + file)[name]
			if got := s.runEntry(stdioInitialize+stdioEcho, e); e.Command != procs.Binary || !strings.Contains(got, results[name]) {
				s.T.Errorf("the entry %+v of %s returned %s, want %s", e, file, got, results[name])
			}
		}
	}
	s.Nodes[0].Kill()

	if runtime.GOOS != "linux" { // the installation has the paths of Linux
		return
	}
	s.runOnLaptop("", "setup", "--undo")
	for file, want := range original.Entries {
		if got := s.entries("laptop/" + file); !reflect.DeepEqual(got, want) {
			s.T.Errorf("after setup --undo, %s has %+v, want %+v", file, got, want)
		}
	}
}

// checkInitDirectory finishes the CA replacement that the release started.
func (s fifthReleaseNode) checkInitDirectory() {
	s.T.Helper()
	const secrets, bundle = "prod/secrets/", "prod/node-127-0-0-1.tar"
	const oldCA, newCA = secrets + "ca-replacement/old", secrets + "ca-replacement/new"
	for ca, issued := range map[string][]string{oldCA: {secrets + "nodes/node-127-0-0-1.crt"}, newCA: nil} {
		stored := s.read(ca + ".crt")
		s.renewCertificates(ca+".crt", ca+".key", issued...)
		s.WriteFile("prod/ca.crt", strings.Replace(s.read("prod/ca.crt"), stored, s.read(ca+".crt"), 1)+"\n")
	}
	want := map[string]string{"prod/ca.crt": s.read(newCA + ".crt"), secrets + "ca.key": s.read(newCA + ".key")}
	for _, file := range []string{secrets + "keys", secrets + "token", secrets + "files.KEY.secret", newCA + ".crt", newCA + ".key"} {
		want[file] = s.read(file)
	}
	for _, stage := range []string{"switch", "finish"} {
		s.Cluster.Offline("init", "prod", "--replace-ca", stage)
	}
	for file, text := range want {
		if got := s.read(file); got != text {
			s.T.Errorf("after the CA replacement, %s is %q, want %q", file, got, text)
		}
	}
	if !clustertest.ContainsAll(s.read(bundle), want["prod/ca.crt"], "key-of-files") {
		s.T.Errorf("%s lacks the new CA or the secret of the stdio command", bundle)
	}
}
