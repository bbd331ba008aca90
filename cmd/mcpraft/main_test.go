package main

import (
	"os"
	"os/signal"
	"syscall"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
)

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
