package machine

import (
	"runtime"
	"testing"
	"time"
)

// A process that keeps a processor busy is seen in the next sample.
func TestMeterSeesAProcessorAtWork(t *testing.T) {
	if runtime.GOOS != "linux" && runtime.GOOS != "darwin" {
		t.Skip("there is nothing to read here")
	}
	m := New(t.TempDir())
	m.Read()
	for began := time.Now(); time.Since(began) < 300*time.Millisecond; { // works
	}
	s := m.Read()
	if s.CPU == nil || *s.CPU < 0.5/float64(runtime.NumCPU()) || *s.CPU > 1 {
		t.Errorf("a processor was busy, and the share in use is %v", value(s.CPU))
	}
	if s.MemoryTotal == nil || s.MemoryUsed == nil || *s.MemoryUsed == 0 || *s.MemoryUsed > *s.MemoryTotal {
		t.Errorf("memory: %v of %v", value(s.MemoryUsed), value(s.MemoryTotal))
	}
	if s.DiskTotal == nil || s.DiskUsed == nil || *s.DiskUsed > *s.DiskTotal {
		t.Errorf("disk: %v of %v", value(s.DiskUsed), value(s.DiskTotal))
	}
	if s.Received == nil || s.Sent == nil {
		t.Error("nothing is known of the network")
	}
}

func value[T any](v *T) any {
	if v == nil {
		return "unknown"
	}
	return *v
}
