package machine

import (
	"io/fs"
	"runtime"
	"testing"
)

// A container may hide parts of /proc and its control group. What cannot be read is absent, never 0.
func TestWhatIsHiddenIsAbsent(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has /proc")
	}
	t.Setenv("HOST_PROC", t.TempDir())
	m := New(t.TempDir() + "/gone")
	m.read = func(string) ([]byte, error) { return nil, fs.ErrPermission }
	for range 2 {
		s := m.Read()
		for name, known := range map[string]bool{
			"processor": s.CPU != nil, "memory": s.MemoryUsed != nil || s.MemoryTotal != nil,
			"disk": s.DiskUsed != nil || s.DiskTotal != nil, "network": s.Received != nil || s.Sent != nil,
		} {
			if known {
				t.Errorf("%s cannot be read, and has a number", name)
			}
		}
	}
}

// A control group may tell its limits and not what is in use.
func TestAGroupThatHidesItsUseHasNone(t *testing.T) {
	m := New(t.TempDir())
	m.read = func(name string) ([]byte, error) {
		switch name {
		case "/sys/fs/cgroup/memory.max":
			return []byte("1073741824\n"), nil
		case "/sys/fs/cgroup/cpu.max":
			return []byte("100000 100000\n"), nil
		}
		return nil, fs.ErrPermission
	}
	if s := m.Read(); s.MemoryTotal == nil || *s.MemoryTotal != 1<<30 || s.MemoryUsed != nil {
		t.Errorf("memory: %v of %v, want only the limit", value(s.MemoryUsed), value(s.MemoryTotal))
	}
}
