package machine

import "os"

// Tasks returns the number of processes and threads, and their limit, in the cgroup of this process that has the
// least room. The limit is 0 if no cgroup has one.
func Tasks() (used, limit int64) { return files(os.ReadFile).tasks() }

func (read files) tasks() (used, limit int64) {
	for _, g := range read.groups("pids") {
		most, err := read.number(g.dir, "pids.max") // "max" means no limit
		if err != nil {
			continue
		}
		current, err := read.number(g.dir, "pids.current")
		if err != nil {
			continue
		}
		if limit == 0 || int64(most)-int64(current) < limit-used {
			used = int64(current)
			limit = int64(most)
		}
	}
	return used, limit
}
