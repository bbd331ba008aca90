package sse

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/bufpool"
)

// ErrTooLarge is wrapped by the error for an event that exceeds the reader's limit.
var ErrTooLarge = errors.New("the event is too large")

// idleBuffer is the number of bytes that a Reader holds between events.
const idleBuffer = 512

var readBuffers bufpool.Pool

// emptyReads limits consecutive empty reads; see io.ErrNoProgress.
const emptyReads = 100

// A Reader reads events from a stream. It is not safe for concurrent use.
type Reader struct {
	src     io.Reader
	max     int
	err     error  // sticky; see Next
	buf     []byte // buf[from:to] has been read and not yet consumed
	from    int
	to      int
	size    int  // bytes of the event so far
	started bool // the first line, which can have a byte order mark, has been read
	skipLF  bool // the last line ended in CR, so a following LF is skipped

	// The buffer is either pooled or idle. A stream that waits for an event uses idle.
	pooled bool
	idle   [idleBuffer]byte
}

// NewReader returns a Reader for events of at most maxEvent bytes, counting all their lines. It
// uses at most three times that much memory: the event and a buffer of up to twice its size.
func NewReader(r io.Reader, maxEvent int) *Reader {
	reader := &Reader{src: r, max: maxEvent}
	reader.buf = reader.idle[:]
	return reader
}

// Next returns the next event or comment. Unknown fields are skipped. Comments before an event are
// returned individually, and comments inside an event are dropped. An empty comment, or a block
// without data, id or retry (even a lone blank line), is returned as the zero Event, so that the
// caller can account for all input. The caller owns the event's data.
//
// Next returns io.EOF if the stream ends between events. It returns io.ErrUnexpectedEOF if the
// stream ends inside an event, which is discarded. All errors are permanent.
func (r *Reader) Next() (Event, error) {
	defer r.shrink()
	var e Event
	r.size = 0
	for inside := false; ; {
		line, err := r.line()
		if err != nil {
			return Event{}, r.unexpectedEOF(err, inside)
		}
		switch {
		case len(line) == 0:
			if e.HasID || e.Data != nil || e.Retry > 0 {
				return e, nil
			}
			return Event{}, nil
		case line[0] == ':':
			if !inside {
				return Event{Comment: string(bytes.TrimPrefix(line[1:], space))}, nil
			}
		default:
			e.set(line)
			inside = true
		}
	}
}

// Single parses a whole stream that consists of one event with data. ok is false for any other stream.
// The caller owns the event's data.
func Single(stream []byte) (e Event, ok bool) {
	stream = bytes.TrimPrefix(stream, byteOrderMark)
	for {
		end, next := lineEnd(stream)
		if end <= 0 || stream[0] == ':' {
			return e, end == 0 && next == len(stream) && e.Data != nil
		}
		e.set(stream[:end])
		stream = stream[next:]
	}
}

// unexpectedEOF converts io.EOF inside an event to io.ErrUnexpectedEOF.
func (r *Reader) unexpectedEOF(err error, inside bool) error {
	if err == io.EOF && inside {
		r.err = io.ErrUnexpectedEOF
		return r.err
	}
	return err
}

var space = []byte{' '}

// set parses one field into e.
func (e *Event) set(line []byte) {
	name, value, _ := bytes.Cut(line, []byte{':'})
	value = bytes.TrimPrefix(value, space)
	switch string(name) {
	case "data":
		if e.Data == nil {
			if e.Data = append(bufpool.Messages.Get(len(value)), value...); e.Data == nil {
				e.Data = []byte{}
			}
		} else {
			e.Data = append(append(e.Data, '\n'), value...)
		}
	case "id":
		if bytes.IndexByte(value, 0) < 0 {
			e.ID, e.HasID = string(value), true
		}
	case "event":
		e.Name = string(value)
	case "retry":
		if ms, err := strconv.ParseUint(string(value), 10, 31); err == nil {
			e.Retry = time.Duration(ms) * time.Millisecond
		}
	}
}

// line returns the next line without its ending. The result is valid until the next call.
func (r *Reader) line() ([]byte, error) {
	for searched := 0; ; {
		r.dropLF()
		window := r.buf[r.from:r.to]
		if end, next := lineEnd(window[searched:]); end >= 0 {
			return r.take(window, searched+end, searched+next)
		}
		searched = len(window)
		if r.size+searched > r.max {
			return nil, r.tooLarge()
		}
		if r.err != nil {
			return nil, r.ended(searched)
		}
		r.fill()
	}
}

// dropLF skips the LF of a CRLF whose CR ended the previous line. It never blocks; that line was
// returned as soon as its CR arrived.
func (r *Reader) dropLF() {
	if !r.skipLF || r.from == r.to {
		return
	}
	r.skipLF = false
	if r.buf[r.from] == '\n' {
		r.from++
	}
}

// take consumes window[:next] and returns the line that ends at end.
func (r *Reader) take(window []byte, end, next int) ([]byte, error) {
	if r.size += next; r.size > r.max {
		return nil, r.tooLarge()
	}
	r.from += next
	r.skipLF = window[next-1] == '\r'
	line := window[:end]
	if !r.started {
		r.started = true
		line = bytes.TrimPrefix(line, byteOrderMark)
	}
	return line, nil
}

var byteOrderMark = []byte("\xef\xbb\xbf")

func (r *Reader) tooLarge() error {
	r.err = fmt.Errorf("%w: more than %d bytes", ErrTooLarge, r.max)
	r.from = r.to
	return r.err
}

// ended returns the error for a stream that ended with left bytes of an incomplete line.
func (r *Reader) ended(left int) error {
	if r.err == io.EOF && left > 0 {
		r.err = io.ErrUnexpectedEOF
	}
	return r.err
}

// shrink releases the pooled buffer if all of it has been consumed.
func (r *Reader) shrink() {
	if r.pooled && r.from == r.to {
		readBuffers.Put(r.buf)
		r.pooled, r.buf, r.from, r.to = false, r.idle[:], 0, 0
	}
}

// grow moves the unconsumed bytes to a larger buffer.
func (r *Reader) grow() {
	size := max(bufpool.Min, 2*len(r.buf))
	grown := slices.Grow(readBuffers.Get(size), size)[:size]
	r.from, r.to = 0, copy(grown, r.buf[r.from:r.to])
	if r.pooled {
		readBuffers.Put(r.buf)
	}
	r.pooled, r.buf = true, grown
}

// fill makes room in the buffer and reads once. A full idle buffer is always replaced, so that a
// busy stream is not read in small pieces.
func (r *Reader) fill() {
	switch full := r.to == len(r.buf); {
	case r.from == r.to:
		r.from, r.to = 0, 0
	case full && (r.from == 0 || !r.pooled):
		r.grow()
	case full:
		r.from, r.to = 0, copy(r.buf, r.buf[r.from:r.to])
	}
	for range emptyReads {
		n, err := r.src.Read(r.buf[r.to:])
		r.to += n
		if err != nil {
			r.err = err
		}
		if n > 0 || err != nil {
			return
		}
	}
	r.err = io.ErrNoProgress
}
