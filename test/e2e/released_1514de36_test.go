package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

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
	services := startStoredServices(t, storedServers, storedDrainedReplica)
	open := func(t *testing.T, archives ...string) fourthReleaseNode {
		s := fourthReleaseNode{servedNode: servedNode{newStoredNode(t, fourthRelease, archives...), services}}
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
		s.restoreLastBackup(3)
		s.start("data")
		s.checkRecords("calls") // a backup has no audit events of requests
	})
	t.Run("log", func(t *testing.T) {
		s := open(t, "backup.tar.gz")
		s.replayLog(3)
		s.start("data")
		s.checkRecords("calls")
	})
	t.Run("laptop", func(t *testing.T) { open(t, "laptop.tar.gz").checkLaptop(false) })
	t.Run("converted laptop", func(t *testing.T) { open(t, "laptop.tar.gz").checkLaptop(true) })
	t.Run("init", func(t *testing.T) { open(t, "init.tar.gz").checkInitDirectory() })
}

// A fourthReleaseNode is a copy of testdata/1514de36.
type fourthReleaseNode struct {
	servedNode
	held struct{ Session, Carol, Agent string }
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
		client := &goclient.Raw{Path: "/mcp", Token: c.token, Era: goclient.ModernEra}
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

// checkLaptop starts the node that setup created, uses the entries of both clients, and undoes them. If
// convert is set, it runs setup before the undo.
func (s fourthReleaseNode) checkLaptop(convert bool) {
	s.T.Helper()
	const cursor, desktop = "laptop/.cursor/mcp.json", "laptop/.config/Claude/claude_desktop_config.json"
	s.startLaptop(25502, laptopState+"commands.yaml", cursor, desktop)
	n := s.Nodes[0]
	for name, want := range map[string]string{"crm": "ran echo", "files": "key-of-files"} {
		e := s.entries(cursor)[name]
		client := &goclient.Raw{Path: strings.TrimPrefix(e.URL, "http://"+n.MCP), Token: strings.TrimPrefix(e.Headers["Authorization"], "Bearer "), Era: goclient.LegacyEra}
		client.Initialize(s.T, n.MCP)
		s.wantCall(client, "echo", goclient.Object{}, want)
	}
	if got := s.runOnLaptop(stdioInitialize, s.entries(desktop)["files"].Args...); !strings.Contains(got, "serverInfo") {
		s.T.Errorf("the stdio entry returned %s", got)
	}
	const advice = "to convert them, run: mcpraft setup"
	if got := s.runOnLaptop("", "status"); !strings.Contains(got, advice) {
		s.T.Errorf("status does not recommend the conversion:\n%s", got)
	}
	n.Kill()

	if runtime.GOOS != "linux" { // the journal has the Linux paths of the clients' files
		return
	}
	if convert {
		node := procs.StartProgram(s.T, "setup", s.laptopHome(), "env", append(slices.Clone(s.Env), procs.Binary, "setup", "--foreground", "--yes")...)
		node.Says("converted", "press Ctrl-C")
		s.Env = append(s.Env, "KEY=key-of-the-client")
		for _, file := range []string{cursor, desktop} {
			e := s.entries(file)["files"]
			if got := s.runOnLaptop(stdioInitialize+stdioEcho, e.Args...); e.Env["KEY"] != "key-of-files" || !strings.Contains(got, "key-of-the-client") {
				s.T.Errorf("the converted entry %+v returned %s", e, got)
			}
		}
		if got := s.runOnLaptop("", "status"); strings.Contains(got, advice) {
			s.T.Errorf("status still recommends the conversion:\n%s", got)
		}
		node.Stop()
	}
	s.runOnLaptop("", "setup", "--undo")
	files := clientEntry{Command: "/bin/sh", Args: []string{s.Dir + "/etc/stdio.sh"}, Env: map[string]string{"KEY": "key-of-files"}}
	for file, want := range map[string]map[string]clientEntry{
		cursor:  {"files": files, "crm": {URL: "http://" + storedServers + "/crm/mcp"}},
		desktop: {"files": files},
	} {
		if got := s.entries(file); !reflect.DeepEqual(got, want) {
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
	s.renewCertificates("prod/ca.crt", "prod/secrets/ca.key", "prod/secrets/nodes/node-127-0-0-1.crt", "bundle/ca.crt", "bundle/node.crt")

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
