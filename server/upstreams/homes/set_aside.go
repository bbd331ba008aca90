package homes

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A home that another copy replaces can have the only copy of some writes. The node therefore sets it aside, and only a
// discard deletes it.

// earlierSuffix names the directory of the homes that were set aside before the latest one.
const earlierSuffix = movedSuffix + ".earlier"

// setAside renames a home, and its cache if that can have data. s.disk must be held.
func (s *Store) setAside(home string) error {
	aside := home + movedSuffix
	if exists(aside) {
		earlier := filepath.Join(home+earlierSuffix, rand.Text())
		if err := os.MkdirAll(earlier, 0o700); err != nil {
			return err
		}
		if err := renameIfPresent(aside+cacheSuffix, filepath.Join(earlier, "cache")); err != nil {
			return err
		}
		if err := os.Rename(aside, filepath.Join(earlier, "home")); err != nil {
			return err
		}
	}
	unexamined := exists(home + readySuffix)
	if unexamined || keepsCache(home) {
		if err := renameIfPresent(home+cacheSuffix, aside+cacheSuffix); err != nil {
			return err
		}
	}
	return os.Rename(home, aside)
}

func renameIfPresent(from, to string) error {
	err := os.Rename(from, to)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// deleteSetAside deletes every copy of a home that was set aside. s.disk must be held.
func (s *Store) deleteSetAside(home string) error {
	return s.moveToTrash(home+earlierSuffix, home+movedSuffix+cacheSuffix, home+movedSuffix)
}

// discardSetAside deletes the copies of the home id that were set aside, and nothing else.
func (s *Store) discardSetAside(id record.FilesID) error {
	if err := id.Validate(); err != nil {
		return err
	}
	s.disk.acquire()
	defer s.disk.release()
	return s.deleteSetAside(s.path(id))
}
