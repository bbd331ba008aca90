//go:build unix

package main

import "syscall"

// forbidCoreDumps keeps the memory of this process, which has its keys, off the disk.
func forbidCoreDumps() error { return syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}) }
