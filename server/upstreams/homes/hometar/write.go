package hometar

import (
	"archive/tar"
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"io"
	"io/fs"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// dirtyTime is twice the time for which Linux leaves a changed page unwritten by default.
const dirtyTime = time.Minute

func errChanged() error {
	return fault.New(fault.Conflict, "a file changed while it was copied")
}

// A writer writes one stream.
type writer struct {
	archive *tar.Writer
	sum     hash.Hash
	buffer  []byte
}

// Write writes the stream of a home to out, and describes what it has written.
func Write(ctx context.Context, out io.Writer, dirs Dirs) (Summary, error) {
	buffered := bufio.NewWriterSize(out, bufferBytes)
	w := writer{archive: tar.NewWriter(buffered), sum: sha256.New(), buffer: make([]byte, bufferBytes)}
	if err := w.writeText(versionName, ""); err != nil {
		return Summary{}, err
	}
	var summary Summary
	size, err := walk(ctx, dirs, func(e entry) error {
		summary.record(e)
		return w.writeEntry(ctx, e)
	})
	if err != nil {
		return Summary{}, withoutName(err)
	}
	summary.Size = size
	if err := w.writeText(checksumName, hex.EncodeToString(w.sum.Sum(nil))); err != nil {
		return Summary{}, err
	}
	if err := w.archive.Close(); err != nil {
		return Summary{}, err
	}
	return summary, buffered.Flush()
}

// writeText writes an entry that describes the stream.
func (w *writer) writeText(name, text string) error {
	header := &tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o600, Size: int64(len(text))}
	if err := w.archive.WriteHeader(header); err != nil {
		return err
	}
	_, err := io.WriteString(w.archive, text)
	return err
}

func (w *writer) writeEntry(ctx context.Context, e entry) error {
	header, err := headerOf(e)
	if err != nil {
		return err
	}
	hashHeader(w.sum, header)
	if err := w.archive.WriteHeader(header); err != nil {
		return err
	}
	if header.Size == 0 {
		return nil
	}
	file, err := e.open()
	if err != nil {
		return err
	}
	defer file.Close()
	if time.Since(header.ModTime) < dirtyTime {
		noticeMappedWrites(file)
	}
	contents := io.LimitReader(cancelableReader{ctx, file}, header.Size)
	written, err := io.CopyBuffer(io.MultiWriter(w.archive, w.sum), contents, w.buffer)
	if err != nil {
		return err
	}
	if written < header.Size {
		return errChanged()
	}
	return nil
}

func headerOf(e entry) (*tar.Header, error) {
	header := &tar.Header{Name: e.path, Mode: int64(e.info.Mode().Perm()), ModTime: e.info.ModTime(), Format: tar.FormatPAX}
	switch e.info.Mode().Type() {
	case fs.ModeDir:
		header.Typeflag = tar.TypeDir
	case fs.ModeSymlink:
		target, err := e.parent.Readlink(e.name)
		if err != nil {
			return nil, err
		}
		header.Typeflag = tar.TypeSymlink
		header.Linkname = target
	default:
		header.Typeflag = tar.TypeReg
		header.Size = e.info.Size()
	}
	return header, nil
}

// A cancelableReader fails once its context is done.
type cancelableReader struct {
	ctx    context.Context
	reader io.Reader
}

func (r cancelableReader) Read(p []byte) (int, error) {
	if err := context.Cause(r.ctx); err != nil {
		return 0, err
	}
	return r.reader.Read(p)
}
