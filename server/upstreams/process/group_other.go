//go:build unix && !linux

package process

import (
	"context"
	"os/exec"
	"syscall"
)

// ownSession returns attributes that start a child in a new session and process group, without a
// terminal. If the parent is killed, the reaper kills the child, slightly later than the kernel
// would on Linux.
func ownSession() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// await waits for the child to exit and then calls last.
func await(cmd *exec.Cmd, last func()) {
	_ = cmd.Wait()
	last()
}

// unread returns the number of unread bytes in a pipe, given its write end. On macOS, FIONREAD
// returns 0 for that end, but fstat reports the count as the size (pipe_stat in XNU's sys_pipe.c).
func unread(fd int) int {
	var info syscall.Stat_t
	if syscall.Fstat(fd, &info) != nil {
		return 0
	}
	return int(info.Size)
}

// ReapOrphans does nothing on this platform, which has no containers.
func ReapOrphans(context.Context) {}
