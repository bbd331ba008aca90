// Package leak makes a stdio server use up a resource of its node, as a faulty server would. Call
// its functions only on a small file system or under a limit on tasks that the test has created.
package leak

import (
	"fmt"
	"os"
	"runtime"
	"syscall"
	"time"
)

const (
	filesPerDisk = 200
	fastPause    = 10 * time.Millisecond
	slowPause    = 250 * time.Millisecond
	threadPause  = 20 * time.Millisecond
)

// Files saves files in the working directory until it has tried to write diskSize bytes. It writes
// as fast as it can while a fifth of the file system is free, and then 2% of diskSize per second.
// The first phase only saves time: a real disk is too large to fill between two measurements.
func Files(diskSize int64) {
	content := make([]byte, diskSize/filesPerDisk)
	for i := range filesPerDisk {
		// A faulty server ignores a full disk.
		_ = os.WriteFile(fmt.Sprint("download-", i), content, 0o600)
		if hasRoom() {
			time.Sleep(fastPause)
		} else {
			time.Sleep(slowPause)
		}
	}
}

// hasRoom reports whether more than a fifth of the working directory's file system is free.
func hasRoom() bool {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(".", &disk); err != nil {
		return false
	}
	return disk.Bavail > disk.Blocks/5
}

// Threads starts count threads, 50 per second, which end only with the process.
func Threads(count int64) {
	for range count {
		go func() {
			runtime.LockOSThread()
			select {}
		}()
		time.Sleep(threadPause)
	}
}
