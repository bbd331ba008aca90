package hometar

import (
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

func changeTime(stat *syscall.Stat_t) time.Time { return time.Unix(stat.Ctim.Unix()) }

// noticeMappedWrites starts to write the dirty pages of a file. Linux updates a file's times only at the first write to
// a mapped page since that page was last written.
func noticeMappedWrites(file *os.File) {
	_ = unix.SyncFileRange(int(file.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) // not every file system supports it
}
