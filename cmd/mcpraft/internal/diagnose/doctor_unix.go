//go:build unix

package diagnose

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// lockHolder returns the process that holds a data directory's lock. It does not acquire the lock,
// because that could make a starting node fail.
func lockHolder(file string) (pid int, held bool) {
	f, err := os.Open(file)
	if err != nil {
		return 0, false
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart}
	if err := unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock); err != nil || lock.Type == unix.F_UNLCK {
		return 0, false
	}
	return int(lock.Pid), true
}
