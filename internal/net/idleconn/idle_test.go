//go:build unix

package idleconn

import (
	"net"
	"sync"
	"syscall"
	"testing"
)

// The runtime sends signals to its threads to stop them for a moment, also while one looks
// at a connection.
func TestASignalDoesNotMakeAConnectionLookUsed(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	nc, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	file, err := nc.(*net.TCPConn).File()
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	over := make(chan struct{})
	var signals sync.WaitGroup
	signals.Go(func() {
		for {
			select {
			case <-over:
				return
			default:
				_ = syscall.Kill(syscall.Getpid(), syscall.SIGURG)
			}
		}
	})
	for i := range 100_000 {
		if !isIdle(file.Fd()) {
			t.Errorf("look %d: the connection is not as it was left", i+1)
			break
		}
	}
	close(over)
	signals.Wait()
}
