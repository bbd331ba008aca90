package hometar

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"
)

// listBatch is the number of names that a walk holds for each open directory.
const listBatch = 256

// An entry is a directory, a regular file or a symbolic link.
type entry struct {
	parent *os.Root
	name   string // in parent
	path   string // in the stream
	info   fs.FileInfo
}

// A walker visits each directory before its contents, in the order of the file system.
type walker struct {
	visit func(entry) error
	size  Size
}

// walk visits the entries of dirs, and returns their size.
func walk(ctx context.Context, dirs Dirs, visit func(entry) error) (Size, error) {
	w := walker{visit: visit}
	if err := w.walkTree(ctx, dirs.Home, homeName); err != nil {
		return Size{}, err
	}
	if dirs.Cache == "" {
		return w.size, nil
	}
	err := w.walkTree(ctx, dirs.Cache, cacheName)
	return w.size, err
}

func (w *walker) walkTree(ctx context.Context, dir, path string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	info, err := root.Lstat(".")
	if err != nil {
		return err
	}
	return w.walkEntry(ctx, entry{parent: root, name: ".", path: path, info: info}, 0)
}

func (w *walker) walkEntry(ctx context.Context, e entry, depth int) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	var bytes int64
	switch e.info.Mode().Type() {
	case 0:
		bytes = e.info.Size()
	case fs.ModeDir, fs.ModeSymlink:
	default:
		return nil
	}
	if err := w.size.add(bytes, Size{Bytes: MaxBytes, Files: MaxFiles}); err != nil {
		return err
	}
	if err := w.visit(e); err != nil {
		return err
	}
	if !e.info.IsDir() {
		return nil
	}
	if depth >= maxDepth {
		return errTooDeep()
	}
	defer e.permit(0o500)()
	return w.walkContents(ctx, e, depth)
}

func (w *walker) walkContents(ctx context.Context, e entry, depth int) error {
	// The final dot fails the open of a pipe that has replaced the directory, which would block.
	dir, err := e.parent.OpenRoot(e.name + "/.")
	if errors.Is(err, fs.ErrNotExist) { // as in walkName
		return nil
	}
	if err != nil {
		return err
	}
	defer dir.Close()
	list, err := dir.Open(".")
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer list.Close()
	for {
		names, err := list.Readdirnames(listBatch)
		if errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		for _, name := range names {
			if err := w.walkName(ctx, entry{parent: dir, name: name, path: e.path + "/" + name}, depth+1); err != nil {
				return err
			}
		}
	}
}

// walkName is like walkEntry for an entry without info.
func (w *walker) walkName(ctx context.Context, e entry, depth int) error {
	info, err := e.parent.Lstat(e.name)
	if errors.Is(err, fs.ErrNotExist) { // a running process has deleted it
		return nil
	}
	if err != nil {
		return err
	}
	e.info = info
	return w.walkEntry(ctx, e, depth)
}

// permit gives the owner of e the permissions that a server has taken away, until restore is called.
func (e entry) permit(needed fs.FileMode) (restore func()) {
	mode := e.info.Mode()
	if mode&needed == needed || os.Geteuid() == 0 {
		return func() {}
	}
	_ = e.parent.Chmod(e.name, mode|needed) // the access then reports the error
	return func() { _ = e.parent.Chmod(e.name, mode) }
}

// open opens a regular file.
func (e entry) open() (*os.File, error) {
	defer e.permit(0o400)()
	file, err := e.parent.OpenFile(e.name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err != nil || !os.SameFile(info, e.info) {
		file.Close()
		return nil, errChanged()
	}
	return file, nil
}

// withoutName removes the name of a user's file from err, because administrators read the error.
func withoutName(err error) error {
	if named, ok := errors.AsType[*fs.PathError](err); ok {
		return os.NewSyscallError(named.Op, named.Err)
	}
	if named, ok := errors.AsType[*os.LinkError](err); ok {
		return os.NewSyscallError(named.Op, named.Err)
	}
	return err
}
