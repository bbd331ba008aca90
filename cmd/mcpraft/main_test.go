package main

import (
	"context"
	"flag"
	"os"
	"os/signal"
	"syscall"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/node"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
)

// TestMain makes the test binary act as a sample server or a reaper when it is started as one.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == serveSampleArgument {
		serveSample()
		return
	}
	if len(os.Args) == 2 && os.Args[1] == node.ReapCommand { // a node of a test runs programs: without this its reaper would be all tests once more
		a, _, _ := clitest.NewApp()
		a.Stdin = os.Stdin
		os.Exit(rootcmd.Execute(context.Background(), a, os.Args[1:]))
	}
	// The parallel tests mostly wait for their nodes. The command line overrides this default.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

func TestATerminalThatClosesEndsACommandOnceUnlessItIsToOutliveIt(t *testing.T) {
	send := func(s syscall.Signal) {
		if err := syscall.Kill(os.Getpid(), s); err != nil {
			t.Fatal(err)
		}
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP) // the tests may be run by nohup themselves
	t.Cleanup(func() { signal.Reset(syscall.SIGHUP) })
	ctx := untilSignal()
	send(syscall.SIGHUP)
	<-ctx.Done()
	ignored := func() bool { return signal.Ignored(syscall.SIGHUP) }
	clitest.Eventually(t, "the next is ignored", ignored)

	ctx = untilSignal() // as with nohup
	if !ignored() {
		t.Error("a command that is to outlive its terminal does not")
	}
	send(syscall.SIGTERM)
	<-ctx.Done()
}
