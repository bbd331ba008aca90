package dev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/devnode"
	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	devRestartAfter = 10 * time.Second // delay before a failed node is restarted
	devStopLimit    = 20 * time.Second // time a node has to drain before it is killed
)

// A devNode is one node of a dev cluster. It runs as a child process so that it can really be
// killed, and is restarted whenever it exits.
type devNode struct {
	id   string
	args []string // arguments for this binary
	log  *devLog
	gate *devGate

	restartAfter time.Duration // delay before a restart
	started      func()        // called after each start, once PID is updated
	ended        func(string)  // called with the reason after each unexpected exit

	pid  atomic.Int64
	link atomic.Pointer[devLink] // to the latest process; nil before the first
}

// PID returns the ID of the node's latest process, or 0 before the first start.
func (n *devNode) PID() int { return int(n.pid.Load()) }

// Run keeps the node running until ctx is done, then signals it to drain and kills it after
// devStopLimit. If force is done, it kills the node immediately. Run returns an error only if the
// process cannot be started.
func (n *devNode) Run(ctx, force context.Context) error {
	// The parent-death signal is sent when the thread that started the child exits, so pin this
	// goroutine to its thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	delay := n.restartAfter
	for {
		ended, err := n.runOnce(ctx, force)
		if err != nil {
			return fmt.Errorf("cannot start node %s: %w", n.id, err)
		}
		if ctx.Err() != nil {
			return nil
		}
		n.ended(ended)
		n.gate.Print(fmt.Sprintf("node %s (pid %d) exited: %s; restarting in %v", n.id, n.PID(), ended, delay))
		if wait.Sleep(ctx, delay) != nil {
			return nil
		}
	}
}

// runOnce runs the node's process until it exits and describes the exit.
func (n *devNode) runOnce(ctx, force context.Context) (ended string, err error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	link, theirs, err := newDevLink()
	if err != nil {
		return "", err
	}
	defer link.conn.Close()
	cmd := exec.CommandContext(ctx, self, n.args...)
	cmd.Stdout, cmd.Stderr = n.log, n.log
	cmd.Env = append(nodeEnvironment(), devnode.LinkVariable+"=1")
	cmd.ExtraFiles = []*os.File{theirs}
	cmd.SysProcAttr = childAttributes()
	cmd.Cancel = func() error { return cli.Terminate(cmd.Process) }
	cmd.WaitDelay = devStopLimit
	err = cmd.Start()
	theirs.Close()
	if err != nil {
		if ctx.Err() != nil {
			return "", nil
		}
		return "", err
	}
	n.pid.Store(int64(cmd.Process.Pid))
	n.link.Store(link)
	n.started()
	defer context.AfterFunc(force, func() { kill(cmd.Process) })()
	err = cmd.Wait()
	if _, ok := errors.AsType[*exec.ExitError](err); err == nil || ok {
		return cmd.ProcessState.String(), nil
	}
	return err.Error(), nil
}

// nodeEnvironment returns the current environment without MCPRAFT_ variables, which would override
// configuration keys on all nodes.
func nodeEnvironment() []string {
	own := slices.DeleteFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, "MCPRAFT_") })
	return append(own, devnode.NodeVariable+"=1")
}
