package systemd

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEachMessageIsOneDatagramWithOneStatus(t *testing.T) {
	dir, err := os.MkdirTemp("", "notify") // that of the test is too long for a socket on macOS
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	s := Socket(filepath.Join(dir, "socket"))
	s.Ready("nobody listens")
	manager, err := net.ListenPacket("unixgram", string(s))
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()
	s.Ready("waiting")
	s.Status("two\nSTOPPING=1")
	s.Stopping("x" + strings.Repeat("é", maxStatus))
	for _, want := range []string{"READY=1\nSTATUS=waiting", "STATUS=two STOPPING=1", "STOPPING=1\nSTATUS=x" + strings.Repeat("é", maxStatus/2-1)} {
		message := make([]byte, 4096)
		n, _, err := manager.ReadFrom(message)
		if got := string(message[:n]); err != nil || got != want {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
}
