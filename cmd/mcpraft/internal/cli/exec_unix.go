//go:build unix

package cli

import (
	"os"
	"syscall"
)

// Terminate signals a child to drain and exit.
func Terminate(p *os.Process) error { return p.Signal(syscall.SIGTERM) }
