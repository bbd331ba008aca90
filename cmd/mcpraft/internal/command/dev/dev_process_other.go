//go:build unix && !linux

package dev

import "syscall"

// childAttributes puts a child in its own process group, so that Ctrl-C reaches only the parent,
// which controls the shutdown order. Without Linux's parent-death signal, the nodes outlive a
// parent that gets SIGKILL. The next start detects them by their data directory locks.
func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
