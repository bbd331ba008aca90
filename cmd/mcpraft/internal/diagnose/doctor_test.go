package diagnose

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/internal/net/netdial/dialtest"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// findings is e as text: one "level text" per line.
func findings(e *Section) string {
	var b strings.Builder
	for _, f := range e.Findings {
		b.WriteString(string(f.Level) + " " + f.Text + "\n")
	}
	return b.String()
}

func TestDoctorSeesTheStateOfTheDataDirectory(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	open := filepath.Join(dir, "open")
	if err := os.Mkdir(open, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(open, 0o755); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		filepath.Join(dir, "new", "data"): "ok " + filepath.Join(dir, "new", "data") + " does not exist yet",
		file:                              "fail " + file + " is not a directory",
		open:                              "warn " + open + " is accessible to every user",
		dir:                               "ok " + dir + " is writable and not in use",
	} {
		e, running := checkDataDir(config.Node{DataDir: path})
		if got := findings(e); running || !strings.Contains(got, want) {
			t.Errorf("%s: running %t, got\n%s\nwant %s", path, running, got, want)
		}
	}
}

func TestDoctorWarnsAMonthBeforeACertificateExpires(t *testing.T) {
	file, _ := clitest.WriteNode(t, true)
	loaded, err := config.Load(config.Layers{Files: []string{file}})
	if err != nil {
		t.Fatal(err)
	}
	ca, err := peer.MakeCA("test")
	if err != nil {
		t.Fatal(err)
	}
	for days, want := range map[int]string{29: "warn profile p expires in 2", 32: "ok profile p: valid until "} {
		pair, err := ca.Issue("n1", nil, time.Duration(days)*24*time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		p := loaded.Config.TLS.Profiles["p"]
		if err := errors.Join(pair.Write(p.CertFile, p.KeyFile, true), os.WriteFile(p.CAFile, ca.Pair().Cert, 0o600)); err != nil {
			t.Fatal(err)
		}
		if got := findings(checkCertificates(loaded)); !strings.Contains(got, want) {
			t.Errorf("%d days before:\n%s", days, got)
		}
	}
}

func TestDoctorFindsATakenPort(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	c := config.Default()
	c.Listen.MCP.Addr = listener.Addr().String()
	e := checkPorts(&c)
	if got := findings(e); !strings.HasPrefix(got, "fail listen.mcp: ") || !strings.Contains(got, "in use") {
		t.Errorf("got\n%s", got)
	}
}

func TestDoctorWarnsOfANodeThatWouldBeginASecondCluster(t *testing.T) {
	c := config.Default()
	c.Cluster.BootstrapExpect = 1
	a, _, _ := clitest.NewApp()
	if got := findings(checkPeers(t.Context(), a, &c)); !strings.HasPrefix(got, "ok ") {
		t.Errorf("alone on loopback:\n%s", got)
	}
	c.Listen.Peer.TLS = "peer"
	if got := findings(checkPeers(t.Context(), a, &c)); !strings.HasPrefix(got, "warn ") {
		t.Errorf("open to others:\n%s", got)
	}
}

func TestDoctorAsksEveryOtherNode(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	gone := dialtest.Refused(t)
	c := config.Default()
	c.Cluster.Join = []string{listener.Addr().String(), gone, c.PeerAddr()}
	a, _, _ := clitest.NewApp()
	got := findings(checkPeers(t.Context(), a, &c))
	if !strings.Contains(got, "ok "+listener.Addr().String()+" is reachable\n") || !strings.Contains(got, "warn "+gone) || strings.Count(got, "\n") != 2 {
		t.Errorf("got\n%s", got)
	}
}

// The node's health comes from its admin API, found by its configuration.
func TestDoctorAsksTheRunningNode(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != adminapi.Readyz {
			http.NotFound(w, r)
			return
		}
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(w, `{"status":"failing","checks":[{"name":"disk","ok":true},{"name":"leader","ok":false,"detail":"none is known"},{"name":"replica","ok":true,"detail":"no leader"}]}`)
	}))
	defer node.Close()
	c := config.Default()
	c.Listen.Admin.Addr = node.Listener.Addr().String()
	a, _, _ := clitest.NewApp()
	if got, want := findings(checkNode(t.Context(), a, &c, true)), "ok disk\nfail leader: none is known\nfail replica: no leader\n"; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := findings(checkNode(t.Context(), a, &c, false)); !strings.Contains(got, "warn the admin API responds, but no process is using the data directory") {
		t.Errorf("another process on the port:\n%s", got)
	}
	c.Listen.Admin.Addr = "127.0.0.1:1"
	if got := findings(checkNode(t.Context(), a, &c, true)); !strings.Contains(got, "fail a process is using the data directory") {
		t.Errorf("a node that does not answer:\n%s", got)
	}
	if got := findings(checkNode(t.Context(), a, &c, false)); got != "ok not running\n" {
		t.Errorf("a node that is stopped:\n%s", got)
	}
}

// Only the node that uses the data directory is shown its token.
func TestDoctorNamesTheModeOfAccess(t *testing.T) {
	shown := false
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		shown = shown || r.Header.Get("Authorization") != ""
		w.Header().Set("Content-Type", "application/json")
		if r.URL.Path == adminapi.Readyz {
			_, _ = io.WriteString(w, `{"status":"ok"}`)
			return
		}
		_, _ = io.WriteString(w, `{"subject":"user:mcpraft#bootstrap","mode":"observe"}`)
	}))
	defer node.Close()
	c := config.Default()
	c.Listen.Admin.Addr = node.Listener.Addr().String()
	c.Auth.BootstrapTokenFile = filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(c.Auth.BootstrapTokenFile, []byte(clitest.Token), 0o600); err != nil {
		t.Fatal(err)
	}
	c.Access.Mode = "observe"
	a, _, _ := clitest.NewApp()
	if got := findings(checkNode(t.Context(), a, &c, false)); shown || strings.Contains(got, "mode") {
		t.Errorf("another process on the port was shown the token: %t, and said\n%s", shown, got)
	}
	if got, want := findings(checkNode(t.Context(), a, &c, true)), "ok access mode is observe: requests that no role permits are allowed and recorded\n"; !strings.HasSuffix(got, want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	c.Access.Mode = "enforce"
	if got, want := findings(checkNode(t.Context(), a, &c, true)), "warn access mode is observe, although access.mode is enforce"; !strings.Contains(got, want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
