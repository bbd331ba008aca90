package confine

import (
	"path/filepath"
	"regexp"
	"strings"
)

// sharedMemory holds the POSIX semaphores and shared memory of all programs on the machine. A strict
// sandbox grants it only on request, because programs could read each other's data there.
const sharedMemory = "/dev/shm"

// Patterns for the operation that a program reports as failed. They only select among the restrictions of a plan.
var (
	denial        = regexp.MustCompile(`(?i)EACCES|EPERM|EROFS|read-only file system|EAI_AGAIN|permission denied|AccessDenied|not permitted|no new privileges|name resolution|UnknownHost|unable to access jarfile|could not find or load main class`)
	absence       = regexp.MustCompile(`(?i)ENOENT|no such file|not exist|not found|cannot find|NotFound|not accessible`)
	failedLookup  = regexp.MustCompile(`(?i)ENOENT|no such file`)
	memoryDenial  = regexp.MustCompile(`SemLock|sem_open|shm_open|/dev/shm`)
	socketDenial  = regexp.MustCompile(`AF_UNIX|UnixDomain|SocketListener|process_singleton|\.sock\b`)
	listenDenial  = regexp.MustCompile(`\b(listen|bind|server_bind|BindException)\b`)
	networkDenial = regexp.MustCompile(`(?i)EAI_AGAIN|name resolution|UnknownHost|SocketException|socket\.py|connect E[A-Z]|dial (tcp|udp)|tcp open`)
)

// pathAdvice has the step for each kind of path that a program has failed to use.
var pathAdvice = map[access]string{
	installedPath: "a package cannot write into its installation, and no setting allows that; " +
		"give the server a directory below ${HOME}, or run it as a fixed command in upstreams.commands",
	protectedPath: "the path is among the node's data or secrets, which no setting can grant; move the server's files elsewhere",
	readOnlyPath:  "the path is read-only; give the server a path in its home, or add an existing directory above it to sandbox.write",
	deniedPath:    "add the path to sandbox.read or sandbox.write",
}

// HasOwnLoopback reports whether the loopback interface of the program is not the node's.
func (p *Plan) HasOwnLoopback() bool { return p.namespace }

// Advice names a step that would allow what a program's last lines of output report as failed, and that its policy
// accepts. It returns "" unless the sandbox restricts that. The result contains nothing from the output.
func (s *Sandbox) Advice(output string) string {
	p := &s.Plan
	denied := denial.MatchString(output)
	switch {
	case p.Level == Shield && denied:
		return "move the program's files away from the node's files, or set sandbox.level: off"
	case p.Level != Strict:
		return ""
	case denied && p.sharedMemoryProblem != "" && memoryDenial.MatchString(output):
		return "for semaphores and shared memory, add " + sharedMemory + " to sandbox.write; other programs share that directory"
	case denied && p.unixSocketProblem != "" && socketDenial.MatchString(output):
		return p.unixSocketAdvice()
	case denied && p.listenProblem != "" && listenDenial.MatchString(output):
		return p.listenAdvice()
	}
	if advice := s.adviceOnPaths(output); advice != "" {
		return advice
	}
	if denied && p.network != AnyNetwork && networkDenial.MatchString(output) {
		return p.networkAdvice()
	}
	return ""
}

// adviceOnPaths returns the step for the last path that output reports as unusable, and that the sandbox restricts.
func (s *Sandbox) adviceOnPaths(output string) (advice string) {
	for line := range strings.Lines(output) {
		if !denial.MatchString(line) && !absence.MatchString(line) {
			continue
		}
		for _, path := range PathsIn(strings.TrimSpace(line)) {
			if step := s.adviceOnPath(filepath.Clean(path), line); step != "" {
				advice = step
				break
			}
		}
	}
	return advice
}

// adviceOnPath returns the step for a path that a line reports as denied, or else as absent.
func (s *Sandbox) adviceOnPath(path, line string) string {
	denied := denial.MatchString(line)
	kind := s.accessTo(path)
	isHidden := s.Plan.privateRoot && (kind == deniedPath || kind == protectedPath)
	switch {
	case kind == openPath, !denied && !isHidden, !hasKnownRoot(path):
		return ""
	case !exists(path) && !denied && !failedLookup.MatchString(line): // such as an optional file, or a URL
		return ""
	case kind == deniedPath && !exists(path):
		return "the path does not exist on the node; give the server a path in its home, " +
			"or first create its directory on every node, and then add that to sandbox.write"
	}
	return pathAdvice[kind]
}

func (p *Plan) unixSocketAdvice() string {
	if !p.untrusted {
		return "for Unix sockets on this kernel, set sandbox.level: shield"
	}
	return "it cannot use Unix sockets, because " + p.explain(p.unixSocketProblem)
}

func (p *Plan) listenAdvice() string {
	if !p.untrusted {
		return "it cannot listen, because " + p.listenProblem + "; set sandbox.network: any, without sandbox.ports"
	}
	return "it cannot listen, because " + p.explain(p.listenProblem)
}

// explain adds the step for a package to the cause of a restriction.
func (p *Plan) explain(problem string) string {
	switch {
	case problem == portsProblem:
		return problem + "; use a runner without sandbox.ports"
	case p.readSocket != "" && strings.HasSuffix(problem, p.readSocket):
		return "sandbox.read includes a socket; use a runner without that path"
	}
	return problem + "; to allow namespaces, see mcpraft doctor on the node"
}

func (p *Plan) networkAdvice() string {
	const list = "list the host in sandbox.network"
	switch {
	case !p.untrusted:
		return list + ", or set it to any if the program cannot use a proxy"
	case p.abi < abiTCP:
		return list + ", or use a fixed command if the program cannot use a proxy"
	}
	return list + "; if the program cannot use a proxy, list its port in sandbox.ports, with sandbox.allow_partial: true"
}

// Limits describes the restrictions that a strict program reports without a path, often only in a tool result. It
// returns "" if there are none.
func (p *Plan) Limits() string {
	var limits []string
	if p.sharedMemoryProblem != "" {
		limits = append(limits, "semaphores and shared memory need "+sharedMemory+" in sandbox.write")
	}
	switch {
	case p.untrusted && p.listenProblem != "":
		limits = append(limits, p.listenAdvice())
	case p.unixSocketProblem != "":
		limits = append(limits, p.unixSocketAdvice())
	}
	return strings.Join(limits, "; ")
}
