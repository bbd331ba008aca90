package setup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/devnode"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// environment returns the variables that let the service run stdio servers as this shell would.
func (n *node) environment() []string {
	env := []string{devnode.NodeVariable + "=1"}
	for _, name := range append([]string{"HOME", "PATH"}, devnode.PassedFrom(n.app.Environ())...) {
		value := n.app.Getenv(name)
		if name == "PATH" {
			value = n.lastingPath(value)
		}
		if value != "" && name != "TERM" && !slices.Contains(devnode.LoginVariables, name) {
			env = append(env, name+"="+value)
		}
	}
	return env
}

// lastingPath returns path without the directories that end with this login or shell. Version managers such
// as fnm put links there, which it replaces with their targets.
func (n *node) lastingPath(path string) string {
	temporary := func(dir string) bool {
		runtime := n.app.Getenv("XDG_RUNTIME_DIR")
		return runtime != "" && strings.HasPrefix(dir, filepath.Clean(runtime)+"/") || strings.HasPrefix(dir, "/run/user/") || strings.Contains(dir, "/fnm_multishells/")
	}
	var dirs []string
	for _, dir := range filepath.SplitList(path) {
		if !temporary(dir) {
			dirs = append(dirs, dir)
		} else if target, err := filepath.EvalSymlinks(dir); err == nil && !temporary(target) {
			dirs = append(dirs, target)
		} else if err == nil {
			n.app.Note("servers that the node runs will not find the programs in %s, which ends with this login", dir)
		}
	}
	return strings.Join(dirs, string(filepath.ListSeparator))
}

// startService installs and starts the service. It restarts a running node only if the definition,
// the configuration or the binary has changed.
func (r *run) startService(ctx context.Context) error {
	n := r.node
	definition := n.service.Definition(append([]string{n.binary}, n.args...), n.environment())
	inputs := slices.Clone(definition)
	for _, path := range []string{n.binary, n.configFile()} {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		inputs = fmt.Appendln(inputs, info.Size(), info.ModTime().UnixNano())
	}
	digest := fmt.Sprintf("%x", sha256.Sum256(inputs))
	if err := writeDurably(n.service.File(), definition); err != nil {
		return err
	}
	r.app.Note("starting the user service")
	if err := n.service.Start(ctx, digest != r.journal.Started); err != nil {
		return n.startError(err, fault.As(err).Hint)
	}
	r.journal.Started = digest
	return r.journal.save()
}

func (n *node) startError(err error, advice string) error {
	return fault.New(fault.Unavailable, "cannot start the node: %w", err).
		WithHint("%s", cmp.Or(advice, fmt.Sprintf("check its ports and files with mcpraft doctor --config %s, or read its log with %s", shell.Quote(n.configFile()), n.service.LogCommand())))
}

// awaitReady waits until the node has elected itself and accepts requests.
func (n *node) awaitReady(ctx context.Context, admin *adminapi.Client) error {
	for begun := time.Now(); ; {
		status, _, err := admin.Status(ctx, new(adminapi.StatusRequest))
		switch {
		case err == nil && status.Ready:
			return nil
		case time.Since(begun) > cli.DevStartTimeout:
			return n.startError(cmp.Or(err, fmt.Errorf("it is not ready after %v", cli.DevStartTimeout)), "")
		}
		if wait.Sleep(ctx, 100*time.Millisecond) != nil {
			return ctx.Err()
		}
	}
}

// lockForeground marks the node as running in a terminal, until the result is closed.
func (n *node) lockForeground() (*os.File, error) { return lockFile(n.path("token")) }

func (n *node) inForeground() bool {
	lock, err := n.lockForeground()
	if err == nil {
		lock.Close()
	}
	return errors.Is(err, syscall.EWOULDBLOCK)
}

// runInForeground runs the node in this process until ctx is done, and moves the servers meanwhile.
func (r *run) runInForeground(ctx context.Context, moves []*move) error {
	if r.node.inForeground() || r.node.context.Answers() {
		return fault.New(fault.Conflict, "cannot start the node: %s is in use", r.node.context.Addresses[0]).
			WithHint("if the node is already running, omit --foreground; otherwise, change the ports in %s", r.node.configFile())
	}
	lock, err := r.node.lockForeground()
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := os.Setenv(devnode.NodeVariable, "1"); err != nil {
		return err
	}
	r.app.Note("starting the node")
	group, ctx := errgroup.WithContext(ctx)
	app := isolated(r.app)
	group.Go(func() error { return r.steps.Serve(ctx, app, r.node.args) })
	group.Go(func() error {
		if err := r.moveAll(ctx, moves); err != nil && !errors.Is(err, cli.ExitDegraded) {
			return err
		}
		r.journal.unlock()
		r.app.Note("the moved servers work only while this command runs; press Ctrl-C to stop")
		return nil
	})
	return cmp.Or(group.Wait(), r.report.exit())
}
