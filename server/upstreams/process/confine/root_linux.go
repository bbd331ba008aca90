//go:build amd64 || arm64

package confine

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// staging is where the launcher assembles a private root. Any directory outside /proc would do, because the mount
// exists only in the launcher's namespace.
const staging = "/dev"

// enterRoot replaces the launcher's root directory with one that has only entries, and changes to dir. A systemd
// unit must allow each system call that it uses; see mountCalls.
func enterRoot(entries []rootEntry, dir string) error {
	sources := make(map[string]int) // the descriptors close when the program starts
	for _, entry := range entries {
		if entry.Kind != boundEntry && entry.Kind != scratchEntry {
			continue
		}
		fd, err := openExact(entry.Source)
		if err == nil { // like a Landlock rule, a path that has changed is omitted
			sources[entry.Path] = fd
		} else if entry.Exists || entry.Kind == scratchEntry {
			return fmt.Errorf("cannot open %s: %w", entry.Source, err)
		}
	}
	if err := mountEmpty(staging); err != nil {
		return fmt.Errorf("cannot mount a file system: %w", err)
	}
	// A grant of the staging directory must not contain the new root.
	if err := unix.Mount("", staging, "", unix.MS_UNBINDABLE, ""); err != nil {
		return fmt.Errorf("cannot mount a file system: %w", err)
	}
	for _, entry := range entries {
		if err := createEntry(entry, sources); err != nil {
			return fmt.Errorf("cannot provide %s: %w", entry.Path, err)
		}
	}
	for _, entry := range entries {
		if entry.Kind != emptyEntry || !entry.ReadOnly {
			continue
		}
		if err := setReadOnly(staging+entry.Path, 0); err != nil {
			return fmt.Errorf("cannot make %s read-only: %w", entry.Path, err)
		}
	}
	if err := pivot(); err != nil {
		return fmt.Errorf("cannot change the root directory: %w", err)
	}
	return os.Chdir(dir)
}

// createEntry creates entry below the staging directory.
func createEntry(entry rootEntry, sources map[string]int) error {
	path := staging + entry.Path
	if !entry.Exists {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
	}
	switch entry.Kind {
	case linkEntry:
		return os.Symlink(entry.Source, path)
	case dirEntry:
		return os.MkdirAll(path, 0o755)
	}
	source, isBound := sources[entry.Path]
	if entry.Kind != emptyEntry && !isBound {
		return nil
	}
	if !entry.Exists {
		if err := createMountPoint(path, !isBound || isDirectory(source)); err != nil {
			return err
		}
	}
	target, err := openExact(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil // the program cannot reach the path either
	}
	if err != nil {
		return err
	}
	if !isBound {
		return mountEmpty(descriptorPath(target))
	}
	if err := unix.Mount(descriptorPath(source), descriptorPath(target), "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return err
	}
	if entry.ReadOnly {
		return setReadOnly(path, unix.AT_RECURSIVE)
	}
	return nil
}

func createMountPoint(path string, isDir bool) error {
	if isDir {
		return os.MkdirAll(path, 0o755)
	}
	return os.WriteFile(path, nil, 0o600)
}

func isDirectory(fd int) bool {
	_, isDir, _ := statInode(fd, "") // on error, the mount fails
	return isDir
}

func mountEmpty(path string) error {
	return unix.Mount("tmpfs", path, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=755,size=16m")
}

func setReadOnly(path string, flags uint) error {
	return unix.MountSetattr(unix.AT_FDCWD, path, flags|unix.AT_SYMLINK_NOFOLLOW, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
}

// pivot makes the staging directory the root, and detaches the machine's root.
func pivot() error {
	if err := unix.Chdir(staging); err != nil {
		return err
	}
	if err := unix.PivotRoot(".", "."); err != nil {
		return err
	}
	return unix.Unmount(".", unix.MNT_DETACH)
}

func descriptorPath(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }

// openExact returns a descriptor for path, without following a link in any component. Another program may have
// replaced a directory with one. openat2 could rule that out, but systemd's RestrictSUIDSGID disables it.
func openExact(path string) (int, error) {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC|unix.O_NOFOLLOW, 0)
	if err != nil {
		return 0, err
	}
	opened, err := os.Readlink(descriptorPath(fd))
	if err != nil || opened != path {
		unix.Close(fd)
		return 0, unix.ELOOP
	}
	return fd, nil
}
