package machine

import (
	"io/fs"
	"testing"
)

func TestTheLeastLimitOfAControlGroupCounts(t *testing.T) {
	const machine = 8000000 << 10
	for name, c := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"a service of systemd": {map[string]string{
			"/proc/self/cgroup": "0::/system.slice/mcpraft.service\n",
			"/sys/fs/cgroup/system.slice/mcpraft.service/memory.max": "2147483648\n",
			"/sys/fs/cgroup/system.slice/memory.max":                 "max\n",
		}, 2 << 30},
		"a slice above it": {map[string]string{
			"/proc/self/cgroup": "0::/a.slice/b.slice/mcpraft.service\n",
			"/sys/fs/cgroup/a.slice/b.slice/mcpraft.service/memory.max": "2147483648\n",
			"/sys/fs/cgroup/a.slice/memory.max":                         "1073741824\n",
		}, 1 << 30},
		"a container with a view of its own": {map[string]string{
			"/proc/self/cgroup": "0::/\n", "/sys/fs/cgroup/memory.max": "1073741824\n",
		}, 1 << 30},
		"a container that sees the host's names": {map[string]string{
			"/proc/self/cgroup": "0::/docker/1f\n", "/sys/fs/cgroup/memory.max": "1073741824\n",
		}, 1 << 30},
		"the first version": {map[string]string{
			"/proc/self/cgroup":                                                    "9:name=systemd:/x\n5:cpu,memory:/system.slice/a:b.service\n0::/x\n",
			"/sys/fs/cgroup/memory/memory.limit_in_bytes":                          "9223372036854771712\n",
			"/sys/fs/cgroup/memory/system.slice/a:b.service/memory.limit_in_bytes": "1073741824\n",
		}, 1 << 30},
		"more than the machine has": {map[string]string{
			"/proc/self/cgroup": "0::/x\n", "/sys/fs/cgroup/x/memory.max": "99999999999999\n",
		}, machine},
		"no control groups": {nil, machine},
	} {
		read := func(name string) ([]byte, error) {
			if name == "/proc/meminfo" {
				return []byte("MemTotal:        8000000 kB\nMemFree: 1 kB\n"), nil
			}
			if text, ok := c.files[name]; ok {
				return []byte(text), nil
			}
			return nil, fs.ErrNotExist
		}
		if got := files(read).most(); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

// Where a service manager, or a container, bounds the processor, its use is that of the group.
func TestTheGroupWithTheLeastQuotaCounts(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		used  float64
		cores float64
	}{
		"a service": {map[string]string{
			"/proc/self/cgroup": "0::/system.slice/mcpraft.service\n",
			"/sys/fs/cgroup/system.slice/mcpraft.service/cpu.max":  "150000 100000\n",
			"/sys/fs/cgroup/system.slice/mcpraft.service/cpu.stat": "usage_usec 2500000\nuser_usec 1\n",
			"/sys/fs/cgroup/system.slice/cpu.max":                  "max 100000\n",
		}, 2.5, 1.5},
		"the first version": {map[string]string{
			"/sys/fs/cgroup/cpu/cpu.cfs_quota_us":  "200000\n",
			"/sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
			"/sys/fs/cgroup/cpu/cpuacct.usage":     "3000000000\n",
		}, 3, 2},
		"no quota": {map[string]string{"/sys/fs/cgroup/cpu.max": "max 100000\n", "/sys/fs/cgroup/cpu/cpu.cfs_quota_us": "-1\n"}, 0, 0},
	} {
		read := files(func(name string) ([]byte, error) {
			if text, ok := c.files[name]; ok {
				return []byte(text), nil
			}
			return nil, fs.ErrNotExist
		})
		if used, cores, ok := read.processor(); used != c.used || cores != c.cores || ok != (c.cores > 0) {
			t.Errorf("%s: %v s of %v processors (%t), want %v of %v", name, used, cores, ok, c.used, c.cores)
		}
	}
}
