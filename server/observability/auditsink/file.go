package auditsink

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A File is a Target that appends events to a file as JSON lines. The file can be renamed at any
// time, as logrotate does; the next batch creates a new file.
type File struct {
	path string
	file *os.File // nil if not open
}

// NewFile returns a File that writes to path. The directory must exist.
func NewFile(path string) *File { return &File{path: path} }

// Manner requests events as they arrive.
func (*File) Manner() Manner { return Manner{Bytes: 1 << 20} }

// Check always returns nil, because Send syncs what it writes.
func (*File) Check() error { return nil }

// Send writes b and syncs the file. On failure, it truncates the partial batch.
func (f *File) Send(_ context.Context, b *Batch) error {
	if err := f.open(); err != nil {
		return fileFault(err)
	}
	end, err := f.file.Seek(0, io.SeekEnd)
	if err != nil {
		return fileFault(err)
	}
	var text bytes.Buffer
	for _, l := range b.Lines {
		text.Write(l.JSON)
		text.WriteByte('\n')
	}
	_, err = f.file.Write(text.Bytes())
	if err = errors.Join(err, f.file.Sync()); err != nil {
		return fileFault(errors.Join(err, f.file.Truncate(end), f.Close()))
	}
	return nil
}

// open opens the file at f.path, or reopens it if it was rotated.
func (f *File) open() error {
	there, err := os.Stat(f.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if f.file != nil {
		if mine, e := f.file.Stat(); e == nil && err == nil && os.SameFile(mine, there) {
			return nil
		}
		if err := f.Close(); err != nil {
			return err
		}
	}
	if f.file, err = os.OpenFile(f.path, os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600); err != nil {
		f.file = nil
		return err
	}
	return f.repair()
}

// repair truncates an incomplete last line left by a killed process. That event is sent again.
func (f *File) repair() error {
	end, err := f.file.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	tail := make([]byte, min(end, 1<<20)) // longer than any line
	if _, err := f.file.ReadAt(tail, end-int64(len(tail))); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	half := len(tail) - 1 - bytes.LastIndexByte(tail, '\n')
	if half == 0 || half == len(tail) && end > int64(len(tail)) { // the last line is complete, or this is not a line-based file
		return nil
	}
	return f.file.Truncate(end - int64(half))
}

// Close closes the file.
func (f *File) Close() error {
	if f.file == nil {
		return nil
	}
	err := f.file.Close()
	f.file = nil
	return err
}

func fileFault(err error) error {
	e := fault.New(fault.Unavailable, "%v", err)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return e.WithHint("create its directory")
	case errors.Is(err, fs.ErrPermission):
		return e.WithHint("give the user that runs mcpraft write access to that path")
	}
	return e
}
