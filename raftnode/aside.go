package raftnode

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// An unfinishedRestore is the only field of node.json while the directory's contents are replaced.
type unfinishedRestore struct {
	Previous string `json:"previous"` // receives the node's data; "" if the directory had no data
}

func (u *unfinishedRestore) err(dir string) error {
	if u.Previous == "" {
		return fault.New(fault.Conflict, "a restore into %s did not finish", dir).
			WithHint("run the same restore command again; to let the node start with no data instead, run: mcpraft offline move-aside --data-dir %s", shell.Quote(dir))
	}
	return fault.New(fault.Conflict, "mcpraft offline force-new-cluster or move-aside did not finish in %s", dir).
		WithHint("run the same command again, and delete nothing: the directory still holds the node's data")
}

// Unfinished returns an error if a restore or recovery of dir is in progress or was interrupted.
func Unfinished(dir string) error {
	if rec, err := readIdentity(vfs.Default, dir); rec.Unfinished != nil {
		return err
	}
	return nil
}

// MoveAside moves a stopped node's data, which can be damaged, into a new subdirectory of c.Dir. It
// returns the subdirectory's path, or "" if c.Dir holds no data.
func MoveAside(c OfflineConfig) (aside string, err error) {
	c = c.withDefaults()
	if err := UndoInterrupted(c); err != nil {
		return "", err
	}
	s := &Staging{c: c}
	names, err := contents(c, c.Dir)
	if err != nil {
		return "", err
	}
	if !s.exists(s.path(identityFile)) && !isNodeData(names) {
		if len(names) > 0 {
			_, err = readIdentity(c.FS, c.Dir)
		}
		return "", err
	}
	if s, err = lockDirectory(c); err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if err = s.prepare(); err == nil {
		aside, err = s.moveAside()
	}
	if errors.Is(err, syscall.ENOSPC) {
		err = fault.New(fault.Conflict, "cannot move the data aside: %w", err).WithHint("free 1 MiB on the volume or enlarge it, and run the same command again")
	}
	if err != nil {
		return "", err
	}
	return aside, s.unmark()
}

// PreviousData returns the subdirectories of dir into which a member's data was moved aside, newest
// first. A zero cluster ID matches every cluster.
func PreviousData(dir string, cluster record.ID) (paths []string) {
	names, _ := vfs.Default.List(dir) // the caller reports an unreadable directory
	created := make(map[string]time.Time)
	for _, name := range names {
		if !strings.HasPrefix(name, previousPrefix) || name == movingDir {
			continue
		}
		path := filepath.Join(dir, name)
		if rec, err := readIdentity(vfs.Default, path); err == nil && !rec.ClusterID.IsZero() && (cluster.IsZero() || rec.ClusterID == cluster) {
			paths, created[path] = append(paths, path), rec.Created
		}
	}
	slices.SortFunc(paths, func(a, b string) int { return created[b].Compare(created[a]) }) // numbers are reused
	return paths
}

// ScratchIn returns a path in a data directory for files that the node's next start removes.
func ScratchIn(dir string) string { return filepath.Join(dir, stagingDir) }

// isNodeData reports whether the contents of a directory without node.json are a node's files, such as
// a state or an imported audit log.
func isNodeData(names []string) bool {
	foreign := func(name string) bool { return !slices.Contains(offlineFiles, name) }
	return slices.Contains(names, stateDir) || len(names) > 0 && !slices.ContainsFunc(names, foreign)
}

func (s *Staging) unmark() error {
	return errors.Join(s.c.FS.Remove(s.path(identityFile)), durable.SyncDir(s.c.FS, s.c.Dir))
}

// moveAside marks the directory, and moves the node's data to the first free name previous.N.
func (s *Staging) moveAside() (string, error) {
	fs, moving, name := s.c.FS, s.path(movingDir), previousPrefix+"1"
	for n := 2; s.exists(s.path(name)); n++ {
		name = previousPrefix + strconv.Itoa(n)
	}
	if err := errors.Join(removeIfExists(fs, s.path(ballastFile)), durable.MkdirAll(fs, moving, dirMode)); err != nil {
		return "", err
	}
	if err := vfs.Copy(fs, s.path(identityFile), s.path(movingDir, identityFile)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", err
	}
	names, err := contents(s.c, s.c.Dir)
	if err := errors.Join(err, durable.SyncDir(fs, moving), s.c.give(s.c.Dir, offlineFiles...)); err != nil {
		return "", err
	}
	if err := s.mark(name); err != nil {
		return "", err
	}
	if err := s.move(s.c.Dir, moving, names...); err != nil {
		return "", err
	}
	return s.path(name), s.rename(moving, s.path(name))
}

// UndoInterrupted puts a node's data back if MoveAside or a recovery from that data was interrupted.
// It does nothing otherwise, and can itself be interrupted.
func UndoInterrupted(c OfflineConfig) (err error) {
	c = c.withDefaults()
	previous := func() string {
		if rec, _ := readIdentity(c.FS, c.Dir); rec.Unfinished != nil && strings.HasPrefix(rec.Unfinished.Previous, previousPrefix) {
			return c.FS.PathBase(rec.Unfinished.Previous)
		}
		return ""
	}
	if previous() == "" {
		return nil
	}
	s, err := lockDirectory(c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	name, moving := previous(), s.path(movingDir)
	if name == "" {
		return nil // the command finished before the lock was free
	}
	if s.exists(s.path(name)) { // all previous data has left, so the other files are new
		if err := s.clear(); err != nil {
			return err
		}
		if err := s.rename(s.path(name), moving); err != nil {
			return err
		}
	}
	if !s.exists(moving) {
		return fault.New(fault.Integrity, "cannot put the node's data back: %s is missing", s.path(name)).
			WithHint("move that directory back; if it is lost, empty %s", c.Dir)
	}
	if err = s.moveIn(moving); errors.Is(err, os.ErrNotExist) && !s.exists(s.path(movingDir, identityFile)) {
		err = s.unmark() // the node had lost its node.json
	}
	if err != nil {
		return err
	}
	return c.FS.Remove(moving)
}
