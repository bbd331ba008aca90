package e2e

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"golang.org/x/sys/unix"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/jepsen/cgroup"
	"github.com/mcpraft/mcpraft/jepsen/leak"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/packagetest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

const (
	// leakingServerArg makes the test binary a stdio server that can use up its node's resources.
	leakingServerArg = "leaking-server"

	smallDiskSize = 128 << 20
	taskRoom      = 200 // the tasks that a node can add under its limit
)

func init() {
	if len(os.Args) == 2 && os.Args[1] == leakingServerArg {
		_ = runLeakingServer() // ends when its input is closed
		os.Exit(0)
	}
}

// runLeakingServer serves three tools. note adds a file to the home, and returns the number of
// notes. fill and leak start a leak, and return the process ID.
func runLeakingServer() error {
	pid := strconv.Itoa(os.Getpid())
	tools := map[string]func() (string, error){
		"note": func() (string, error) {
			notes, err := filepath.Glob("note-*")
			if err != nil {
				return "", err
			}
			count := strconv.Itoa(len(notes) + 1)
			return count, os.WriteFile("note-"+count, []byte("text"), 0o600)
		},
		"fill": func() (string, error) {
			go leak.Files(smallDiskSize)
			return pid, nil
		},
		"leak": func() (string, error) {
			go leak.Threads(2 * taskRoom)
			return pid, nil
		},
	}
	server := mcp.NewServer(&mcp.Implementation{Name: "leaking", Version: "1"}, nil)
	for name, run := range tools {
		mcp.AddTool(server, &mcp.Tool{Name: name}, func(context.Context, *mcp.CallToolRequest, struct{}) (*mcp.CallToolResult, any, error) {
			text, err := run()
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: text}}}, nil, err
		})
	}
	return server.Run(context.Background(), &mcp.StdioTransport{})
}

// mountSmallDisk gives the data directory of the first node a file system of its own.
func mountSmallDisk(c *clustertest.Cluster) {
	dir := c.Nodes[0].DataDir()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		c.T.Fatal(err)
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%d,mode=0700", smallDiskSize)); err != nil {
		prereq.Missing(c.T, "this test needs root to mount a small disk: %v", err)
	}
	c.T.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			c.T.Error(err)
		}
	})
	c.Settings = append(c.Settings, "storage.ballast=4MiB")
}

// useCgroup makes the first node start in a new cgroup.
func useCgroup(c *clustertest.Cluster) *cgroup.Group {
	group, err := cgroup.New()
	if err != nil {
		prereq.Missing(c.T, "this test needs root to limit the tasks of a node: %v", err)
	}
	c.T.Cleanup(func() {
		if err := group.Remove(); err != nil {
			c.T.Error(err)
		}
	})
	// A test that forks while this process writes an executable would make that file busy.
	node := c.Nodes[0]
	node.Program = filepath.Join(c.T.TempDir(), "start")
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(node.Program, []byte(group.Script(procs.Binary)), 0o700); err != nil {
		c.T.Fatal(err)
	}
	return group
}

// startWithLeakingServer starts the cluster, and registers the leaking server as browser.
func startWithLeakingServer(c *clustertest.Cluster) {
	self, err := os.Executable()
	if err != nil {
		c.T.Fatal(err)
	}
	// The variable makes the number of threads independent of the machine.
	c.WriteCommands(fmt.Sprintf("browser: {command: %s, args: [%s], env: [GOMAXPROCS=2]}\n", self, leakingServerArg))
	c.StartAll()
	c.AwaitClusterVersion(fsm.MaxVersion)
	c.AddCommand("browser", "--isolation", "per_principal")
}

// A tenant is one user's session with one upstream.
type tenant struct {
	t       *testing.T
	session *goclient.Session
}

func newTenant(c *clustertest.Cluster, name, alias string) tenant {
	c.T.Helper()
	created, _, err := c.Client().CreateToken(c.T.Context(), &adminapi.CreateTokenRequest{Name: name})
	if err != nil {
		c.T.Fatal(err)
	}
	url := "http://" + c.MCPAddrs()[0] + "/servers/" + alias + "/mcp"
	return tenant{c.T, goclient.Connect(c.T, name, url, created.Token, goclient.LegacyEra)}
}

func (u tenant) call(tool string) (string, error) {
	return u.session.Call(u.t.Context(), tool, map[string]any{})
}

func (u tenant) mustCall(tool string) string {
	u.t.Helper()
	text, err := u.call(tool)
	if err != nil {
		u.t.Fatalf("cannot call %s: %v", tool, err)
	}
	return text
}

// awaitNotes waits until the user can add a note, and returns the number of notes.
func (u tenant) awaitNotes() (count string) {
	u.t.Helper()
	clustertest.Eventually(u.t, "the user can call again", func() bool {
		var err error
		count, err = u.call("note")
		return err == nil
	})
	return count
}

// keepCalling calls a tool until stop is called or the test ends. The first failure fails the test.
func (u tenant) keepCalling(tool string) (stop func()) {
	u.mustCall(tool)
	ctx, cancel := context.WithCancel(u.t.Context())
	var calling sync.WaitGroup
	calling.Go(func() {
		for goclient.Pause(ctx, 50*time.Millisecond) {
			if _, err := u.call(tool); err != nil && u.t.Context().Err() == nil {
				clustertest.Violation(u.t, "a bystander's call of %s failed: %v", tool, err)
				return
			}
		}
	})
	stop = func() {
		cancel()
		calling.Wait()
	}
	u.t.Cleanup(stop)
	return stop
}

// newHTTPTenant registers an HTTP server with the tool echo, and returns a user of that server.
func newHTTPTenant(c *clustertest.Cluster) tenant {
	server := clustertest.NewServer(http.HandlerFunc(serveMirror))
	c.T.Cleanup(server.Close)
	c.Must("upstreams", "add", "mirror", server.URL, "--wait", "1m")
	return newTenant(c, "ann", "mirror")
}

// callAsNewUser makes the first call of a user. It then revokes the user's token, so that the
// user's process does not use up the node's tasks.
func callAsNewUser(c *clustertest.Cluster, name string) {
	c.T.Helper()
	user := newTenant(c, name, "browser")
	user.mustCall("note")
	_ = user.session.Close() // the revocation ends it anyway
	if _, _, err := c.Client().RevokeToken(c.T.Context(), &adminapi.RevokeTokenRequest{Name: name}); err != nil {
		c.T.Fatal(err)
	}
}

// awaitStopped waits until bob's process has exited, and a line of status names bob and browser.
// New users call until the process has exited.
func awaitStopped(c *clustertest.Cluster, pid string) {
	c.T.Helper()
	users := 0
	clustertest.Eventually(c.T, "the node stops the process", func() bool {
		users++
		callAsNewUser(c, fmt.Sprint("new-", users))
		_, err := os.Stat("/proc/" + pid)
		return errors.Is(err, fs.ErrNotExist)
	})
	clustertest.Eventually(c.T, "status names the user and the upstream", func() bool {
		stdout, _, _ := c.Run("status")
		for line := range strings.Lines(stdout) {
			if clustertest.ContainsAll(line, "bob", "browser") {
				return true
			}
		}
		return false
	})
}

func TestAHomeThatFillsTheDiskStopsOnlyItsUser(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 1)
	mountSmallDisk(c)
	startWithLeakingServer(c)
	defer newHTTPTenant(c).keepCalling("echo")()
	defer newTenant(c, "cal", "browser").keepCalling("note")()
	bob := newTenant(c, "bob", "browser")
	bob.mustCall("note")

	awaitStopped(c, bob.mustCall("fill"))
	if stdout, _, _ := c.Run("status"); strings.Contains(stdout, "browser is failing") {
		t.Errorf("one user's files count as a failure of the upstream:\n%s", stdout)
	}
	callAsNewUser(c, "dee")
	_, err := bob.call("note")
	if err == nil || !strings.Contains(err.Error(), "mcpraft upstreams files") {
		t.Errorf("got %v, want a rejection that names the command to recover", err)
	}
	var homes adminapi.Page[adminapi.Files]
	c.RunJSON(&homes, "upstreams", "files", "browser", "--user", "mcpraft#bob")
	if len(homes.Items) != 1 {
		t.Fatalf("bob's homes are %+v, want one", homes.Items)
	}
	if _, err := os.Stat(filepath.Join(homes.Items[0].Home, "note-1")); err != nil {
		clustertest.Violation(t, "the node deleted a file for space: %v", err)
	}

	c.Says(0, "upstreams files browser --user mcpraft#bob --discard", "discarded")
	if count := bob.awaitNotes(); count != "1" {
		t.Errorf("bob has %s notes after the discard, want 1", count)
	}
}

func TestALeakOfThreadsStopsOnlyItsProcess(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 1)
	tasks := useCgroup(c)
	startWithLeakingServer(c)
	defer newHTTPTenant(c).keepCalling("echo")()
	defer newTenant(c, "cal", "browser").keepCalling("note")()
	bob := newTenant(c, "bob", "browser")
	bob.mustCall("note")
	if _, err := tasks.Limit(taskRoom); err != nil {
		t.Fatal(err)
	}

	awaitStopped(c, bob.mustCall("leak"))
	callAsNewUser(c, "dee")
	if count := bob.awaitNotes(); count != "2" {
		t.Errorf("bob has %s notes after the restart, want 2", count)
	}
	denied, err := tasks.Denied()
	if err != nil {
		t.Fatal(err)
	}
	if denied > 0 {
		t.Errorf("the node reached its limit, and the kernel denied %d tasks", denied)
	}
}

func TestAnInstallationThatDoesNotFitFailsAlone(t *testing.T) {
	t.Parallel()
	c := newPackageCluster(t, 1, "node", "npm")
	mountSmallDisk(c.Cluster)
	server := packagetest.NodeServer(`"fits"`)
	c.registry.PublishNPM("test-large", "1.0.0", `,"bin":"index.js"`, server+strings.Repeat(" ", smallDiskSize))
	c.registry.PublishNPM("test-small", "1.0.0", `,"bin":"index.js"`, server)
	c.start()
	defer newHTTPTenant(c.Cluster).keepCalling("echo")()
	before := freeBytes(t, c.Nodes[0].DataDir())

	stdout, stderr, code := c.Run("upstreams", "add", "large", "--", "npx", "-y", "test-large@1.0.0")
	output := stdout + stderr
	// The output of npm can name the disk too.
	_, hint, _ := strings.Cut(output, "\nhint: ")
	if code == 0 || !strings.Contains(hint, "disk") || strings.Contains(output, "sandbox.network") {
		t.Errorf("the trial exited with %d, want an error that names the disk and not sandbox.network:\n%s", code, output)
	}
	clustertest.Eventually(t, "the files of the installation are removed", func() bool {
		return freeBytes(t, c.Nodes[0].DataDir()) > before-smallDiskSize/16
	})
	c.run(0, "upstreams add small -- npx -y test-small@1.0.0")
}

func freeBytes(t *testing.T, dir string) int64 {
	t.Helper()
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		t.Fatal(err)
	}
	return int64(disk.Bavail) * disk.Bsize
}
