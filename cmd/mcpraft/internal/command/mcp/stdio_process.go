package mcp

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/stdiobridge"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
	"github.com/mcpraft/mcpraft/server/upstreams/process/processrelay"
)

const (
	// lastResponsesTimeout is how long the last responses of a server that has ended can take to pass the node.
	lastResponsesTimeout = 2 * time.Second

	// stopDelay is the time between closing a server's input and SIGTERM, and between SIGTERM and SIGKILL.
	// Most clients send their own signals sooner.
	stopDelay = 5 * time.Second
)

// runClientProcess runs a stdio server for the client on the standard streams, and passes their messages
// through one node. The server receives the signals of this process, which exits with the server's code.
func runClientProcess(ctx context.Context, a *cli.App, gateway stdiobridge.HTTP, o pipe.Options, command []string, sandbox bool) error {
	signals := make(chan os.Signal, 4)
	for _, s := range []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT} {
		if !signal.Ignored(s) { // the server inherits an ignored signal
			signal.Notify(signals, s)
		}
	}
	defer signal.Stop(signals)
	runtime.LockOSThread() // Linux kills the server when the thread that has started it exits
	defer runtime.UnlockOSThread()
	server, err := startServer(a, command, sandbox)
	if err != nil {
		return err
	}
	defer server.cleanUp()

	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // a signal is for the server
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	shown := shownCommand(command, a.Environ())
	gateway.Process, gateway.Find = processrelay.NewID(), firstOnly(gateway.Find)
	input, feed := io.Pipe()
	go func() { // ends with the process, like the reader in stdiobridge.Run
		_, err := io.Copy(feed, a.Stdin)
		feed.CloseWithError(err)
	}()
	var clientErr error
	clientDone, outputDone, exited := make(chan struct{}), make(chan struct{}), make(chan struct{})
	running.Go(func() {
		defer close(clientDone)
		clientErr = stdiobridge.Run(ctx, input, a.Stdout, gateway, o)
	})
	running.Go(func() {
		defer close(outputDone)
		processrelay.Run(ctx, processrelay.Config{Stdin: server.stdin, Stdout: server.stdout, Connect: attach(gateway, o, shown), Noise: a.Stderr, Logger: gateway.Logger})
	})
	running.Go(func() {
		defer close(exited)
		_ = server.cmd.Wait() // exitCode reads the result
	})

	var escalate <-chan time.Time
	for next := syscall.SIGTERM; clientDone != nil || exited != nil; {
		select {
		case s := <-signals:
			if server.cmd.Process.Signal(s) != nil { // it has exited, but another process holds its output
				cancel()
			}
		case <-outputDone:
			outputDone = nil
			feed.Close()
			defer time.AfterFunc(lastResponsesTimeout, cancel).Stop()
		case <-clientDone:
			clientDone, escalate = nil, time.After(stopDelay)
			server.stdin.Close()
		case <-escalate:
			_ = server.cmd.Process.Signal(next) // it may just have exited
			next, escalate = syscall.SIGKILL, time.After(stopDelay)
		case <-exited:
			exited = nil
		}
	}
	if code := exitCode(server.cmd.ProcessState); code != 0 {
		return cli.ExitCode(code)
	}
	return clientErr
}

// firstOnly limits find to one node, because a process is attached to only one.
func firstOnly(find func(context.Context) ([]string, error)) func(context.Context) ([]string, error) {
	return func(ctx context.Context) ([]string, error) {
		urls, err := find(ctx)
		return urls[:min(1, len(urls))], err
	}
}

// attach returns a function that opens the connection for the process of gateway.
func attach(gateway stdiobridge.HTTP, base pipe.Options, command string) func(context.Context, pipe.Options) (*pipe.Pipe, error) {
	return func(ctx context.Context, o pipe.Options) (*pipe.Pipe, error) {
		ctx, cancel := context.WithTimeout(ctx, viaTimeout)
		defer cancel()
		urls, err := gateway.Find(ctx)
		if err != nil || len(urls) == 0 {
			return nil, errors.Join(errors.New("cannot find the node's MCP address"), err)
		}
		o.Endpoint, o.TLS, o.Header = "ws"+strings.TrimPrefix(urls[0], "http"), base.TLS, pipe.Bearer(gateway.CurrentToken())
		o.Header.Set(mcp.HeaderProcess, gateway.Process)
		o.Header.Set(processrelay.HeaderCommand, command)
		return pipe.WebSocket{}.Open(ctx, o)
	}
}

// exitCode returns the code with which a shell reports the end of a process.
func exitCode(state *os.ProcessState) int {
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return state.ExitCode()
}

// A childServer is a running stdio server.
type childServer struct {
	cmd           *exec.Cmd
	stdin, stdout *os.File
	cleanUp       func()
}

// startServer starts a server with the directory, environment, standard error and process group of this
// process.
func startServer(a *cli.App, command []string, sandbox bool) (*childServer, error) {
	theirIn, stdin, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer theirIn.Close()
	stdout, theirOut, err := os.Pipe()
	if err != nil {
		stdin.Close()
		return nil, err
	}
	defer theirOut.Close()
	s := &childServer{stdin: stdin, stdout: stdout, cleanUp: func() {}}
	start := func(command ...string) (err error) {
		s.cmd = exec.Command(command[0], command[1:]...)
		if errors.Is(s.cmd.Err, exec.ErrDot) { // clients accept relative directories in PATH
			s.cmd.Err = nil
		}
		s.cmd.Stdin, s.cmd.Stdout, s.cmd.Stderr, s.cmd.Env = theirIn, theirOut, a.Stderr, a.Environ()
		if s.cmd.SysProcAttr = process.DiesWithParent(); !sandbox || s.cmd.Err != nil {
			return s.cmd.Start()
		}
		s.cleanUp, err = startInSandbox(a, s.cmd)
		return err
	}
	if err = start(command...); errors.Is(err, syscall.ENOEXEC) { // a script without #!, as execvp runs it
		err = start(append([]string{"/bin/sh", s.cmd.Path}, command[1:]...)...)
	}
	if err != nil {
		stdin.Close()
		stdout.Close()
		return nil, fault.New(fault.Invalid, "cannot start %s: %w", command[0], err).WithHint("correct the command after -- in the client's entry")
	}
	return s, nil
}

// startInSandbox starts cmd where it cannot access the contexts and the data of the laptop's node, or change
// this program.
func startInSandbox(a *cli.App, cmd *exec.Cmd) (cleanUp func(), err error) {
	contexts, err := a.LoadContexts()
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	if cmd.Dir, err = os.Getwd(); err != nil {
		return nil, err
	}
	configDir := filepath.Dir(contexts.Path())
	policy := confine.Policy{Level: confine.Shield, Protected: confine.Protected{Secret: []string{configDir}, ReadOnly: []string{self}}}
	if file := contexts.Saved[cli.LaptopContext].CommandFile; file != "" { // next to the journal; its parent has the backups
		policy.Protected.Secret = append(policy.Protected.Secret, filepath.Dir(filepath.Dir(file)))
	}
	private := filepath.Join(configDir, "sandbox-"+processrelay.NewID()) // created only if the server needs it
	s, err := confine.NewLauncher(private).Start(cmd, &policy)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(private))
	}
	return func() {
		s.Close()
		_ = os.RemoveAll(private)
	}, nil
}
