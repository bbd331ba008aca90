package pipe

import (
	"context"
	"io"
)

// Stdio is the transport for a pair of streams with one message per line, such as the standard
// streams of this process or a child. Closing the Pipe closes each stream that is an io.Closer,
// which must unblock a pending Read or Write.
type Stdio struct {
	In  io.Reader
	Out io.Writer

	// SkipLong truncates an oversized line to one byte over the limit, delivers that, and continues
	// with the next line. Otherwise an oversized line stops reading with ErrTooLarge.
	SkipLong bool
}

// Open starts a Pipe on the streams. It uses only o.Limits and o.Deliver.
func (s Stdio) Open(_ context.Context, o Options) (*Pipe, error) {
	r := newLineReader(s.In, o.Limits)
	r.skips = s.SkipLong
	return Start(&stdioWire{r, s}, o), nil
}

type stdioWire struct {
	*lineReader
	streams Stdio
}

func (w *stdioWire) Write(lines []byte) error {
	_, err := w.streams.Out.Write(lines)
	return err
}

func (w *stdioWire) Close(context.Context, error) {
	for _, stream := range []any{w.streams.Out, w.streams.In} {
		if c, ok := stream.(io.Closer); ok {
			_ = c.Close()
		}
	}
}
