package cluster

import (
	"os"
	"path/filepath"

	"github.com/mcpraft/mcpraft/jepsen/cgroup"
)

// Tasks returns the cgroup of a node that has been started. It requires Config.Cgroups.
func (n *Node) Tasks() *cgroup.Group {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.tasks
}

// program returns the path that starts the node. With Config.Cgroups, that is a script, and the
// first call creates the script and the cgroup. n.mu must be held.
func (n *Node) program() (string, error) {
	config := &n.cluster.c
	if !config.Cgroups {
		return config.Binary, nil
	}
	script := filepath.Join(n.dir, "start")
	if n.tasks != nil {
		return script, nil
	}
	tasks, err := cgroup.New()
	if err != nil {
		return "", err
	}
	n.tasks = tasks
	return script, os.WriteFile(script, []byte(tasks.Script(config.Binary)), 0o700)
}

func (n *Node) removeCgroup() error {
	tasks := n.Tasks()
	if tasks == nil {
		return nil
	}
	return tasks.Remove()
}
