package auditsink

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// atomicWrite is PIPE_BUF on Linux. The output of other writers cannot split a pipe write of this size.
const atomicWrite = 4096

// A Stream writes events as JSON lines to an output that mcpraft does not own, usually a pipe.
//
// A write to an inherited descriptor cannot be interrupted, so it runs on a separate goroutine. At most
// one write is in flight. If the reader is stuck, that goroutine lasts until the process exits.
type Stream struct {
	confirmsDelivery
	w       io.Writer
	pending chan error // result of the write in flight; nil if there is none
	torn    bool       // a failed write left part of a line; guarded by pending
}

// NewStdout returns a Stream to standard output. From then on, a closed pipe makes writes fail instead of
// terminating the process.
func NewStdout() *Stream {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // unlike Ignore, child processes do not inherit this
	return &Stream{w: os.Stdout}
}

// Manner requests events as they arrive.
func (*Stream) Manner() Manner { return Manner{Bytes: 64 << 10} }

// Send writes b, and never splits a line across writes.
func (s *Stream) Send(ctx context.Context, b *Batch) error {
	if err := s.wait(ctx); err != nil {
		return err
	}
	for lines := b.Lines; len(lines) > 0; {
		var out []byte
		if s.torn {
			out = append(out, '\n')
		}
		for first := true; len(lines) > 0 && (first || len(out)+len(lines[0].JSON) < atomicWrite); first = false {
			out, lines = append(append(out, lines[0].JSON...), '\n'), lines[1:]
		}
		done := make(chan error, 1)
		s.pending = done
		go func() {
			n, err := s.w.Write(out)
			if n > 0 {
				s.torn = out[n-1] != '\n'
			}
			done <- err
		}()
		if err := s.wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// wait returns the result of the write in flight, if any.
func (s *Stream) wait(ctx context.Context) error {
	if s.pending == nil {
		return nil
	}
	select {
	case err := <-s.pending:
		if s.pending = nil; err != nil {
			return fault.New(fault.Unavailable, "cannot write to standard output: %v", err)
		}
		return nil
	case <-ctx.Done():
		return fault.New(fault.Unavailable, "cannot write to standard output: its reader has stopped reading").WithHint("check the log collector")
	}
}
