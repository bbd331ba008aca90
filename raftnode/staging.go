package raftnode

import (
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

// Names in a data directory that hold no data of the current node (docs/format/data-directory.md).
const (
	stagingDir     = "restore.tmp" // always safe to remove
	previousPrefix = "previous."
	movingDir      = previousPrefix + "moving" // the previous data, until all of it is there
	lostAndFound   = "lost+found"
	sandboxDir     = "sandbox" // the homes of stdio servers, which outlast a node's data
)

// A Staging is a locked data directory in which new contents are built. It never renames the
// directory or writes next to it, so the directory can be a mount point. A dry run calls the same
// methods as a restore, except for Begin and Commit. It is not safe for concurrent use.
type Staging struct {
	c       OfflineConfig
	from    *Offline  // the node to recover, which holds the lock; nil for a restore
	lock    io.Closer // nil if from is set
	created []string  // paths that Close removes if the directory is unchanged, outermost first
	revert  func() error
	built   Adopted
}

// LockDirectory locks a data directory that might hold no node, and creates it if it is missing.
// Close gives the files that were written to the directory's owner.
func LockDirectory(c OfflineConfig) (io.Closer, error) {
	s, err := lockDirectory(c.withDefaults())
	if err != nil {
		return nil, err
	}
	s.created = nil
	return s, nil
}

func lockDirectory(c OfflineConfig) (*Staging, error) {
	s := &Staging{c: c}
	if err := c.checkLinks(); err != nil {
		return nil, err
	}
	for path := s.path(lockFile); !s.exists(path) && path != c.FS.PathDir(path); path = c.FS.PathDir(path) {
		s.created = slices.Insert(s.created, 0, path)
	}
	var err error
	if s.lock, err = lockDir(c.FS, c.Dir); err != nil {
		return nil, err
	}
	for _, path := range s.created { // a new directory belongs to the owner of its parent
		if err := c.give(c.FS.PathDir(path), c.FS.PathBase(path)); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	return s, nil
}

// StageRestore prepares c.Dir for a restore. It returns the error of [CanFound], or an error if the
// directory is not writable.
func StageRestore(c OfflineConfig) (*Staging, error) {
	c = c.withDefaults()
	if _, err := c.FS.Stat(c.FS.PathJoin(c.Dir, identityFile)); err != nil {
		if err := checkUnused(c); err != nil { // write nothing to an unrelated directory
			return nil, err
		}
	}
	s, err := lockDirectory(c)
	if err != nil {
		return nil, err
	}
	if err = checkUnused(c); err == nil {
		err = s.prepare()
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Stage prepares the directory for a recovery from the node's own data. Close the Staging before o.
func (o *Offline) Stage() (*Staging, error) {
	s := &Staging{c: o.c, from: o}
	return s, s.prepare()
}

// prepare creates the scratch space. On a full disk, it deletes the ballast file, as a starting node does.
func (s *Staging) prepare() error {
	names, err := contents(s.c, s.c.Dir)
	if err = errors.Join(err, s.c.checkMovable(names)); err != nil {
		return err
	}
	d := &disk{fs: s.c.FS, dir: s.c.Dir, free: s.c.FreeDisk}
	if err = errors.Join(s.c.FS.RemoveAll(s.path(stagingDir)), d.releaseBallastIfFull()); err == nil {
		err = s.c.FS.MkdirAll(s.path(stagingDir), 0o700)
	}
	if errors.Is(err, syscall.ENOSPC) {
		return fault.New(fault.Conflict, "cannot create scratch space: %w", err).WithHint("free up space on the volume or enlarge it, and run the same command again")
	}
	if errors.Is(err, os.ErrPermission) {
		return ForeignDirectory(s.c.Dir, err)
	}
	return errors.Join(err, s.c.give(s.c.Dir, stagingDir))
}

func (s *Staging) path(names ...string) string {
	return s.c.FS.PathJoin(append([]string{s.c.Dir}, names...)...)
}

func (s *Staging) exists(path string) bool {
	_, err := s.c.FS.Stat(path)
	return !errors.Is(err, os.ErrNotExist)
}

// StateDir returns an unused path for the restored state. Its parent is scratch space.
func (s *Staging) StateDir() string { return s.path(stagingDir, "state") }

// NewDir returns the directory that Build creates. Commit installs everything in it.
func (s *Staging) NewDir() string { return s.path(stagingDir, "new") }

// Begin marks the start of a restore. If the process fails before Commit or Close, no release
// starts a node on the directory. A node that recovers from its own data stays intact until Commit.
func (s *Staging) Begin() error {
	fs := s.c.FS
	var rec identityRecord
	switch err := readJSON(fs, s.path(identityFile), &rec); {
	case s.from != nil || rec.Unfinished != nil:
		return nil
	case errors.Is(err, os.ErrNotExist):
		s.revert = func() error { return removeIfExists(fs, s.path(identityFile)) }
	case err != nil:
		return err
	default:
		s.revert = func() error { return writeJSON(fs, s.c.Dir, identityFile, rec) }
	}
	return s.mark("")
}

// mark replaces node.json with a file that every release rejects.
func (s *Staging) mark(previous string) error {
	mark := map[string]unfinishedRestore{"unfinished_restore": {previous}}
	if err := writeJSON(s.c.FS, s.path(stagingDir), identityFile, mark); err != nil {
		return err
	}
	if err := s.c.give(s.path(stagingDir), identityFile); err != nil {
		return err
	}
	return s.move(s.path(stagingDir), s.c.Dir, identityFile)
}

// Commit replaces the directory's contents with the contents of NewDir. The rename of node.json is
// the last step, and completes the restore. A recovered node's previous data is retained.
func (s *Staging) Commit() (_ Adopted, err error) {
	if err := s.c.give(s.path(stagingDir), "."); err != nil {
		return Adopted{}, err
	}
	s.revert, s.created = nil, nil
	if s.from != nil {
		s.built.PutAside, err = s.moveAside()
	} else {
		err = s.clear()
	}
	if err == nil {
		err = s.moveIn(s.NewDir())
	}
	if errors.Is(err, syscall.ENOSPC) {
		return Adopted{}, fault.New(fault.Conflict, "cannot install the restored data in %s: %w", s.c.Dir, err).
			WithHint("free up space on the volume or enlarge it, and run the same command again")
	}
	if err != nil {
		return Adopted{}, fault.New(fault.Of(err), "cannot install the restored data in %s: %w", s.c.Dir, err).WithHint("fix the cause, and run the same command again")
	}
	return s.built, nil
}

// Close removes the scratch space and unlocks the directory. Before Commit, it leaves the directory
// as it was.
func (s *Staging) Close() error {
	err := s.c.FS.RemoveAll(s.path(stagingDir))
	if s.revert != nil {
		err = errors.Join(err, s.revert())
	}
	err = errors.Join(err, s.c.give(s.c.Dir, offlineFiles...))
	for _, path := range slices.Backward(s.created) {
		_ = s.c.FS.Remove(path) // a directory that has other files stays
	}
	if s.lock == nil {
		return err
	}
	return errors.Join(err, s.lock.Close())
}

// contents returns the sorted names in dir that belong to a node, except for node.json.
func contents(c OfflineConfig, dir string) ([]string, error) {
	names, err := c.FS.List(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if errors.Is(err, os.ErrPermission) {
		return nil, ForeignDirectory(c.Dir, err)
	}
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool {
		reserved := name == identityFile || name == lockFile || name == stagingDir || name == lostAndFound
		return reserved || strings.HasPrefix(name, previousPrefix) || holdsHomes(c, dir, name)
	}), err
}

// holdsHomes reports whether an entry of dir is the directory of stdio servers, which the configuration can rename.
func holdsHomes(c OfflineConfig, dir, name string) bool {
	if name == sandboxDir {
		return true
	}
	info, err := c.FS.Stat(c.FS.PathJoin(dir, name, "files"))
	return err == nil && info.IsDir()
}

// clear removes the node's files, except for node.json.
func (s *Staging) clear() error {
	names, err := contents(s.c, s.c.Dir)
	for _, name := range names {
		err = errors.Join(err, failpoint.Eval("raftnode/moving"), s.c.FS.RemoveAll(s.path(name)))
	}
	return errors.Join(err, durable.SyncDir(s.c.FS, s.c.Dir))
}

// move durably moves the named files to another directory.
func (s *Staging) move(from, to string, names ...string) error {
	for _, name := range names {
		if err := s.rename(s.c.FS.PathJoin(from, name), s.c.FS.PathJoin(to, name)); err != nil {
			return err
		}
	}
	return nil
}

func (s *Staging) rename(from, to string) error {
	if err := failpoint.Eval("raftnode/moving"); err != nil {
		return err
	}
	return durable.Rename(s.c.FS, from, to)
}

// moveIn moves a node's files from dir into the marked data directory, and then replaces the mark.
func (s *Staging) moveIn(dir string) error {
	names, err := contents(s.c, dir)
	if err == nil {
		err = s.move(dir, s.c.Dir, names...)
	}
	if err == nil {
		err = failpoint.Eval("raftnode/found")
	}
	if err != nil {
		return err
	}
	return s.move(dir, s.c.Dir, identityFile)
}
