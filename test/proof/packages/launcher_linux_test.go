package packages

import (
	"context"
	"flag"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"golang.org/x/sys/unix"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

var launcherCache = flag.String("launcher-cache", "", "a `directory` in which npx and uvx retain their downloads between runs")

// launch runs the line of a server with plain npx or uvx, in an empty home and without a proxy. The network
// namespace of the process has only the world's destinations.
func (w *world) launch(t *testing.T, s server) *mcp.ClientSession {
	home := shortDir(t)
	namespaces := []string{"--net", "--pid", "--mount-proc", "--kill-child"} // no descendant outlives the launcher
	args := slices.Concat(asUser, namespaces, script(t, "offline.py"), []string{home + "/hosts"}, w.destinations())
	args = append(args, "--")
	args = append(args, strings.Fields(withoutPrivileges)...)
	for _, word := range w.words(s) {
		args = append(args, strings.ReplaceAll(word, "${HOME}", home))
	}

	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Dir = home
	cmd.Env = append(w.launcherVariables(t, home), w.variables(s)...)
	cmd.ExtraFiles = []*os.File{w.serveNamespace(t)}
	stderr := new(clustertest.Output)
	cmd.Stderr = stderr
	cmd.WaitDelay = clustertest.Timeout
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the output of %s:\n%s", s.line, stderr)
		}
	})

	ctx, cancel := context.WithTimeout(t.Context(), installTimeout)
	defer cancel()
	session, err := newClient().Connect(ctx, &mcp.CommandTransport{Command: cmd}, nil)
	check(t, err)
	return session
}

// launcherVariables returns the environment of a workstation that trusts the company's CA.
func (w *world) launcherVariables(t *testing.T, home string) []string {
	variables := []string{
		"PATH=" + searchPath(t),
		"HOME=" + home,
		"TMPDIR=" + home,
		"SSL_CERT_FILE=" + w.caFile,
		"NODE_EXTRA_CA_CERTS=" + w.caFile,
		"REQUESTS_CA_BUNDLE=" + w.caFile,
		"UV_PYTHON_DOWNLOADS=never",
		"npm_config_update_notifier=false",
		"npm_config_audit=false",
	}
	if *launcherCache != "" {
		variables = append(variables, "npm_config_cache="+*launcherCache+"/npm", "UV_CACHE_DIR="+*launcherCache+"/uv")
	}
	return variables
}

// serveNamespace returns the socket over which offline.py sends a listener for each destination, and relays
// their connections until the test ends.
func (w *world) serveNamespace(t *testing.T) *os.File {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	check(t, err)
	theirs := os.NewFile(uintptr(pair[1]), "listeners")

	var relays sync.WaitGroup
	relays.Go(func() {
		destinations := w.destinations()
		listeners, err := receiveListeners(pair[0], len(destinations))
		if err != nil {
			t.Errorf("cannot receive the listeners of the namespace: %v", err)
			return
		}
		for i, l := range listeners {
			context.AfterFunc(t.Context(), func() { _ = l.Close() })
			relays.Go(func() {
				for {
					client, err := l.Accept()
					if err != nil {
						return
					}
					relays.Go(func() { w.relay(t.Context(), client, destinations[i]) })
				}
			})
		}
	})
	t.Cleanup(func() {
		_ = theirs.Close()
		relays.Wait()
		_ = unix.Close(pair[0])
	})
	return theirs
}

func receiveListeners(socket, count int) ([]net.Listener, error) {
	control := make([]byte, unix.CmsgSpace(4*count))
	_, length, _, _, err := unix.Recvmsg(socket, make([]byte, 1), control, unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		return nil, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:length])
	if err != nil {
		return nil, err
	}
	if len(messages) == 0 {
		return nil, io.EOF
	}
	descriptors, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return nil, err
	}
	var listeners []net.Listener
	for _, descriptor := range descriptors {
		file := os.NewFile(uintptr(descriptor), "listener")
		l, err := net.FileListener(file)
		_ = file.Close()
		if err != nil {
			return nil, err
		}
		listeners = append(listeners, l)
	}
	return listeners, nil
}

// relay copies data between a client and a destination until either closes or ctx is done.
func (w *world) relay(ctx context.Context, client net.Conn, destination string) {
	defer client.Close()
	remote, err := w.dial(ctx, destination)
	if err != nil {
		return
	}
	abort := func() {
		_ = client.Close()
		_ = remote.Close()
	}
	defer context.AfterFunc(ctx, abort)()

	var upload sync.WaitGroup
	upload.Go(func() {
		_, _ = io.Copy(remote, client)
		abort()
	})
	_, _ = io.Copy(client, remote)
	abort()
	upload.Wait()
}
