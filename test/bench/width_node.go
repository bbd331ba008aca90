package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/oauth2"

	"github.com/mcpraft/mcpraft/test/internal/packagetest"
)

// widthConfig encrypts the state and the audit log, and archives the Raft log in a directory.
const widthConfig = `encryption: {mode: encrypt}
backup: {destination: {type: local, path: %q}, schedule: "", verify: {schedule: ""}}
`

// widthCommands has a stdio server that writes to its home, and a runner for packages from a loopback registry.
const widthCommands = `notes: {command: %q, args: [width-child]}, ` +
	`packages: {packages: ["npm:bench-*"], env: ["PATH=%s", "npm_config_registry=%s/npm/"], sandbox: {network: ["*"], allow_partial: true}}, `

// A widthNode is a node with the servers and the clients of one size.
type widthNode struct {
	*signInBench
	scale    int
	servers  string // URL of widthServers
	packages *packagetest.Registry
	ended    atomic.Int64 // CPU time of the commands and nodes that have ended
	cleanups []func()

	sessions map[string]*widthSession // by user and path
	serial   int                      // see next
	token    oauth2.Token             // of the latest sign-in
	browser  *http.Client             // signed in to the portal
	console  func(path string) error
}

func startWidthNode(ctx context.Context, o options, scale int) (_ *widthNode, err error) {
	n := &widthNode{scale: scale, sessions: make(map[string]*widthSession)}
	defer func() {
		if err != nil {
			n.close()
		}
	}()
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	backups, err := os.MkdirTemp("", "bench-width-")
	if err != nil {
		return nil, err
	}
	servers := httptest.NewServer(new(widthServers))
	provider, web := startProvider()
	provider.SetClient("gateway", benchKey)
	n.cleanups = []func(){func() { _ = os.RemoveAll(backups) }, servers.Close, web.Close}
	n.servers, n.packages = servers.URL, packagetest.Start(n)

	o.scim, o.signInAt, o.config = true, web.URL, fmt.Sprintf(widthConfig, backups)
	o.commands = fmt.Sprintf(widthCommands, self, os.Getenv("PATH"), n.packages.URL)
	w, err := startFront(ctx, o, servers.URL+"/native/1", 1)
	if err != nil {
		return nil, err
	}
	n.Cleanup(w.close)
	w.url = "" // sign-ins are for all endpoints
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}, Timeout: time.Minute}
	n.signInBench = &signInBench{loginBench: &loginBench{way: w, o: o, provider: provider, client: client}}
	return n, command("sources put official --disabled", "")(ctx, n)
}

// Cleanup registers a function for close.
func (n *widthNode) Cleanup(f func()) { n.cleanups = append(n.cleanups, f) }

func (n *widthNode) close() {
	for _, f := range slices.Backward(n.cleanups) {
		f()
	}
}

// next returns a new number.
func (n *widthNode) next() int {
	n.serial++
	return n.serial
}

func (n *widthNode) file(name string) string { return filepath.Join(n.dir, name) }

// run runs the CLI as the administrator, in the cluster's directory. Its output must contain want.
func (n *widthNode) run(ctx context.Context, input, want string, args ...string) error {
	cmd := exec.CommandContext(ctx, n.o.binary, args...)
	cmd.Path, _ = filepath.Abs(cmd.Path)
	cmd.Dir, cmd.Stdin = n.dir, strings.NewReader(input)
	cmd.Env = append(os.Environ(), "HOME="+n.dir, "MCPRAFT_ADDR="+n.admins[0], "MCPRAFT_TOKEN="+benchAdmin)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		return err
	}
	n.addEnded(cmd)
	if want != "" { // a command that reports a problem or a difference has another exit code
		err = nil
	}
	if err := expect(out, err, want); err != nil {
		return fmt.Errorf("mcpraft %s: %w\n%s", strings.Join(args, " "), err, out[max(0, len(out)-600):])
	}
	return nil
}

func (n *widthNode) addEnded(cmd *exec.Cmd) {
	n.ended.Add(int64(cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()))
}

// addNode starts another node with the settings of the first, and waits until it is ready.
func addNode(ctx context.Context, n *widthNode) error {
	name := nodeName(len(n.procs))
	mcp, admin, err := twoPorts()
	peer, _, peerErr := twoPorts()
	first, readErr := os.ReadFile(n.file("n1.yaml"))
	if err := cmp.Or(err, peerErr, readErr, n.run(ctx, "", "", "cluster", "cert", "issue", name, "--dir", n.dir, "--host", "127.0.0.1")); err != nil {
		return err
	}
	own := fmt.Sprintf("version: 1\nnode: {name: %s, data_dir: %q}\nlisten: {mcp: {addr: %q}, admin: {addr: %q}, peer: {addr: %q}}\n", name, n.file(name), mcp, admin, peer)
	shared := strings.NewReplacer("bootstrap_expect: 1, ", "", n.file("n1."), n.file(name+".")).Replace(string(first))
	err = cmp.Or(os.WriteFile(n.file(name+".yaml"), []byte(shared), 0o600), os.WriteFile(n.file("own.yaml"), []byte(own), 0o600))
	n.admins = append(n.admins, admin)
	return cmp.Or(err, n.startNode(ctx, name))
}

// restartLastNode restarts the node that was added last.
func restartLastNode(ctx context.Context, n *widthNode) error {
	last := n.procs[len(n.procs)-1]
	if err := cmp.Or(last.Process.Signal(syscall.SIGTERM), last.Wait()); err != nil {
		return err
	}
	n.addEnded(last)
	n.procs = n.procs[:len(n.procs)-1]
	return n.startNode(ctx, nodeName(len(n.procs)))
}

func (n *widthNode) startNode(ctx context.Context, name string) error {
	if err := n.start("log-"+name, n.o.binary, "server", "--config", n.file(name+".yaml"), "--config", n.file("own.yaml")); err != nil {
		return err
	}
	if err := waitReady(ctx, n.admins[len(n.admins)-1]); err != nil {
		return fmt.Errorf("%w\n%s", err, n.logs())
	}
	return nil
}
