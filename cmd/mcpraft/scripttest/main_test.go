package scripttest

import (
	"context"
	"flag"
	"os"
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
