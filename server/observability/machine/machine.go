// Package machine reports the capacity and usage of the CPU, memory, disk and network available to
// this process. Create a [Meter] with [New] and call [Meter.Read].
//
// In a container or a service with resource limits, the CPU and memory figures are those of the
// cgroup. A value in a [Sample] that cannot be read is nil, never 0. This is the only package that
// imports gopsutil.
package machine

import (
	"os"
	"sync"
	"time"

	"github.com/shirou/gopsutil/v4/cpu"
	"github.com/shirou/gopsutil/v4/disk"
	"github.com/shirou/gopsutil/v4/mem"
	"github.com/shirou/gopsutil/v4/net"
)

// A Sample holds resource usage at a point in time. A field is nil if it could not be read.
type Sample struct {
	CPU         *float64 // utilization since the previous Sample, from 0 to 1
	MemoryUsed  *uint64  // in bytes, excluding reclaimable memory
	MemoryTotal *uint64
	DiskUsed    *uint64 // bytes used on the file system
	DiskTotal   *uint64 // DiskUsed plus the space available to this user
	Received    *uint64 // bytes on all non-loopback interfaces since boot
	Sent        *uint64
}

// A Meter takes Samples. It is safe for concurrent use.
type Meter struct {
	dir  string
	read files

	mu   sync.Mutex
	used float64 // cumulative CPU seconds at the latest Sample
	at   time.Time
}

// New returns a Meter that reports disk usage for the file system that contains dir.
func New(dir string) *Meter { return &Meter{dir: dir, read: os.ReadFile} }

// Read takes a Sample.
func (m *Meter) Read() Sample {
	s := Sample{CPU: m.processor(time.Now())}
	if used, limit, ok := m.read.memory(); ok {
		s.MemoryUsed, s.MemoryTotal = used, &limit
	} else if v, err := mem.VirtualMemory(); err == nil {
		s.MemoryUsed, s.MemoryTotal = new(v.Total-v.Available), &v.Total
	}
	if d, err := disk.Usage(m.dir); err == nil && d.Total > 0 {
		s.DiskUsed, s.DiskTotal = &d.Used, new(d.Used+d.Free)
	}
	s.Received, s.Sent = traffic()
	return s
}

// processor returns the CPU utilization since the previous call, or nil if it is unknown.
func (m *Meter) processor(now time.Time) *float64 {
	used, cores, ok := m.read.processor()
	if !ok {
		used, cores, ok = ofMachine()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	passed, before := now.Sub(m.at).Seconds(), m.used
	known := ok && !m.at.IsZero()
	if m.at, m.used = now, used; !ok {
		m.at = time.Time{}
	}
	if !known || passed <= 0 || cores <= 0 || used < before {
		return nil
	}
	return new(min((used-before)/passed/cores, 1))
}

// ofMachine returns the CPU time of all processes in seconds, and the number of CPUs.
func ofMachine() (used, cores float64, ok bool) {
	times, err := cpu.Times(false)
	if err != nil || len(times) == 0 {
		return 0, 0, false
	}
	n, err := cpu.Counts(true)
	t := times[0]
	return t.User + t.System + t.Nice + t.Irq + t.Softirq + t.Steal, float64(n), err == nil && n > 0
}

// traffic returns the bytes received and sent on all non-loopback interfaces.
func traffic() (received, sent *uint64) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, nil
	}
	loopback := make(map[string]bool)
	for _, i := range interfaces {
		for _, flag := range i.Flags {
			if flag == "loopback" {
				loopback[i.Name] = true
			}
		}
	}
	counters, err := net.IOCounters(true)
	if err != nil {
		return nil, nil
	}
	received, sent = new(uint64), new(uint64)
	for _, c := range counters {
		if !loopback[c.Name] {
			*received += c.BytesRecv
			*sent += c.BytesSent
		}
	}
	return received, sent
}
