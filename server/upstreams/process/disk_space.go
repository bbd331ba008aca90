package process

import (
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// minAllowance lets a tenant save its notes on any disk.
	minAllowance = 1 << 20

	// walkTimeout limits the measurement of one tenant's directories.
	walkTimeout = 5 * time.Second
)

// Disk describes the file system that holds Config.SandboxDir.
type Disk struct {
	// Levels returns the free bytes at which the node warns, and at which it rejects requests, on a file system of
	// the given size. If it is nil, disk space is not limited.
	Levels func(total uint64) (warning, reserve uint64)

	space func() (free, total, freeFiles, files uint64, err error) // replaces statfs in tests
}

// A diskSpace is the state of the file system at one time, in bytes.
type diskSpace struct {
	free, total int64
	warning     int64 // at or below this, the disk is scarce
	floor       int64 // children must leave this much; it is somewhat above the node's reserve

	// fileCost is what a file counts for at least. It is 0 unless inodes are scarcer than bytes, in which case free
	// is the part of total that corresponds to the free inodes.
	fileCost int64
}

// read returns the state of the file system of dir, or false if it is unknown.
func (d *Disk) read(dir string) (diskSpace, bool) {
	space := d.space
	if space == nil {
		space = func() (free, total, freeFiles, files uint64, err error) { return statfs(dir) }
	}
	free, total, freeFiles, files, err := space()
	if err != nil || total == 0 {
		return diskSpace{}, false
	}
	warning, reserve := d.Levels(total)
	s := diskSpace{free: int64(free), total: int64(total), warning: int64(warning), floor: int64(reserve + (warning-reserve)/5)}
	if freeFiles < files {
		bytesPerFile := float64(total) / float64(files)
		if asBytes := int64(bytesPerFile * float64(freeFiles)); asBytes < s.free {
			s.free = asBytes
			s.fileCost = int64(bytesPerFile)
		}
	}
	return s, true
}

// statfs describes the file system that holds dir, or that would hold it.
func statfs(dir string) (free, total, freeFiles, files uint64, err error) {
	var st unix.Statfs_t
	err = unix.Statfs(dir, &st)
	if parent := filepath.Dir(dir); errors.Is(err, fs.ErrNotExist) && parent != dir {
		return statfs(parent)
	}
	return st.Bavail * uint64(st.Bsize), st.Blocks * uint64(st.Bsize), st.Ffree, st.Files, err
}

// watched reports whether the disk is near enough to the warning level that growth must be attributed.
func (s diskSpace) watched() bool { return s.free <= 2*s.warning }

func (s diskSpace) scarce() bool { return s.free <= s.warning }

// critical reports whether two more losses of the size lost would leave only the last quarter of the space between
// the warning level and the floor.
func (s diskSpace) critical(lost int64) bool { return s.room()-2*lost <= (s.warning-s.floor)/4 }

// room returns the space that children can still use.
func (s diskSpace) room() int64 { return max(s.free-s.floor, 0) }

// share returns the size that the files of one tenant can have on a scarce disk.
func (s diskSpace) share() int64 { return s.total / 2 }

// allowance returns how much the files of one tenant can grow while the disk is scarce. It shrinks with the room, so
// any number of tenants stop before the floor.
func (s diskSpace) allowance() int64 { return max(s.room()/4, minAllowance) }

// cost returns what size counts for.
func (s diskSpace) cost(size diskSize) int64 { return max(size.bytes, size.files*s.fileCost) }

// A diskSize is the space that files occupy.
type diskSize struct {
	bytes int64
	files int64 // including directories
}

func (a diskSize) atMost(b diskSize) diskSize {
	return diskSize{bytes: min(a.bytes, b.bytes), files: min(a.files, b.files)}
}

// measureDirs returns the size of everything below dirs. It follows no link, and counts a file with hard links once.
// The result is too small if complete is false.
func measureDirs(dirs []string) (size diskSize, complete bool) {
	const blockSize = 512
	deadline := time.Now().Add(walkTimeout)
	linked := make(map[uint64]bool)
	visit := func(_ string, entry fs.DirEntry, err error) error {
		if time.Now().After(deadline) {
			return fs.SkipAll
		}
		if err != nil {
			return nil //nolint:nilerr // a file can be deleted meanwhile
		}
		info, err := entry.Info()
		if err != nil {
			return nil //nolint:nilerr // as above
		}
		st := info.Sys().(*syscall.Stat_t)
		if st.Nlink > 1 && !entry.IsDir() {
			if linked[st.Ino] {
				return nil
			}
			linked[st.Ino] = true
		}
		size.bytes += st.Blocks * blockSize
		size.files++
		return nil
	}
	for _, dir := range dirs {
		_ = filepath.WalkDir(dir, visit) // visit returns no error
	}
	return size, time.Now().Before(deadline)
}

// DiskIsScarce reports whether the file system of the sandbox directory has reached its warning level.
func (r *Runner) DiskIsScarce() bool {
	if r.disk.disk.Levels == nil {
		return false
	}
	space, ok := r.disk.disk.read(r.disk.dir)
	return ok && space.scarce()
}

// HasRoom reports whether the file system of the sandbox directory stays above its warning level with the given number
// of further bytes and files. It returns false if the free space is unknown.
func (r *Runner) HasRoom(bytes, files int64) bool {
	const blockBytes = 4096
	if r.disk.disk.Levels == nil {
		return true
	}
	space, ok := r.disk.disk.read(r.disk.dir)
	needed := space.cost(diskSize{bytes: bytes + files*blockBytes, files: files})
	return ok && space.free-needed > space.warning
}
