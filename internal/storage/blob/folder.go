package blob

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"os/user"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

const (
	// incoming is the directory for objects that are still being written. It starts with a dot, so
	// it cannot collide with an object name.
	incoming = ".incoming"
	// abandonedAfter is the age at which files that a crash left in incoming are removed.
	abandonedAfter = 24 * time.Hour
	directoryMode  = 0o700
	// cancelGracePeriod is how long an operation may take to finish after its context is done.
	// After that it is considered hung.
	cancelGracePeriod = time.Second
)

// A Folder is a Store in a directory, usually on a mounted file server. Each object is a file of
// the same name. Put writes the file in .incoming, syncs it, and renames it into place. For
// IfAbsent it uses a hard link, which never replaces a file. Several processes may share a Folder.
type Folder struct {
	dir     string
	fs      vfs.FS
	used    atomic.Bool  // objects were stored before, so missing directories mean it is not mounted
	swept   atomic.Bool  // the sweep for abandoned files has run
	hungOps atomic.Int32 // number of hung operations abandoned by call
}

// OpenFolder returns the store in dir. A nil fsys means the local disk. OpenFolder performs no I/O,
// because the file server may be unavailable. The first Put creates dir if necessary and removes
// files that crashes left more than a day ago.
func OpenFolder(dir string, fsys vfs.FS) *Folder {
	if fsys == nil {
		fsys = vfs.Default
	}
	return &Folder{dir: dir, fs: fsys}
}

// call runs work in a new goroutine, because file system operations block for as long as a file
// server is down. When ctx is done, call abandons work, so work must own all the data it uses.
// While any abandoned operation is still hung, new calls fail immediately.
func call[T any](ctx context.Context, f *Folder, work func() (T, error)) (result T, err error) {
	if err := ctx.Err(); err != nil {
		return result, err
	}
	if f.hungOps.Load() > 0 {
		return result, f.unresponsiveError(nil)
	}
	type answer struct {
		result T
		err    error
	}
	done := make(chan answer, 1)
	go func() {
		result, err := work()
		done <- answer{result, err}
	}()
	select {
	case a := <-done:
		return a.result, a.err
	case <-ctx.Done():
	}
	select {
	case a := <-done:
		return a.result, a.err
	case <-time.After(cancelGracePeriod):
	}
	f.hungOps.Add(1)
	go func() { <-done; f.hungOps.Add(-1) }()
	return result, f.unresponsiveError(ctx.Err())
}

// do is like call, for work that returns only an error.
func (f *Folder) do(ctx context.Context, work func() error) error {
	_, err := call(ctx, f, func() (struct{}, error) { return struct{}{}, work() })
	return err
}

func (f *Folder) unresponsiveError(cause error) error {
	e := fault.New(fault.Unreachable, "%s is not responding", f).WithHint("check the file server and its mount on this machine")
	e.Cause = cause
	return e
}

// String returns a description that includes the directory's path.
func (f *Folder) String() string { return "folder " + f.dir }

func (f *Folder) path(name string) string { return f.fs.PathJoin(f.dir, name) }

// Expect declares that this or another process has stored objects in the directory before. From
// then on, Put does not create the root directories, and reads report an empty directory as an
// error. An empty directory means that the file server is not mounted, so new files would end up on
// the local disk.
func (f *Folder) Expect() { f.used.Store(true) }

// prepare creates the directories, or checks that they exist if the store was used before.
func (f *Folder) prepare() error {
	if f.used.Load() {
		if _, err := f.fs.Stat(f.path(incoming)); err != nil {
			return f.notMounted(err)
		}
	} else if err := f.makeDirs(); err != nil {
		return err
	}
	f.used.Store(true)
	if !f.swept.Swap(true) {
		f.sweep(time.Now())
	}
	return nil
}

// mounted returns an error if the file server appears to be unmounted, in which case a missing file
// does not mean a missing object. That is the case if the store was used before and has neither
// incoming nor any object. Both are checked because a copy of the directory may lack incoming.
func (f *Folder) mounted() error {
	if !f.used.Load() {
		return nil
	}
	_, err := f.fs.Stat(f.path(incoming))
	if !isNotExist(err) {
		return nil // the caller's operation will report any other error
	}
	names, _ := f.fs.List(f.dir)
	if slices.ContainsFunc(names, func(name string) bool { return ValidName(name) == nil }) {
		return nil
	}
	return f.fault("open", "", f.notMounted(err))
}

func (f *Folder) notMounted(err error) error {
	return fmt.Errorf("%w; the directory was in use before, so check that it is mounted. To start a new destination, run: mkdir -p %s", err, shell.Quote(f.path(incoming)))
}

func (f *Folder) makeDirs() error {
	if _, err := f.fs.Stat(f.dir); err != nil {
		if err := durable.MkdirAll(f.fs, f.dir, directoryMode); err != nil {
			return err
		}
	}
	return f.fs.MkdirAll(f.path(incoming), directoryMode)
}

// sweep removes abandoned temporary files. It ignores errors: another process may sweep
// concurrently, and a leftover file only wastes space.
func (f *Folder) sweep(now time.Time) {
	names, _ := f.fs.List(f.path(incoming))
	for _, name := range names {
		file := f.path(path.Join(incoming, name))
		if info, err := f.fs.Stat(file); err == nil && now.Sub(info.ModTime()) > abandonedAfter {
			_ = f.fs.Remove(file)
		}
	}
}

// syncDirs syncs dir and its ancestors up to the root of the store. A concurrent Put may have just
// created the ancestors without syncing them yet.
func (f *Folder) syncDirs(dir string) error {
	for ; ; dir = path.Dir(dir) {
		if err := durable.SyncDir(f.fs, f.path(dir)); err != nil || dir == "." {
			return err
		}
	}
}

// Put implements Store.
func (f *Folder) Put(ctx context.Context, name string, body io.Reader, when Condition) error {
	r, w := io.Pipe() // an abandoned operation must not read the caller's body
	defer context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })()
	stored := make(chan error, 1)
	go func() {
		err := f.do(ctx, func() error { return f.put(ctx, name, r, when) })
		r.Close() // unblock the copy below
		stored <- err
	}()
	source := &bodyReader{ctx: ctx, body: body}
	_, _ = io.Copy(w, source) // errors are reported through stored
	w.CloseWithError(source.err)
	return <-stored
}

func (f *Folder) put(ctx context.Context, name string, body io.Reader, when Condition) error {
	if err := ValidName(name); err != nil {
		return err
	}
	if err := f.prepare(); err != nil {
		return f.fault("open", "", err)
	}
	temporary := path.Join(incoming, rand.Text())
	err := f.write(ctx, temporary, body)
	if err == nil {
		err = ctx.Err() // the write may have blocked for hours
	}
	if err != nil {
		return errors.Join(err, f.remove(temporary))
	}
	err = f.name(temporary, name, when)
	if errors.Is(err, fs.ErrNotExist) { // a concurrent Delete removed the empty directory
		err = f.name(temporary, name, when)
	}
	if err == nil {
		err = f.syncDirs(path.Dir(name))
	}
	if errors.Is(err, fs.ErrExist) {
		return errors.Join(exists(f, name), f.remove(temporary))
	}
	if err != nil {
		return errors.Join(f.fault("store", name, err), f.remove(temporary))
	}
	return f.remove(temporary) // already gone after a rename
}

// write copies body to the named file and syncs it. It returns errors from body unchanged.
func (f *Folder) write(ctx context.Context, name string, body io.Reader) error {
	file, err := f.fs.Create(f.path(name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return f.fault("store", name, err)
	}
	source := &bodyReader{ctx: ctx, body: body}
	_, err = io.Copy(writerOnly{file}, source)
	if source.err != nil {
		return errors.Join(source.err, file.Close())
	}
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		return f.fault("store", name, err)
	}
	return nil
}

// writerOnly hides all methods except Write from io.Copy.
type writerOnly struct{ io.Writer }

// name links or renames a temporary file to its final name.
func (f *Folder) name(temporary, name string, when Condition) error {
	if err := f.fs.MkdirAll(f.path(path.Dir(name)), directoryMode); err != nil {
		return err
	}
	if when != IfAbsent {
		return f.fs.Rename(f.path(temporary), f.path(name))
	}
	err := f.fs.Link(f.path(temporary), f.path(name))
	if f.fs != vfs.Default || !noLinks(err) {
		return err
	}
	if renamed := renameNew(f.path(temporary), f.path(name)); renamed == nil || errors.Is(renamed, fs.ErrExist) {
		return renamed
	}
	return fmt.Errorf("%w: %v", errNoLinks, err)
}

// errNoLinks indicates that the file system cannot name a file without the risk of replacing
// another.
var errNoLinks = errors.New("the file system supports neither hard links nor no-replace renames")

func noLinks(err error) bool {
	return errors.Is(err, syscall.EPERM) || errors.Is(err, errors.ErrUnsupported)
}

// remove deletes a file if it exists.
func (f *Folder) remove(name string) error {
	if err := f.fs.Remove(f.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return f.fault("delete", name, err)
	}
	return nil
}

// Get implements Store.
func (f *Folder) Get(ctx context.Context, name string, r Range) (io.ReadCloser, error) {
	body, w := io.Pipe()
	opened, ended := make(chan error, 2), make(chan struct{})
	go func() {
		defer close(ended)
		defer context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })()
		err := f.do(ctx, func() error { return f.read(name, r, w, opened) })
		w.CloseWithError(err) // nil means EOF
		opened <- err
	}()
	if err := <-opened; err != nil {
		return nil, err
	}
	return &fileBody{body, ended}, nil
}

// A fileBody is the read end of a pipe that a goroutine fills from a file.
type fileBody struct {
	*io.PipeReader
	ended chan struct{} // closed after the file is closed
}

func (b *fileBody) Close() error {
	err := b.PipeReader.Close()
	<-b.ended
	return err
}

// read copies a range of an object to w. It sends nil on opened once the file is open.
func (f *Folder) read(name string, r Range, w io.Writer, opened chan<- error) (err error) {
	info, err := f.stat(name)
	if err != nil {
		return err
	}
	file, err := f.fs.Open(f.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return notFound(f, name)
	}
	if err != nil {
		return f.fault("read", name, err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	opened <- nil
	length := max(info.Size-r.Offset, 0)
	if r.Length > 0 {
		length = min(length, r.Length)
	}
	_, err = io.Copy(w, io.NewSectionReader(file, r.Offset, length))
	return err
}

// Stat implements Store.
func (f *Folder) Stat(ctx context.Context, name string) (Info, error) {
	return call(ctx, f, func() (Info, error) { return f.stat(name) })
}

func (f *Folder) stat(name string) (Info, error) {
	if err := ValidName(name); err != nil {
		return Info{}, err
	}
	info, err := f.fs.Stat(f.path(name))
	if isNotExist(err) || err == nil && info.IsDir() {
		return Info{}, cmp.Or(f.mounted(), notFound(f, name))
	}
	if err != nil {
		return Info{}, f.fault("read", name, err)
	}
	return Info{Name: name, Size: info.Size(), Modified: info.ModTime()}, nil
}

// Delete implements Store. It also removes directories that become empty.
func (f *Folder) Delete(ctx context.Context, name string) error {
	return f.do(ctx, func() error { return f.delete(ctx, name) })
}

func (f *Folder) delete(ctx context.Context, name string) error {
	if err := ValidName(name); err != nil {
		return err
	}
	if _, err := f.stat(name); fault.Of(err) == fault.NotFound {
		return nil
	} else if err != nil {
		return err
	}
	if err := ctx.Err(); err != nil { // stat may have blocked for hours
		return err
	}
	if err := f.remove(name); err != nil {
		return err
	}
	dir := path.Dir(name)
	for ; dir != "." && f.fs.Remove(f.path(dir)) == nil; dir = path.Dir(dir) {
		continue
	}
	if err := durable.SyncDir(f.fs, f.path(dir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return f.fault("delete", name, err)
	}
	return nil
}

// List implements Store. It holds in memory only the entries of the current directory and its
// ancestors.
func (f *Folder) List(ctx context.Context, prefix, after string) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) { f.walk(ctx, "", prefix, after, yield) }
}

// walk yields the objects below dir, which is "" or ends with "/". It reports whether to continue.
func (f *Folder) walk(ctx context.Context, dir, prefix, after string, yield func(Info, error) bool) bool {
	entries, err := call(ctx, f, func() ([]Info, error) { return f.entries(ctx, dir, prefix, after) })
	if err != nil {
		yield(Info{}, err)
		return false
	}
	for _, info := range entries {
		if strings.HasSuffix(info.Name, "/") {
			if !f.walk(ctx, info.Name, prefix, after, yield) {
				return false
			}
		} else if !yield(info, nil) {
			return false
		}
	}
	return true
}

// entries returns the sorted entries of dir that match prefix and after, or that may contain a
// match. Directory names end with "/" so that they sort in the same position as the objects they
// contain.
func (f *Folder) entries(ctx context.Context, dir, prefix, after string) ([]Info, error) {
	if dir == "" {
		if err := f.mounted(); err != nil {
			return nil, err
		}
	}
	names, err := f.fs.List(f.path(dir))
	if err != nil && !isNotExist(err) {
		return nil, f.fault("list", dir, err)
	}
	var entries []Info
	for _, name := range names {
		name = dir + name
		if ValidName(name) != nil {
			continue // not an object, or the incoming directory
		}
		if !strings.HasPrefix(name, prefix) && !strings.HasPrefix(prefix, name) {
			continue // saves a Stat for each sibling of the listed directory
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		info, err := f.fs.Stat(f.path(name))
		if isNotExist(err) {
			continue // deleted concurrently
		}
		if err != nil {
			return nil, f.fault("list", name, err)
		}
		if info.IsDir() {
			name += "/"
			if mayContain(name, prefix, after) {
				entries = append(entries, Info{Name: name})
			}
		} else if strings.HasPrefix(name, prefix) && name > after {
			entries = append(entries, Info{Name: name, Size: info.Size(), Modified: info.ModTime()})
		}
	}
	slices.SortFunc(entries, func(a, b Info) int { return strings.Compare(a.Name, b.Name) })
	return entries, nil
}

// mayContain reports whether dir can contain a name that starts with prefix and is greater than
// after.
func mayContain(dir, prefix, after string) bool {
	return (strings.HasPrefix(dir, prefix) || strings.HasPrefix(prefix, dir)) && (dir > after || strings.HasPrefix(after, dir))
}

// isNotExist reports whether err means that a file or one of its parent directories does not exist.
func isNotExist(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// fault converts a file system error to a fault.Error with a suitable kind and hint.
func (f *Folder) fault(act, name string, err error) error {
	e := fault.New(fault.Unavailable, "%s: cannot %s %s: %v", f, act, cmp.Or(name, "the directory"), err)
	switch {
	case errors.Is(err, errNoLinks):
		e.Kind = fault.Unsupported
		e.WithHint("use a directory on another file system, such as ext4, XFS or NFS, or use a bucket")
	case errors.Is(err, fs.ErrPermission):
		e.Kind = fault.Forbidden
		e.WithHint("make the user that runs the node the owner of the directory and its contents: chown -R %s %s", owner(), shell.Quote(f.dir))
	case errors.Is(err, syscall.EROFS):
		e.WithHint("the file system is mounted read-only: mount it read-write")
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		e.
			WithStep(fault.StepConfigure).
			WithHint("free up disk space, or reduce backup.retention")
	case errors.Is(err, syscall.ENOTDIR):
		e.
			WithStep(fault.StepConfigure).
			WithHint("set backup.destination.path to a directory")
	}
	return e
}

// owner returns the current user in the syntax of chown.
func owner() string {
	if u, err := user.Current(); err == nil {
		return u.Username + ":"
	}
	return strconv.Itoa(os.Getuid())
}

// A bodyReader stops reading when its context is done. It records the read error so that callers
// can distinguish it from storage errors.
type bodyReader struct {
	ctx  context.Context
	body io.Reader
	err  error // error from body or ctx; never io.EOF
}

func (b *bodyReader) Read(p []byte) (n int, err error) {
	if err = b.ctx.Err(); err == nil {
		n, err = b.body.Read(p)
	}
	if err != nil && err != io.EOF {
		b.err = err
		// Wrap the error. A library that treats io.ErrUnexpectedEOF as the end of input would store
		// a truncated object and report success.
		err = &bodyError{err}
	}
	return n, err
}

type bodyError struct{ error }

func (e *bodyError) Unwrap() error { return e.error }
