// Package durable changes files and directories so that the change survives a power failure.
//
// Syncing a file does not sync its name, which is part of its directory. Every function here
// therefore syncs the directory before it returns nil. [SyncDir] states the only exception.
package durable

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
)

// An FS is a file system with open files of type F. [OS] and Pebble's vfs.FS implement it. The type
// parameter avoids an import of Pebble, which the PKCS#11 helper would have to link.
type FS[F File] interface {
	OpenDir(name string) (F, error)
	MkdirAll(dir string, perm os.FileMode) error
	Rename(from, to string) error
	Remove(name string) error
	PathDir(path string) string
}

// A File is an open file or directory.
type File interface {
	io.WriteCloser
	Sync() error
}

// OS is the operating system's file system.
var OS FS[*os.File] = system{}

type system struct{}

func (system) OpenDir(name string) (*os.File, error)       { return os.Open(name) }
func (system) MkdirAll(dir string, perm os.FileMode) error { return os.MkdirAll(dir, perm) }
func (system) Rename(from, to string) error                { return os.Rename(from, to) }
func (system) Remove(name string) error                    { return os.Remove(name) }
func (system) PathDir(path string) string                  { return filepath.Dir(path) }

// SyncDir makes the creations, renames and removals in dir durable. It returns nil if no process of
// this user can do so: some network and FUSE file systems cannot sync a directory, and a directory
// without read permission cannot be opened.
func SyncDir[F File](fs FS[F], dir string) error {
	d, err := fs.OpenDir(dir)
	if errors.Is(err, os.ErrPermission) {
		return nil
	}
	if err != nil {
		return err
	}
	if err = d.Sync(); errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) {
		err = nil
	}
	return errors.Join(err, d.Close())
}

// MkdirAll durably creates dir and its missing ancestors. It syncs the parent even if dir exists,
// because an earlier process may have ended before its sync.
func MkdirAll[F File](fs FS[F], dir string, perm os.FileMode) error {
	parent := fs.PathDir(dir)
	if d, err := fs.OpenDir(parent); err == nil {
		_ = d.Close() // read-only
	} else if errors.Is(err, os.ErrNotExist) && parent != dir {
		if err := MkdirAll(fs, parent, perm); err != nil {
			return err
		}
	}
	if err := fs.MkdirAll(dir, perm); err != nil {
		return err
	}
	return SyncDir(fs, parent)
}

// Rename durably renames a file or directory, whose content must already be durable. An error can
// mean that the rename is visible, but not durable.
func Rename[F File](fs FS[F], from, to string) error {
	if err := fs.Rename(from, to); err != nil {
		return err
	}
	err := SyncDir(fs, fs.PathDir(to))
	if source := fs.PathDir(from); source != fs.PathDir(to) {
		err = errors.Join(err, SyncDir(fs, source))
	}
	return err
}
