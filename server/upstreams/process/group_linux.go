package process

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// canMeasure reports whether readProcessTable works on this platform.
const canMeasure = true

// ownSession returns attributes that start a child in a new session and process group, without a
// terminal. The kernel kills the child if its parent dies.
func ownSession() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
}

// await waits for the child to exit, calls last, and then reaps the child. The child remains a
// zombie while last runs, so its PID cannot be reused.
func await(cmd *exec.Cmd, last func()) {
	for unix.Waitid(unix.P_PID, cmd.Process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil) == unix.EINTR {
	}
	last()
	_ = cmd.Wait()
}

// unread returns the number of unread bytes in a pipe.
func unread(fd int) int {
	n, err := unix.IoctlGetInt(fd, unix.TIOCINQ)
	if err != nil {
		return 0
	}
	return n
}

// Field indexes in /proc/PID/stat, counted after the program name, which is in parentheses and may
// contain any character. Each is the field number in proc_pid_stat(5) minus three.
const (
	statState   = 0
	statParent  = 1
	statGroup   = 2
	statStarted = 19
	statPages   = 21
)

// stat returns the fields of /proc/PID/stat after the program name, or nil if the process does not
// exist.
func stat(pid string) [][]byte {
	data, err := os.ReadFile("/proc/" + pid + "/stat")
	if err != nil {
		return nil
	}
	end := bytes.LastIndexByte(data, ')')
	fields := bytes.Fields(data[end+1:])
	if len(fields) <= statPages {
		return nil
	}
	return fields
}

// startTime returns the start time of a process, which distinguishes processes with the same PID.
// It returns 0 if the process does not exist.
func startTime(pid int) uint64 {
	fields := stat(strconv.Itoa(pid))
	if fields == nil {
		return 0
	}
	n, _ := strconv.ParseUint(string(fields[statStarted]), 10, 64)
	return n
}

// readProcessTable scans all processes on this machine. Shared pages are counted once per process.
func readProcessTable() *processTable {
	c := newCensus()
	dir, err := os.Open("/proc")
	if err != nil {
		return c
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(-1) // use partial results
	page := int64(os.Getpagesize())
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err != nil {
			continue
		}
		fields := stat(name)
		if fields == nil {
			continue
		}
		parent, _ := strconv.Atoi(string(fields[statParent]))
		group, _ := strconv.Atoi(string(fields[statGroup]))
		pages, _ := strconv.ParseInt(string(fields[statPages]), 10, 64)
		c.add(pid, parent, group, pages*page)
	}
	return c
}

// privateMemory returns the anonymous resident memory of a process in bytes, or 0 if the process does not exist.
func privateMemory(pid int) int64 {
	data, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/statm")
	var size, resident, shared int64
	_, _ = fmt.Sscan(string(data), &size, &resident, &shared)
	return (resident - shared) * int64(os.Getpagesize())
}
