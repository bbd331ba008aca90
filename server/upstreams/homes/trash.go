package homes

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// trashName names the directory of the files that Run deletes next. Deleting thousands of files under s.disk would
// delay the start of every process.
const trashName = "trash"

// moveToTrash moves the paths that exist in their order, and stops at the first error.
func (s *Store) moveToTrash(paths ...string) error {
	trash := filepath.Join(s.c.Dir, trashName)
	for _, path := range paths {
		_, err := os.Lstat(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		_ = os.Mkdir(trash, 0o700) // Rename fails without it
		if os.Rename(path, filepath.Join(trash, rand.Text())) == nil {
			wait.Wake(s.wake)
			continue
		}
		// The disk is full, or path is on another file system.
		if err := confine.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}

// emptyTrash deletes the files in the trash. s.disk must not be held.
func (s *Store) emptyTrash() error {
	if s.c.Dir == "" {
		return nil
	}
	trash := filepath.Join(s.c.Dir, trashName)
	entries, err := os.ReadDir(trash)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	errs := []error{err}
	for _, entry := range entries {
		errs = append(errs, confine.RemoveAll(filepath.Join(trash, entry.Name())))
	}
	return errors.Join(errs...)
}
