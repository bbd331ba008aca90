//go:build unix

package rootkey

import (
	"os/exec"
	"syscall"
)

// endWithChildren has a program that is stopped take along what it has started: most are scripts.
func endWithChildren(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
