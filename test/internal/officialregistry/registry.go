// Package officialregistry runs the official MCP registry server with PostgreSQL, on loopback and without
// its checks that use the internet. Call [Start].
package officialregistry

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Namespace is the only namespace in which a test can publish.
const Namespace = "io.modelcontextprotocol.anonymous"

// A Server is a running registry.
type Server struct {
	URL string
	t   *testing.T
}

// Start runs an empty registry until the test ends. It skips the test unless REGISTRY_SERVER names the
// server's binary. POSTGRES_BIN is the directory of initdb, if it is not in PATH.
func Start(t *testing.T) *Server {
	binary := os.Getenv("REGISTRY_SERVER")
	if binary == "" {
		t.Skip("make registry-proof runs this test")
	}
	database, addr, seed := StartPostgres(t), freeAddr(t), make([]byte, 32)
	_, _ = rand.Read(seed)
	cmd := exec.Command(binary)
	cmd.Env = []string{
		"MCP_REGISTRY_SERVER_ADDRESS=" + addr,
		"MCP_REGISTRY_DATABASE_URL=" + database,
		"MCP_REGISTRY_JWT_PRIVATE_KEY=" + hex.EncodeToString(seed),
		"MCP_REGISTRY_ENABLE_ANONYMOUS_AUTH=true",
		"MCP_REGISTRY_ENABLE_REGISTRY_VALIDATION=false",
		"MCP_REGISTRY_MALWARE_CHECK_MODE=off",
		"MCP_REGISTRY_ALLOW_PRIVATE_REMOTE_URLS=true",
	}
	run(t, cmd, func() bool {
		conn, err := net.Dial("tcp", addr)
		return err == nil && conn.Close() == nil
	})
	return &Server{URL: "http://" + addr, t: t}
}

// Write sends an authenticated request, such as POST /v0.1/publish, and fails the test on an error.
func (s *Server) Write(method, path, body string) {
	s.t.Helper()
	var login struct {
		Token string `json:"registry_token"`
	}
	check(s.t, json.Unmarshal(s.send(http.MethodPost, "/v0.1/auth/none", "", ""), &login))
	s.send(method, path, body, login.Token)
}

func (s *Server) send(method, path, body, token string) []byte {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), method, s.URL+path, strings.NewReader(body))
	check(s.t, err)
	request.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
	response, err := http.DefaultClient.Do(request)
	check(s.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode/100 != 2 {
		s.t.Fatalf("%s %s: %s %s %v", method, path, response.Status, text, err)
	}
	return text
}

// StartPostgres returns the URL of a new database.
func StartPostgres(t *testing.T) string {
	dir, err := os.MkdirTemp("", "mcpraft-postgres-") // another user cannot enter t.TempDir
	check(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	var user syscall.SysProcAttr
	if os.Getuid() == 0 { // PostgreSQL does not run as root
		const nobody = 65534
		user.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
		check(t, os.Chown(dir, nobody, nobody))
	}
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(os.Getenv("POSTGRES_BIN"), name), args...)
		cmd.Dir, cmd.SysProcAttr = dir, &user
		return cmd
	}
	if output, err := command("initdb", "-D", dir, "-U", "registry", "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync").CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, output)
	}
	addr := freeAddr(t)
	host, port, _ := net.SplitHostPort(addr)
	url := "postgres://registry@" + addr + "/postgres?sslmode=disable"
	run(t, command("postgres", "-D", dir, "-F", "-h", host, "-p", port, "-k", ""), func() bool { return command("pg_isready", "-d", url).Run() == nil })
	return url
}

// run starts a server, waits until it is ready, and stops it when the test ends.
func run(t *testing.T, cmd *exec.Cmd, ready func() bool) {
	var output strings.Builder
	cmd.Stdout, cmd.Stderr = &output, &output
	check(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt)
		if err := cmd.Wait(); t.Failed() {
			t.Logf("%s: %v\n%s", cmd.Path, err, &output)
		}
	})
	for timeout, poll := time.After(time.Minute), time.Tick(100*time.Millisecond); !ready(); {
		select {
		case <-poll:
		case <-timeout:
			t.Fatalf("%s did not start", cmd.Path)
		}
	}
}

func freeAddr(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer l.Close()
	return l.Addr().String()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
