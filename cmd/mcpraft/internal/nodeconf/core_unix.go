//go:build unix

package nodeconf

import "syscall"

// ForbidCoreDumps disables core dumps, which would write the process's keys to disk.
func ForbidCoreDumps() error { return syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}) }
