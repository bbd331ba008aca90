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
	quietBytes = 4 << 10   // that a quiet connection is read into
	blockBytes = 128 << 10 // that a busy one is read into
	blockLines = 1024      // messages in one block
	quietLines = 64        // the same, of a quiet connection
)

// A space is what a busy connection is read into.
type space struct {
	data  [blockBytes]byte
	lines [blockLines][]byte
}

var spaces = sync.Pool{New: func() any { return new(space) }}

// A lineReader reads messages that end with a line feed, by the block.
type lineReader struct {
	from     io.Reader
	limits   Limits
	deadline func(time.Time) error // of from; nil: it has none
	skips    bool                  // a line above the limit is cut one byte behind it, and reading goes on

	quiet []byte   // quietBytes
	lines [][]byte // for the blocks that lie in quiet
	space *space   // nil: the connection is quiet
	held  int      // bytes of a buffer that was made for one long line

	buf        []byte // one of those three
	start, end int    // of what is in buf and was not given yet
	searched   int    // bytes behind start that have no line feed
	full       bool   // the last read has filled buf
	timed      bool   // the line that begins at start has a deadline
	skipping   bool   // the rest of a line is dropped
	err        error  // of the last read
}

func newLineReader(from io.Reader, l Limits) *lineReader {
	quiet := make([]byte, quietBytes)
	return &lineReader{from: from, limits: l, quiet: quiet, buf: quiet}
}

// Read gives the next lines that are not blank, without the white space around them.
func (r *lineReader) Read() ([][]byte, error) {
	return r.next(blockLines, r.limits.maxMessage())
}

// next gives up to most lines of up to limit bytes each. What stands behind the last line feed when the stream
// ends is a line, too: if it was cut off, it is no JSON.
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

// split takes the complete lines out of buf.
func (r *lineReader) split(most, limit int) (block [][]byte, err error) {
	if r.space != nil {
		block = r.space.lines[:0]
	} else {
		block, most = r.lines[:0], min(most, quietLines)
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

// fill reads once, behind the line that has begun.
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

// makeRoom moves the line that has begun to the front of the buffer that fits what is to be expected.
func (r *lineReader) makeRoom(limit int) error {
	begun := r.buf[r.start:r.end]
	switch {
	case len(begun) < quietBytes/2 && !r.full:
		r.move(r.quiet)
		r.release()
	case len(begun) < blockBytes:
		if r.space == nil {
			r.space = spaces.Get().(*space)
		}
		r.move(r.space.data[:])
		r.shrink()
	case len(begun) < len(r.buf):
		r.move(r.buf)
	default:
		size := min(2*len(begun), limit+1)
		if err := r.limits.hold(size - r.held); err != nil {
			return err
		}
		r.held = size
		r.move(make([]byte, size))
	}
	return nil
}

func (r *lineReader) move(to []byte) {
	if r.start > 0 || &to[0] != &r.buf[0] {
		r.buf, r.start, r.end = to, 0, copy(to, r.buf[r.start:r.end])
	}
}

// shrink gives back what a long line has held.
func (r *lineReader) shrink() {
	if r.held > 0 {
		_ = r.limits.hold(-r.held)
		r.held = 0
		clear(r.space.lines[:])
	}
}

// release gives back all that a quiet connection does not need.
func (r *lineReader) release() {
	r.shrink()
	if r.space != nil {
		spaces.Put(r.space)
		r.space = nil
	}
}

// EachLine calls f with the lines that a Wire is given to write, without their ends.
func EachLine(lines []byte, f func(line []byte) error) error {
	for line := range bytes.Lines(lines) {
		if err := f(line[:len(line)-1]); err != nil {
			return err
		}
	}
	return nil
}
