package raftnode

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
)

// offlineFiles are the names in a data directory at or below which offline commands write.
var offlineFiles = []string{lockFile, identityFile, atrest.KeysFile, stateDir, logDir, movingDir, "audit", "imported", "recovered.keys"}

// fileIDs holds the fields of a file's status that fs.FileInfo lacks.
type fileIDs struct {
	uid, gid      int
	device, links uint64
}

func (c OfflineConfig) asRoot() bool { return c.FS == vfs.Default && os.Geteuid() == 0 }

// give passes root's files at and below the given names to the owner of dir, if root runs this
// process. It follows no link, and skips a file that has a second name, which could be anywhere.
func (c OfflineConfig) give(dir string, names ...string) error {
	if !c.asRoot() {
		return nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	info, err := root.Stat(".")
	if err != nil {
		return err
	}
	owner := idsOf(info)
	// A node that writes to root's directory through its group has created the lock file.
	if lock, err := root.Lstat(lockFile); err == nil && owner.uid == 0 && dir == c.Dir && info.Mode().Perm()&0o002 == 0 {
		owner = idsOf(lock)
	}
	if owner.uid == 0 {
		return nil
	}
	for _, name := range names {
		if info, err := root.Lstat(name); err != nil || info.Mode()&fs.ModeSymlink != 0 {
			continue
		}
		if err := fs.WalkDir(root.FS(), name, func(path string, _ fs.DirEntry, err error) error {
			if err == nil {
				info, err = root.Lstat(path)
			}
			if err != nil || idsOf(info).uid != 0 || !info.IsDir() && idsOf(info).links > 1 {
				return err
			}
			return root.Lchown(path, owner.uid, owner.gid)
		}); err != nil {
			return fmt.Errorf("cannot give the files in %s to its owner: %w", dir, err)
		}
	}
	return nil
}

// CheckLinks returns an error if root runs this process, and another user has put a symbolic link in
// the data directory dir or on the way to it. Such a link could lead root to any file.
func CheckLinks(dir string) error { return OfflineConfig{Dir: dir, FS: vfs.Default}.checkLinks() }

func (c OfflineConfig) checkLinks() error {
	if !c.asRoot() {
		return nil
	}
	check := func(path string, inside bool) error {
		link, err := os.Lstat(path)
		if err != nil || link.Mode()&fs.ModeSymlink == 0 || idsOf(link).uid == 0 {
			return nil
		}
		if target, err := os.Stat(path); !inside && err == nil && idsOf(target).uid == idsOf(link).uid {
			return nil
		}
		return fault.New(fault.Forbidden, "cannot use %s as root: %s is a symbolic link of another user", c.Dir, path).
			WithHint("remove the link, or run this command as the user who runs the node")
	}
	dir, err := filepath.Abs(c.Dir)
	for path := dir; err == nil && path != filepath.Dir(path); path = filepath.Dir(path) {
		err = check(path, false)
	}
	return errors.Join(err, fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == "." {
			return nil // the command reports a missing or unreadable directory
		}
		if d.IsDir() && filepath.Dir(path) == "." && !slices.Contains(offlineFiles, path) {
			return fs.SkipDir
		}
		return check(filepath.Join(dir, path), true)
	}))
}

// checkMovable returns an error if one of the names in the data directory is a mount point.
func (c OfflineConfig) checkMovable(names []string) error {
	dir, err := os.Stat(c.Dir)
	if c.FS != vfs.Default || err != nil {
		return nil
	}
	for _, name := range names {
		path := filepath.Join(c.Dir, name)
		if info, err := os.Lstat(path); err == nil && info.IsDir() && idsOf(info).device != idsOf(dir).device {
			return fault.New(fault.Conflict, "cannot move %s: it is a mount point", path).WithHint("unmount it, and run the same command again")
		}
	}
	return nil
}
