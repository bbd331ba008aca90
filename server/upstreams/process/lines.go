package process

import (
	"bufio"
	"bytes"
	"errors"
	"io"
)

// ErrLine indicates that a line exceeds the reader's limit.
var ErrLine = errors.New("line exceeds the size limit")

const lineBuffer = 64 << 10 // bytes

// Lines reads lines of bounded length.
type Lines struct {
	from *bufio.Reader
	max  int
}

// NewLines returns a reader for lines of at most limit bytes.
func NewLines(from io.Reader, limit int) *Lines {
	return &Lines{from: bufio.NewReaderSize(from, lineBuffer), max: limit}
}

// Next returns the next line with the newline and surrounding white space removed. A blank line is
// returned as empty. The caller may retain the result. An unterminated final line is discarded,
// because its writer was interrupted. The error is the underlying reader's error or ErrLine, after
// which reading cannot continue.
func (l *Lines) Next() ([]byte, error) {
	line, err := l.next()
	if err != nil {
		return nil, err
	}
	return bytes.TrimSpace(line), nil
}

func (l *Lines) next() ([]byte, error) {
	var line []byte
	for {
		part, err := l.from.ReadSlice('\n')
		if len(line)+len(part) > l.max+1 {
			return nil, ErrLine
		}
		line = append(line, part...)
		if !errors.Is(err, bufio.ErrBufferFull) {
			return line, err
		}
	}
}
