//go:build unix

package rootkey

import (
	"os/exec"
	"syscall"
)

// endWithChildren makes cancellation kill the program's whole process group, because most programs
// are scripts that start other processes.
func endWithChildren(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
