// Command mcpraft runs a cluster node, and provides the tools to set up and repair nodes and the
// client to operate a cluster.
//
// The commands are in cmd/mcpraft/internal. Results go to standard output and everything else to standard
// error. Each kind of failure has an exit code (see package internal/fault), so scripts do not need
// to parse messages.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

func main() {
	ctx := untilSignal()
	a := &cli.App{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv, Environ: os.Environ}
	a.UseInstalled()
	a.Abort = func(err error) { os.Exit(rootcmd.Exit(ctx, a, err)) }
	if err := failpoint.FromEnvironment(); err != nil {
		os.Exit(rootcmd.Exit(ctx, a, fault.New(fault.Invalid, "%v", err)))
	}
	code := rootcmd.Execute(ctx, a, os.Args[1:])
	seal.FinishRequests(func() {
		const message = "waiting for a request to a root key to finish"
		if a.Log != nil {
			a.Log.Warn(message)
		} else {
			a.Note(message)
		}
	})
	os.Exit(code)
}

// untilSignal returns a context that is canceled on SIGINT, SIGTERM or, unless it is ignored
// (nohup), SIGHUP. A second signal kills the process. Repeated SIGHUPs are ignored, because a
// closing terminal may send several. The server command replaces the handler of SIGHUP.
func untilSignal() context.Context {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), signals...)
	context.AfterFunc(ctx, func() {
		signal.Ignore(syscall.SIGHUP) // before stop, which restores the default handlers
		stop()
	})
	return ctx
}
