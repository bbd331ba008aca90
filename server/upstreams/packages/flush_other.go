//go:build !linux

package packages

import "syscall"

func flush(string) error { return syscall.Sync() }
