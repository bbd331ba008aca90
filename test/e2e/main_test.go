package e2e

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// binary is the path of the mcpraft under test.
var binary string

// scratch is a folder for what all tests share.
var scratch string

// parallel is how many tests run at once: most of them wait for time to pass, for
// the 10 s that a node must be stable before it votes or that dev waits before it
// starts one again.
const parallel = "4"

// TestMain builds the binary once, as `make build` does. MCPRAFT_BINARY names one
// to test instead.
func TestMain(m *testing.M) {
	if url := os.Getenv(programVariable); url != "" {
		runProgram(url)
		return
	}
	if len(os.Args) == 2 && os.Args[1] == sandboxServerArg {
		_ = runSandboxServer() // ends when its input is closed
		return
	}
	if len(os.Args) == 3 && os.Args[1] == browserArg {
		if runBrowser(os.Args[2]) != nil {
			os.Exit(1)
		}
		return
	}
	if len(os.Args) == 2 && os.Args[1] == keyServerArg {
		if err := runKeyServer(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	flag.Parse()
	if err := flag.Set("test.parallel", parallel); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	var err error
	if scratch, err = os.MkdirTemp("", "mcpraft-e2e-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	if binary = os.Getenv("MCPRAFT_BINARY"); binary == "" {
		binary = filepath.Join(scratch, "mcpraft")
		build := exec.Command("go", "build", "-o", binary, "../../cmd/mcpraft")
		build.Stdout, build.Stderr = os.Stderr, os.Stderr
		err = build.Run()
	}
	code := 1
	if err != nil {
		fmt.Fprintln(os.Stderr, "building mcpraft:", err)
	} else {
		code = m.Run()
	}
	_ = os.RemoveAll(scratch)
	os.Exit(code)
}
