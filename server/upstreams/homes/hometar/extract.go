package hometar

import (
	"archive/tar"
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const (
	// syncBytes is the most that Extract writes to a file before it waits for the disk. More would delay the syncs of
	// the Raft log.
	syncBytes = 16 << 20

	// concurrentSyncs lets the file system commit many small files together.
	concurrentSyncs = 32
)

func errDamaged(reason string) error {
	return fault.New(fault.Integrity, "the archive is damaged: %s", reason)
}

// A reader checks the entries of one stream.
type reader struct {
	source  io.Reader
	archive *tar.Reader
	sum     hash.Hash
	size    Size
	limit   Size
}

// read calls use for each entry of a home, which must consume its contents. It then reads in to its end.
func read(ctx context.Context, in io.Reader, limit Size, use func(*tar.Header, io.Reader) error) error {
	source := bufio.NewReaderSize(cancelableReader{ctx, in}, bufferBytes)
	r := reader{source: source, archive: tar.NewReader(source), sum: sha256.New()}
	r.limit = Size{Bytes: min(limit.Bytes, MaxBytes), Files: min(limit.Files, MaxFiles)}
	err := r.readEntries(use)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errDamaged("it ends early")
	}
	if errors.Is(err, tar.ErrHeader) || errors.Is(err, tar.ErrFieldTooLong) {
		return errDamaged("it has an invalid header")
	}
	return err
}

func (r *reader) readEntries(use func(*tar.Header, io.Reader) error) error {
	version, err := r.archive.Next()
	if err != nil {
		return err
	}
	if version.Name != versionName {
		return fault.New(fault.Unsupported, "the archive has the format %.32q, but this binary supports %q", version.Name, versionName)
	}
	for {
		header, err := r.archive.Next()
		if err != nil {
			return err
		}
		if header.Name == checksumName && r.size.Files > 0 {
			return r.readEnd()
		}
		if r.size.Files == 0 && header.Name != homeName {
			return errDamaged("it has no home")
		}
		if err := r.size.add(header.Size, r.limit); err != nil {
			return err
		}
		hashHeader(r.sum, header)
		if err := use(header, io.TeeReader(r.archive, r.sum)); err != nil {
			return err
		}
	}
}

// readEnd compares the checksum. It reads the rest of the source, which can report damage only at its end.
func (r *reader) readEnd() error {
	const endBytes = 3 * 512 // the checksum's padding, and two empty blocks
	want := hex.EncodeToString(r.sum.Sum(nil))
	got, err := io.ReadAll(io.LimitReader(r.archive, int64(len(want))+1))
	if err != nil {
		return err
	}
	if string(got) != want {
		return errDamaged("its checksum differs")
	}
	rest, err := io.Copy(io.Discard, io.LimitReader(r.source, endBytes))
	if err != nil {
		return err
	}
	if rest == endBytes {
		return errDamaged("data follows its end")
	}
	return nil
}

// Verify reads a stream, and returns an error if it is incomplete, has changed, or exceeds limit.
func Verify(ctx context.Context, in io.Reader, limit Size) error {
	return read(ctx, in, limit, func(_ *tar.Header, contents io.Reader) error {
		_, err := io.Copy(io.Discard, contents)
		return err
	})
}

// An openDir is a directory whose contents are being extracted.
type openDir struct {
	root   *os.Root
	header *tar.Header
}

// An extractor creates each entry in a directory that it has created itself, so no link can redirect an entry.
type extractor struct {
	open     []openDir // the directory of Extract, and the ancestors of the next entry
	syncs    errgroup.Group
	buffer   []byte
	hasCache bool
}

// Extract creates the directories of a stream in the empty directory dir, and returns their paths. The stream is
// untrusted, and must not exceed limit. After an error, the caller must remove dir.
func Extract(ctx context.Context, in io.Reader, dir string, limit Size) (Dirs, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return Dirs{}, err
	}
	x := extractor{buffer: make([]byte, bufferBytes)}
	x.open = []openDir{{root, &tar.Header{Name: ".", Mode: 0o700}}}
	x.syncs.SetLimit(concurrentSyncs)
	err = read(ctx, in, limit, x.create)
	for len(x.open) > 0 {
		if closeErr := x.closeDir(); err == nil {
			err = closeErr
		}
	}
	if syncErr := x.syncs.Wait(); err == nil {
		err = syncErr
	}
	if err != nil {
		return Dirs{}, withoutName(err)
	}
	dirs := Dirs{Home: filepath.Join(dir, homeName)}
	if x.hasCache {
		dirs.Cache = filepath.Join(dir, cacheName)
	}
	return dirs, nil
}

func (x *extractor) create(header *tar.Header, contents io.Reader) error {
	parent, err := x.parentOf(header)
	if err != nil {
		return err
	}
	name := path.Base(header.Name)
	switch header.Typeflag {
	case tar.TypeDir:
		return x.createDir(parent, name, header)
	case tar.TypeSymlink:
		return parent.Symlink(header.Linkname, name)
	case tar.TypeReg:
		return x.createFile(parent, name, header, contents)
	}
	return errDamaged("it has an entry of an unknown type")
}

// parentOf closes the directories that precede an entry, and returns the directory that contains it.
func (x *extractor) parentOf(header *tar.Header) (*os.Root, error) {
	if path.Clean(header.Name) != header.Name || !filepath.IsLocal(header.Name) {
		return nil, errDamaged("it has an invalid name")
	}
	if !strings.Contains(header.Name, "/") {
		known := header.Name == homeName || header.Name == cacheName
		if !known || header.Typeflag != tar.TypeDir {
			return nil, errDamaged("it has an entry outside the home")
		}
		x.hasCache = header.Name == cacheName
		header.Mode = 0o700 // a directory must be writable to be renamed
	}
	for x.open[len(x.open)-1].header.Name != path.Dir(header.Name) {
		if len(x.open) == 1 {
			return nil, errDamaged("it has an entry outside its directory")
		}
		if err := x.closeDir(); err != nil {
			return nil, err
		}
	}
	return x.open[len(x.open)-1].root, nil
}

func (x *extractor) createDir(parent *os.Root, name string, header *tar.Header) error {
	if len(x.open) > maxDepth {
		return errTooDeep()
	}
	if err := parent.Mkdir(name, 0o700); err != nil {
		return err
	}
	root, err := parent.OpenRoot(name)
	if err != nil {
		return err
	}
	x.open = append(x.open, openDir{root, header})
	return nil
}

// closeDir completes the innermost open directory.
func (x *extractor) closeDir() error {
	dir := x.open[len(x.open)-1]
	x.open = x.open[:len(x.open)-1]
	defer dir.root.Close()
	file, err := dir.root.Open(".")
	if err != nil {
		return err
	}
	return x.finish(dir.root, ".", file, dir.header)
}

func (x *extractor) createFile(parent *os.Root, name string, header *tar.Header, contents io.Reader) error {
	file, err := parent.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := x.fill(file, contents); err != nil {
		file.Close()
		return err
	}
	return x.finish(parent, name, file, header)
}

func (x *extractor) fill(file *os.File, contents io.Reader) error {
	for {
		// Without its other methods, the file does not allocate another buffer.
		written, err := io.CopyBuffer(struct{ io.Writer }{file}, io.LimitReader(contents, syncBytes), x.buffer)
		if err != nil || written < syncBytes {
			return err
		}
		if err := file.Sync(); err != nil {
			return err
		}
	}
}

// finish sets the time and the permissions of a complete file or directory, syncs it and closes it.
func (x *extractor) finish(parent *os.Root, name string, file *os.File, header *tar.Header) error {
	timeErr := parent.Chtimes(name, time.Time{}, header.ModTime)
	modeErr := file.Chmod(fs.FileMode(header.Mode).Perm())
	x.syncs.Go(func() error {
		defer file.Close()
		return file.Sync()
	})
	return errors.Join(timeErr, modeErr)
}
