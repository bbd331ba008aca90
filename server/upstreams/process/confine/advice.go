package confine

import (
	"fmt"
	"regexp"
	"strings"
)

// sharedMemory holds the POSIX semaphores and shared memory of all programs on the machine. A strict
// sandbox grants it only on request, because programs could read each other's data there.
const sharedMemory = "/dev/shm"

// Patterns for the output of a program that a sandbox has restricted.
var (
	denial        = regexp.MustCompile(`(?i)EACCES|EPERM|EROFS|read-only file system|EAI_AGAIN|permission denied|AccessDenied|not permitted|no new privileges|name resolution|UnknownHost|unable to access jarfile|could not find or load main class`)
	memoryDenial  = regexp.MustCompile(`SemLock|sem_open|shm_open|/dev/shm`)
	socketDenial  = regexp.MustCompile(`AF_UNIX|UnixDomain|SocketListener|process_singleton|\.sock\b`)
	networkDenial = regexp.MustCompile(`(?i)EAI_AGAIN|name resolution|UnknownHost|SocketException|socket\.py|(connect|listen) E[A-Z]|dial (tcp|udp)|tcp open`)
)

// HasOwnLoopback reports whether the loopback interface of the program is not the node's.
func (p *Plan) HasOwnLoopback() bool { return p.namespace }

// Advice names the setting that would allow what a program's last lines of output report as denied.
// It returns "" if they report no denial. The result contains nothing from the output.
func (p *Plan) Advice(output string) string {
	switch {
	case p.Level == Off || !denial.MatchString(output):
		return ""
	case p.Level == Shield:
		return "move the program's files away from the node's files, or set sandbox.level: off"
	case !p.sharesMemory && memoryDenial.MatchString(output):
		return "for semaphores and shared memory, add " + sharedMemory + " to sandbox.write; other programs share that directory"
	case p.abi < abiUnixSockets && socketDenial.MatchString(output):
		return "for Unix sockets on this kernel, set sandbox.level: shield"
	case p.untrusted && networkDenial.MatchString(output):
		return "list the host in sandbox.network, or its port in sandbox.ports if the program cannot use a proxy"
	case p.network != AnyNetwork && networkDenial.MatchString(output):
		return "list the host in sandbox.network, or set it to any if the program cannot use a proxy"
	case p.untrusted:
		return "a package is read-only, so give it a path below ${HOME}, or add the path to sandbox.read or sandbox.write"
	}
	return "add the path to sandbox.read or sandbox.write"
}

// Limits names the settings for the denials that a strict program reports without a path, often only
// in a tool result. It returns "" if there are none.
func (p *Plan) Limits() string {
	if p.Level != Strict {
		return ""
	}
	var limits []string
	if !p.sharesMemory {
		limits = append(limits, "Python's multiprocessing needs "+sharedMemory+" in sandbox.write")
	}
	if p.abi < abiUnixSockets {
		limits = append(limits, fmt.Sprintf("Unix sockets need sandbox.level: shield with Landlock ABI %d", p.abi))
	}
	return strings.Join(limits, "; ")
}
