package process

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestAPauseDoesNotCountTowardTheStallLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, child := net.Pipe()
		defer in.Close()
		p := &Process{in: in, paused: true, over: true} // no signal is sent
		go func() {
			time.Sleep(3*StallLimit + time.Second)
			p.Resume()
			time.Sleep(StallLimit - time.Millisecond)
			_, _ = io.ReadFull(child, make([]byte, 5))
		}()
		if n, err := p.writeInput([]byte("hello")); n != 5 || err != nil {
			t.Errorf("a write across a pause = %d, %v", n, err)
		}
		if _, err := p.writeInput([]byte("hello")); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a write that a running child does not read = %v", err)
		}
	})
}
