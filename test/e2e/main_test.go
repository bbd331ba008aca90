package e2e

import (
	"fmt"
	"os"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// TestMain makes the test binary act as a stdio server, a browser or a KMS when a test starts it as one.
func TestMain(m *testing.M) {
	var err error
	switch url := os.Getenv(programVariable); {
	case url != "":
		runProgram(url)
	case len(os.Args) == 2 && os.Args[1] == sandboxServerArg:
		_ = runSandboxServer() // ends when its input is closed
	case len(os.Args) == 3 && os.Args[1] == browserArg:
		err = runBrowser(os.Args[2])
	case len(os.Args) == 2 && os.Args[1] == keyServerArg:
		err = runKeyServer()
	case len(os.Args) == 3 && os.Args[1] == storedKMSArg:
		err = runStoredKMS(os.Args[2])
	default:
		procs.Main(m)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
