package machine

import (
	"io/fs"
	"testing"
)

func TestTheGroupWithTheLeastRoomForTasksCounts(t *testing.T) {
	for name, c := range map[string]struct {
		files       map[string]string
		used, limit int64
	}{
		"a pod that is fuller than its container": {map[string]string{
			"/proc/self/cgroup":                   "0::/pod/app\n",
			"/sys/fs/cgroup/pod/app/pids.max":     "500\n",
			"/sys/fs/cgroup/pod/app/pids.current": "100\n",
			"/sys/fs/cgroup/pod/pids.max":         "1000\n",
			"/sys/fs/cgroup/pod/pids.current":     "900\n",
		}, 900, 1000},
		"the first version": {map[string]string{
			"/proc/self/cgroup":                    "8:pids:/app\n",
			"/sys/fs/cgroup/pids/app/pids.max":     "300\n",
			"/sys/fs/cgroup/pids/app/pids.current": "20\n",
		}, 20, 300},
		"no limit": {map[string]string{
			"/proc/self/cgroup":           "0::/\n",
			"/sys/fs/cgroup/pids.max":     "max\n",
			"/sys/fs/cgroup/pids.current": "20\n",
		}, 0, 0},
	} {
		read := func(name string) ([]byte, error) {
			if text, ok := c.files[name]; ok {
				return []byte(text), nil
			}
			return nil, fs.ErrNotExist
		}
		if used, limit := files(read).tasks(); used != c.used || limit != c.limit {
			t.Errorf("%s: got %d of %d, want %d of %d", name, used, limit, c.used, c.limit)
		}
	}
}
