package hometar

import (
	"os"
	"syscall"
	"time"
)

func changeTime(stat *syscall.Stat_t) time.Time { return time.Unix(stat.Ctimespec.Unix()) }

// noticeMappedWrites does nothing, because macOS updates a file's times when it writes a mapped page.
func noticeMappedWrites(*os.File) {}
