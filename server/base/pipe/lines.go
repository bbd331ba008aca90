package pipe

import (
	"bytes"
	"errors"
	"io"
	"os"
	"sync"
	"time"
)

const (
	idleBufferBytes = 4 << 10   // read buffer of an idle connection
	blockBytes      = 128 << 10 // read buffer of a busy connection
	blockLines      = 1024      // messages per batch
	idleBatchLines  = 64        // messages per batch on an idle connection
)

// readBuffers holds the pooled buffers of a busy connection.
type readBuffers struct {
	data  [blockBytes]byte
	lines [blockLines][]byte
}

var readBufferPool = sync.Pool{New: func() any { return new(readBuffers) }}

// A lineReader reads newline-terminated messages in batches.
type lineReader struct {
	from     io.Reader
	limits   Limits
	deadline func(time.Time) error // sets the read deadline of from; nil if unsupported
	skips    bool                  // truncate an oversized line to limit+1 bytes and keep reading

	idleBuf  []byte       // small buffer of idleBufferBytes
	lines    [][]byte     // batch storage while reading into idleBuf
	space    *readBuffers // nil while the connection is idle
	reserved int          // size of the buffer allocated for a long line

	buf        []byte // idleBuf, readBuffers.data or the long line's buffer
	start, end int    // range of buf that has not been returned yet
	searched   int    // bytes after start known to contain no newline
	full       bool   // the last read filled buf
	timed      bool   // a deadline is set for the line at start
	skipping   bool   // discarding the rest of a line
	err        error  // from the last read
}

func newLineReader(from io.Reader, l Limits) *lineReader {
	quiet := make([]byte, idleBufferBytes)
	return &lineReader{from: from, limits: l, idleBuf: quiet, buf: quiet}
}

// Read returns the next non-blank lines, with surrounding white space trimmed.
func (r *lineReader) Read() ([][]byte, error) {
	return r.next(blockLines, r.limits.maxMessage())
}

// next returns up to most lines of up to limit bytes each. At the end of the stream, any text after
// the last newline also counts as a line. If it was truncated, it will fail to parse as JSON.
func (r *lineReader) next(most, limit int) ([][]byte, error) {
	for {
		block, err := r.split(most, limit)
		if len(block) > 0 {
			return block, nil
		}
		if err == nil {
			err = r.fill(limit)
		}
		if err != nil {
			r.release()
			return nil, err
		}
	}
}

// split consumes and returns the complete lines in buf.
func (r *lineReader) split(most, limit int) (block [][]byte, err error) {
	if r.space != nil {
		block = r.space.lines[:0]
	} else {
		block, most = r.lines[:0], min(most, idleBatchLines)
		defer func() { r.lines = block }()
	}
	for len(block) < most && r.start < r.end {
		rest := r.buf[r.start:r.end]
		length := r.searched + bytes.IndexByte(rest[r.searched:], '\n')
		complete := length >= r.searched
		if !complete {
			length = len(rest)
		}
		if length > limit && !r.skips {
			return block, ErrTooLarge
		}
		if !complete && length <= limit && r.err != io.EOF && !r.skipping {
			r.searched = length
			break
		}
		line := rest[:min(length, limit+1)]
		if length <= limit {
			line = trim(line)
		}
		if len(line) > 0 && !r.skipping {
			block = append(block, line[:len(line):len(line)])
		}
		r.start, r.searched, r.skipping = min(r.start+length+1, r.end), 0, !complete
		r.untime()
	}
	return block, nil
}

func trim(line []byte) []byte {
	if len(line) > 0 && line[0] == '{' && line[len(line)-1] == '}' {
		return line
	}
	return bytes.Trim(line, " \t\r")
}

// fill reads once, appending to the partial line.
func (r *lineReader) fill(limit int) error {
	if r.err != nil {
		return r.err
	}
	if err := r.makeRoom(limit); err != nil {
		return err
	}
	if r.end > 0 && !r.timed && r.limits.ReadTimeout > 0 && r.deadline != nil {
		r.timed = true
		_ = r.deadline(time.Now().Add(r.limits.ReadTimeout))
	}
	n, err := r.from.Read(r.buf[r.end:])
	r.end += n
	r.full = r.end == len(r.buf)
	if r.err = err; r.timed && errors.Is(err, os.ErrDeadlineExceeded) {
		r.err = ErrStalled
	}
	return nil
}

func (r *lineReader) untime() {
	if r.timed {
		r.timed = false
		_ = r.deadline(time.Time{})
	}
}

// makeRoom moves the partial line to the start of a buffer sized for the expected input.
func (r *lineReader) makeRoom(limit int) error {
	begun := r.buf[r.start:r.end]
	switch {
	case len(begun) < idleBufferBytes/2 && !r.full:
		r.move(r.idleBuf)
		r.release()
	case len(begun) < blockBytes:
		if r.space == nil {
			r.space = readBufferPool.Get().(*readBuffers)
		}
		r.move(r.space.data[:])
		r.shrink()
	case len(begun) < len(r.buf):
		r.move(r.buf)
	default:
		size := min(2*len(begun), limit+1)
		if err := r.limits.reserve(size - r.reserved); err != nil {
			return err
		}
		r.reserved = size
		r.move(make([]byte, size))
	}
	return nil
}

func (r *lineReader) move(to []byte) {
	if r.start > 0 || &to[0] != &r.buf[0] {
		r.buf, r.start, r.end = to, 0, copy(to, r.buf[r.start:r.end])
	}
}

// shrink returns the memory reserved for a long line.
func (r *lineReader) shrink() {
	if r.reserved > 0 {
		_ = r.limits.reserve(-r.reserved)
		r.reserved = 0
		clear(r.space.lines[:])
	}
}

// release frees the buffers that an idle connection does not need.
func (r *lineReader) release() {
	r.shrink()
	if r.space != nil {
		readBufferPool.Put(r.space)
		r.space = nil
	}
}

// EachLine calls f for each line in the argument of Wire.Write, without the newline.
func EachLine(lines []byte, f func(line []byte) error) error {
	for line := range bytes.Lines(lines) {
		if err := f(line[:len(line)-1]); err != nil {
			return err
		}
	}
	return nil
}
