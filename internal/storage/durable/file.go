package durable

import (
	"bytes"
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// TempSuffix is the suffix of the temporary file of [ReplaceIn], which a crash can leave behind.
const TempSuffix = ".tmp"

// Options configure the replacement of a file.
type Options struct {
	// Suffix is appended to the file's name to name the temporary file. If it contains "*", as the
	// default ".*" does, that name is hidden and random, so that writers can run concurrently. With
	// a fixed name, the next writer reuses the file that a crash left behind.
	Suffix string

	// Mode, if not zero, is the file's mode regardless of the umask. By default, the file is private.
	Mode os.FileMode

	// Check, if not nil, is called with the complete temporary file. An error cancels the replacement.
	Check func(temp string) error
}

// Replace atomically creates or replaces the file at path. After an error or a crash, path has
// either its old content or data. A symbolic link at path is replaced, not followed.
func Replace(path string, data []byte, o Options) error {
	return ReplaceWith(path, o, func(f *os.File) error { return write(f, data) })
}

// ReplaceWith works like [Replace], but fill writes the temporary file. It must not close the file.
func ReplaceWith(path string, o Options, fill func(*os.File) error) (err error) {
	var f *os.File
	if suffix := cmp.Or(o.Suffix, ".*"); strings.Contains(suffix, "*") {
		f, err = os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+suffix)
	} else {
		f, err = os.OpenFile(path+suffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	}
	if err != nil {
		return err
	}
	if err = fill(f); err == nil && o.Mode != 0 {
		err = f.Chmod(o.Mode)
	}
	return commit(OS, f.Name(), path, errors.Join(err, f.Sync(), f.Close()), o.Check)
}

// A CreateFS is an [FS] that creates files as Pebble's vfs.FS does.
type CreateFS[F File, Category ~string] interface {
	FS[F]
	Create(name string, category Category) (F, error)
}

// ReplaceIn works like [Replace] on fs, which chooses the mode. The temporary file has the
// suffix [TempSuffix]. For check, which can be nil, see [Options].
func ReplaceIn[F File, C ~string](fs CreateFS[F, C], path string, data []byte, check func(temp string) error) error {
	f, err := fs.Create(path+TempSuffix, "unspecified")
	if err != nil {
		return err
	}
	err = write(f, bytes.Clone(data)) // a vfs.File may modify the buffer
	return commit[F](fs, path+TempSuffix, path, errors.Join(err, f.Sync(), f.Close()), check)
}

// WriteFile works like os.WriteFile, and makes the file durable. It follows symbolic links and
// applies the umask, but a crash can leave a partial file, so use it only for new files.
func WriteFile(path string, data []byte, perm os.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, perm)
	if err != nil {
		return err
	}
	if err := errors.Join(write(f, data), f.Sync(), f.Close()); err != nil {
		return err
	}
	return SyncDir(OS, filepath.Dir(path))
}

func write(f File, data []byte) error {
	_, err := f.Write(data)
	return err
}

// commit renames temp to path. It removes temp instead if writing it failed with err, or check fails.
func commit[F File](fs FS[F], temp, path string, err error, check func(string) error) error {
	if err == nil && check != nil {
		err = check(temp)
	}
	if err == nil {
		err = fs.Rename(temp, path)
	}
	if err != nil {
		return errors.Join(err, fs.Remove(temp))
	}
	return SyncDir(fs, fs.PathDir(path))
}
