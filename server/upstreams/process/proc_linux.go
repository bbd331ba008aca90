package process

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// canMeasure reports whether this platform describes its processes.
const canMeasure = true

// Field indexes in /proc/PID/stat, counted after the program name, which is in parentheses and may
// contain any character. Each is the field number in proc_pid_stat(5) minus three.
const (
	statState   = 0
	statParent  = 1
	statGroup   = 2
	statSession = 3
	statThreads = 17
	statStarted = 19
	statPages   = 21
)

// readProc returns the start of a file in /proc, or nil. It needs fewer system calls than os.ReadFile, and a sample
// can read thousands of these files.
func readProc(name string) []byte {
	fd, err := unix.Open("/proc/"+name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	var buffer [4096]byte
	n, err := unix.Read(fd, buffer[:])
	if err != nil {
		return nil
	}
	return bytes.Clone(buffer[:n])
}

// number returns the decimal number at an index of fields, or 0.
func number(fields [][]byte, index int) int64 {
	if index >= len(fields) {
		return 0
	}
	n, _ := strconv.ParseInt(string(fields[index]), 10, 64)
	return n
}

// stat returns the fields of /proc/PID/stat after the program name, or nil if the process does not
// exist.
func stat(pid string) [][]byte {
	data := readProc(pid + "/stat")
	end := bytes.LastIndexByte(data, ')')
	fields := bytes.Fields(data[end+1:])
	if len(fields) <= statPages {
		return nil
	}
	return fields
}

// listensOn reports whether any process listens on a TCP port in the network namespace of pid.
func listensOn(pid int, port uint16) bool {
	// A row has the local address, the remote address and the state, in hex.
	listener := fmt.Appendf(nil, ":%04X %s:0000 0A ", port, strings.Repeat("0", 8))
	listener6 := fmt.Appendf(nil, ":%04X %s:0000 0A ", port, strings.Repeat("0", 32))
	dir := "/proc/" + strconv.Itoa(pid) + "/net/"
	return tableHas(dir+"tcp", listener) || tableHas(dir+"tcp6", listener6)
}

// tableHas reports whether the start of a table of sockets contains text. The kernel lists the listeners first.
func tableHas(path string, text []byte) bool {
	const maxBytes = 256 << 10
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	rows, _ := io.ReadAll(io.LimitReader(f, maxBytes)) // on error, the proxy decides
	return bytes.Contains(rows, text)
}

// isStopped reports whether every thread of a process has stopped or exited.
func isStopped(pid int) bool {
	tasks := strconv.Itoa(pid) + "/task/"
	for _, thread := range listNumbers("/proc/" + tasks) {
		fields := stat(tasks + strconv.Itoa(thread))
		if fields != nil && !bytes.ContainsAny(fields[0], "TtZX") {
			return false
		}
	}
	return true
}

// startTime returns the start time of a process, which distinguishes processes with the same PID.
// It returns 0 if the process does not exist.
func startTime(pid int) uint64 {
	return uint64(number(stat(strconv.Itoa(pid)), statStarted))
}

// readProcess describes a process, or returns nil if it does not exist.
func readProcess(pid int) *processInfo {
	name := strconv.Itoa(pid)
	fields := stat(name)
	if fields == nil {
		return nil
	}
	var dir unix.Stat_t
	err := unix.Stat("/proc/"+name, &dir)
	return &processInfo{
		pid:      pid,
		parent:   int(number(fields, statParent)),
		group:    int(number(fields, statGroup)),
		session:  int(number(fields, statSession)),
		started:  uint64(number(fields, statStarted)),
		threads:  number(fields, statThreads),
		resident: number(fields, statPages) * int64(os.Getpagesize()),
		private:  -1,
		ownUser:  err == nil && int(dir.Uid) == os.Geteuid(),
		ran:      true,
	}
}

// variableOf returns the value of a variable with which a process was started, or "".
func variableOf(pid int, name string) string {
	env, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/environ")
	for variable := range bytes.SplitSeq(env, []byte{0}) {
		if value, ok := bytes.CutPrefix(variable, []byte(name+"=")); ok {
			return string(value)
		}
	}
	return ""
}

// listProcesses returns the PIDs of all processes on this machine.
func listProcesses() []int { return listNumbers("/proc") }

// listNumbers returns the entries of dir whose names are numbers.
func listNumbers(dir string) []int {
	f, err := os.Open(dir)
	if err != nil {
		return nil
	}
	defer f.Close()
	names, _ := f.Readdirnames(-1) // use partial results
	numbers := make([]int, 0, len(names))
	for _, name := range names {
		if n, err := strconv.Atoi(name); err == nil {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

// listChildren returns the PIDs of the children of p. Each thread has its own list.
func listChildren(p *processInfo) []int {
	tasks := strconv.Itoa(p.pid) + "/task/"
	threads := []int{p.pid}
	if p.threads > 1 {
		threads = listNumbers("/proc/" + tasks)
	}
	var pids []int
	for _, thread := range threads {
		fields := bytes.Fields(readProc(tasks + strconv.Itoa(thread) + "/children"))
		for i := range fields {
			pids = append(pids, int(number(fields, i)))
		}
	}
	return pids
}

// cpuTime returns the CPU time of all threads of a process in nanoseconds, or 0 if it is unknown. It reads the
// clock that clock_getcpuclockid(3) would return, which is much cheaper than a file in /proc.
func cpuTime(pid int) int64 {
	const schedulerClock = 2
	clock := int32(^pid<<3 | schedulerClock)
	var t unix.Timespec
	if unix.ClockGettime(clock, &t) != nil {
		return 0
	}
	return t.Nano()
}

// privateMemory returns the anonymous resident memory of a process in bytes, or 0 if the process does not exist.
func privateMemory(pid int) int64 {
	const residentPages, sharedPages = 1, 2
	fields := bytes.Fields(readProc(strconv.Itoa(pid) + "/statm"))
	pages := number(fields, residentPages) - number(fields, sharedPages)
	return pages * int64(os.Getpagesize())
}

// bytesWritten returns what a process and its exited children have passed to write calls, or 0 if that is unknown.
func bytesWritten(pid int) int64 {
	_, rest, _ := bytes.Cut(readProc(strconv.Itoa(pid)+"/io"), []byte("wchar:"))
	return number(bytes.Fields(rest), 0)
}

// tasksOfMachine returns the number of threads on this machine, or 0 if it is unknown.
func tasksOfMachine() int64 {
	_, rest, _ := bytes.Cut(readProc("loadavg"), []byte("/"))
	return number(bytes.Fields(rest), 0)
}

// machineTaskLimit returns the number of threads that this machine can have, or 0 if it is unknown.
func machineTaskLimit() int64 {
	pids := number(bytes.Fields(readProc("sys/kernel/pid_max")), 0)
	threads := number(bytes.Fields(readProc("sys/kernel/threads-max")), 0)
	return min(pids, threads)
}

// userTaskLimit returns the number of threads that this process's user can have, or 0 if there is no limit.
func userTaskLimit() int64 {
	var limit unix.Rlimit
	err := unix.Getrlimit(unix.RLIMIT_NPROC, &limit)
	if err != nil || os.Getuid() == 0 || limit.Cur > 1<<32 {
		return 0
	}
	return int64(limit.Cur)
}
