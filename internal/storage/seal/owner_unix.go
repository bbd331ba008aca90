//go:build unix

package seal

import (
	"io/fs"
	"os"
	"syscall"
)

// chownLike gives f the owner and group of old.
func chownLike(f *os.File, old fs.FileInfo) error {
	s, ok := old.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	return f.Chown(int(s.Uid), int(s.Gid))
}
