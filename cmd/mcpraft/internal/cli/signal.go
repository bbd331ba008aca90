package cli

import (
	"os"
	"os/signal"
	"syscall"
)

// CatchSIGPIPE makes writes to a closed pipe, as with head, return an error instead of killing the
// process, so that the command can close its session. The effect lasts until stop is called. Unlike
// ignoring SIGPIPE, it is not inherited by child processes.
func CatchSIGPIPE() (stop func()) {
	broken := make(chan os.Signal, 1) // never read
	signal.Notify(broken, syscall.SIGPIPE)
	return func() { signal.Stop(broken) }
}
