package pipe

import (
	"context"
	"io"
)

// Stdio is the transport of two streams, on each of which a line is a message: those of a child process, or of
// this one. Close closes each that is an io.Closer, and that must end a Read or Write which waits.
type Stdio struct {
	In  io.Reader
	Out io.Writer

	// SkipLong delivers of a line above the limit only what shows that it is too long, and reads on behind it.
	// Otherwise it ends the reading with ErrTooLarge.
	SkipLong bool
}

// Open needs nothing of o but its limits and Deliver.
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
