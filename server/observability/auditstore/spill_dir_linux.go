package auditstore

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

const sharedMemory = "/dev/shm"

// SpillDir returns a directory in memory whose files outlive this process, or "" if none is known. An unknown
// directory is not used, because a call relies on its entry there.
func SpillDir() string {
	dir := chooseSpillDir(os.Getenv, runsOnHost())
	var stat unix.Statfs_t
	if !filepath.IsAbs(dir) || unix.Statfs(dir, &stat) != nil || stat.Type != unix.TMPFS_MAGIC {
		return ""
	}
	return dir
}

func chooseSpillDir(getenv func(string) string, onHost bool) string {
	named := getenv("MCPRAFT_RUNTIME_DIR")
	switch {
	case named != "":
		return named
	case getenv("KUBERNETES_SERVICE_HOST") != "": // the directory belongs to the pod
		return sharedMemory
	case getenv("INVOCATION_ID") != "": // a systemd unit can have RemoveIPC
		return ""
	case onHost: // a container that restarts gets an empty directory
		return sharedMemory
	}
	return ""
}

// runsOnHost reports whether the process has the initial PID and IPC namespaces. Their numbers are fixed.
func runsOnHost() bool {
	pid, _ := os.Readlink("/proc/self/ns/pid")
	ipc, _ := os.Readlink("/proc/self/ns/ipc")
	return pid == "pid:[4026531836]" && ipc == "ipc:[4026531839]"
}
