package homes

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// The server's process can change its home between any two calls in this file. os.Root confines each path, O_NONBLOCK
// keeps a pipe from blocking an open, and the checks of a file apply to its descriptor.

var (
	errNoSuchPath = fault.New(fault.NotFound, "this file or folder does not exist").
			WithHint("go back and reload the list, because the server can have changed its files")
	errNotAFile = fault.New(fault.Invalid, "cannot download a folder, a link or a special file").
			WithHint("select a regular file")
	errFileChanged = fault.New(fault.Conflict, "cannot download the file: it changed during the download").
			WithHint("try again when the server has finished writing it")
)

// localPath validates the path of a HomePath, and returns its name in an os.Root.
func localPath(path []byte) (string, error) {
	if len(path) == 0 {
		return ".", nil
	}
	if len(path) > maxPath {
		return "", fault.New(fault.TooLarge, "invalid path: must have at most %d bytes", maxPath).
			WithHint("have the server move the file to a shorter path")
	}
	text := string(path)
	for name := range strings.SplitSeq(text, "/") {
		if name == "" || name == "." || name == ".." {
			return "", errNoSuchPath
		}
	}
	if isInternal(text) {
		return "", errNoSuchPath
	}
	return text, nil
}

// isInternal reports whether the gateway has created the file at path.
func isInternal(path string) bool { return path == keptName }

// pathError converts an error of an os.Root. The result does not reveal where a link leads.
func pathError(err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fault.New(fault.Precondition, "cannot read this file or folder: the server has removed the permission").
			WithHint("have the server make it readable")
	}
	errno, _ := errors.AsType[syscall.Errno](err)
	switch errno {
	case syscall.EIO, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM:
		return fault.New(fault.Unavailable, "cannot read your files: %v", errno).
			WithHint("try again; an administrator can run: mcpraft status")
	default:
		return errNoSuchPath
	}
}

// listDirectory returns the page of the directory path that follows the name after.
func listDirectory(ctx context.Context, root *os.Root, path, after string) (Listing, error) {
	var page Listing
	names, err := namesAfter(ctx, root, path, after)
	if err != nil {
		return page, err
	}
	if len(names) > pageSize {
		names = names[:pageSize]
		page.Next = []byte(names[pageSize-1])
	}
	for _, name := range names {
		info, err := root.Lstat(path + "/" + name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return page, pathError(err)
		}
		entry := Entry{Name: []byte(name), Kind: kindOf(info)}
		if entry.Kind == KindFile {
			entry.Size = info.Size()
		}
		if entry.Kind == KindFile || entry.Kind == KindDirectory {
			entry.Modified = info.ModTime().Unix()
		}
		page.Entries = append(page.Entries, entry)
	}
	return page, nil
}

// namesAfter returns the first pageSize+1 names that follow after, sorted.
func namesAfter(ctx context.Context, root *os.Root, path, after string) ([]string, error) {
	dir, err := root.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, pathError(err)
	}
	defer dir.Close()

	const batchSize = 1024
	var names []string
	for seen := 0; seen <= maxEntries && ctx.Err() == nil; {
		batch, err := dir.Readdirnames(batchSize)
		if errors.Is(err, io.EOF) {
			return names, nil
		}
		if err != nil {
			return nil, pathError(err)
		}
		seen += len(batch)
		for _, name := range batch {
			hidden := path == "." && isInternal(name)
			if name > after && !hidden {
				names = append(names, name)
			}
		}
		slices.Sort(names)
		names = names[:min(len(names), pageSize+1)]
	}
	return nil, fault.New(fault.TooLarge, "cannot list this folder: it has more than %d entries, or takes too long to read", maxEntries).
		WithHint("have the server divide it into smaller folders")
}

func kindOf(info fs.FileInfo) EntryKind {
	stat, ok := info.Sys().(*syscall.Stat_t)
	switch {
	case info.IsDir():
		return KindDirectory
	case info.Mode().IsRegular() && ok && stat.Nlink == 1:
		return KindFile
	case info.Mode().IsRegular() || info.Mode().Type() == fs.ModeSymlink:
		return KindLink
	}
	return KindSpecial
}

// readPart serves q from the file path.
func readPart(root *os.Root, path string, q *readRequest) (filePart, error) {
	named, err := root.Lstat(path)
	if err != nil {
		return filePart{}, pathError(err)
	}
	if kindOf(named) != KindFile {
		return filePart{}, errNotAFile
	}
	file, err := root.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOCTTY, 0)
	if err != nil {
		return filePart{}, pathError(err)
	}
	defer file.Close()

	version, size, err := versionOf(root, path, file)
	if err != nil {
		return filePart{}, err
	}
	isOther := q.Version != "" && q.Version != version
	if isOther || q.Offset < 0 || q.Offset > size {
		return filePart{}, errFileChanged
	}
	c := filePart{Size: size, Version: version}
	if q.Verify {
		c.Checksum, err = checksumOf(file, q.Offset, min(q.Offset+checksumSize, size), q.Checksum)
	} else {
		c.Data = make([]byte, min(ChunkSize, size-q.Offset))
		_, err = file.ReadAt(c.Data, q.Offset)
	}
	if errors.Is(err, io.EOF) {
		return filePart{}, errFileChanged
	}
	if err != nil {
		return filePart{}, pathError(err)
	}

	later, _, err := versionOf(root, path, file)
	if err != nil {
		return filePart{}, err
	}
	if later != version {
		return filePart{}, errFileChanged
	}
	return c, nil
}

// versionOf returns a text that changes with the content and the links of file. It fails unless file is a regular
// file whose only name is path, because a process could link a file from outside and unlink it after the open.
func versionOf(root *os.Root, path string, file *os.File) (version string, size int64, err error) {
	opened, err := file.Stat()
	if err != nil {
		return "", 0, pathError(err)
	}
	named, err := root.Lstat(path)
	if err != nil || !os.SameFile(opened, named) {
		return "", 0, errFileChanged
	}
	if kindOf(opened) != KindFile || kindOf(named) != KindFile {
		return "", 0, errFileChanged
	}
	var stat unix.Stat_t // unlike syscall.Stat_t, it has the same fields on all systems
	if err := unix.Fstat(int(file.Fd()), &stat); err != nil {
		return "", 0, pathError(err)
	}
	return fmt.Sprint(stat.Dev, stat.Ino, stat.Size, stat.Mtim.Nano(), stat.Ctim.Nano()), stat.Size, nil
}

// checksumOf continues the checksum sum with the bytes of file from start to end.
func checksumOf(file *os.File, start, end int64, sum uint32) (uint32, error) {
	buffer := make([]byte, min(ChunkSize, end-start))
	for offset := start; offset < end; offset += ChunkSize {
		part := buffer[:min(ChunkSize, end-offset)]
		if _, err := file.ReadAt(part, offset); err != nil {
			return 0, err
		}
		sum = crc32.Update(sum, castagnoli, part)
	}
	return sum, nil
}
