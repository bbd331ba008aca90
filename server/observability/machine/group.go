package machine

import (
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Memory returns the memory available to this process in bytes: the minimum of the machine's memory
// and the limits of the process's cgroups. It returns 0 if none of these can be read.
func Memory() int64 { return files(os.ReadFile).most() }

// files reads kernel files under /proc and /sys.
type files func(name string) ([]byte, error)

func (read files) most() int64 {
	total := int64(0)
	if data, err := read("/proc/meminfo"); err == nil {
		total = memTotal(string(data))
	}
	if _, limit, ok := read.memory(); ok && (total == 0 || int64(limit) < total) {
		total = int64(limit)
	}
	return total
}

// memTotal parses the line "MemTotal: N kB" and returns the value in bytes.
func memTotal(meminfo string) int64 {
	for line := range strings.Lines(meminfo) {
		fields := strings.Fields(line)
		if len(fields) == 3 && fields[0] == "MemTotal:" {
			kb, _ := strconv.ParseInt(fields[1], 10, 64)
			return kb << 10
		}
	}
	return 0
}

// memory returns the usage and limit of the cgroup with the lowest memory limit. The usage is nil
// if it cannot be read.
func (read files) memory() (used *uint64, limit uint64, ok bool) {
	for _, g := range read.groups("memory") {
		most, use, inactive := "memory.max", "memory.current", "inactive_file"
		if g.first {
			most, use, inactive = "memory.limit_in_bytes", "memory.usage_in_bytes", "total_inactive_file"
		}
		n, err := read.number(g.dir, most) // "max" means no limit
		if err != nil || n == 0 || n > 1<<62 || ok && n >= limit {
			continue
		}
		limit, ok, used = n, true, nil
		if all, err := read.number(g.dir, use); err == nil {
			used = new(all - min(all, read.value(g.dir, "memory.stat", inactive))) // exclude immediately reclaimable page cache
		}
	}
	return used, limit, ok
}

// processor returns the CPU time in seconds used by the cgroup with the lowest quota, and that
// quota as a number of cores.
func (read files) processor() (used, cores float64, ok bool) {
	for _, g := range read.groups("cpu") {
		quota, period, found := read.quota(g)
		if !found || ok && quota/period >= cores {
			continue
		}
		cores, ok = quota/period, true
		if g.first {
			ns, _ := read.number(strings.Replace(g.dir, "/cpu/", "/cpuacct/", 1), "cpuacct.usage")
			used = float64(ns) / 1e9
		} else {
			used = float64(read.value(g.dir, "cpu.stat", "usage_usec")) / 1e6
		}
		ok = used > 0
	}
	return used, cores, ok
}

// quota returns the CPU time that g may use per period, and the period.
func (read files) quota(g group) (quota, period float64, ok bool) {
	if g.first {
		q, err := read.number(g.dir, "cpu.cfs_quota_us") // -1 means no limit
		p, errP := read.number(g.dir, "cpu.cfs_period_us")
		return float64(q), float64(p), err == nil && errP == nil && q > 0 && p > 0
	}
	data, err := read(path.Join(g.dir, "cpu.max"))
	if err != nil {
		return 0, 0, false
	}
	fields := strings.Fields(string(data)) // "max 100000" means no limit
	if len(fields) != 2 {
		return 0, 0, false
	}
	quota, errQ := strconv.ParseFloat(fields[0], 64)
	period, errP := strconv.ParseFloat(fields[1], 64)
	return quota, period, errQ == nil && errP == nil && quota > 0 && period > 0
}

func (read files) number(dir, name string) (uint64, error) {
	data, err := read(path.Join(dir, name))
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(strings.TrimSpace(string(data)), 10, 64)
}

// value returns the number for key in a file of "key number" lines, or 0 if it is missing.
func (read files) value(dir, name, key string) uint64 {
	data, err := read(path.Join(dir, name))
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(data)) {
		if fields := strings.Fields(line); len(fields) == 2 && fields[0] == key {
			n, _ := strconv.ParseUint(fields[1], 10, 64)
			return n
		}
	}
	return 0
}

// A group identifies a cgroup by its directory. first is true for cgroup v1.
type group struct {
	dir   string
	first bool
}

// groups returns the cgroups that may impose a limit: the process's cgroup, where a service manager
// sets limits, and its ancestors. In a container, /proc may report the host's path for the cgroup,
// in which case only the root is readable.
func (read files) groups(controller string) []group {
	const root = "/sys/fs/cgroup"
	found := []group{{path.Join(root, controller), true}, {root, false}}
	data, err := read("/proc/self/cgroup")
	if err != nil {
		return found
	}
	for line := range strings.Lines(string(data)) { // number:controllers:path; controllers is empty in cgroup v2
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3)
		if len(fields) != 3 {
			continue
		}
		g := group{root, false}
		if slices.Contains(strings.Split(fields[1], ","), controller) {
			g = group{path.Join(root, controller), true}
		} else if fields[1] != "" {
			continue
		}
		for name := path.Clean("/" + fields[2]); name != "/"; name = path.Dir(name) {
			found = append(found, group{path.Join(g.dir, name), g.first})
		}
	}
	return found
}
