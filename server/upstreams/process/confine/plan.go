package confine

import (
	"cmp"
	"fmt"
	"strings"
)

// Landlock ABI versions that introduced the features that this package uses.
const (
	abiMin         = 2 // Linux 5.19: renames between directories, which package managers need
	abiTruncate    = 3 // Linux 6.2
	abiTCP         = 4 // Linux 6.7
	abiIoctl       = 5 // Linux 6.10
	abiScopes      = 6 // Linux 6.12: signals and abstract Unix sockets
	abiUnixSockets = 9
)

// portsProblem is the reason why a policy with ports has no network namespace on any machine.
const portsProblem = "sandbox.ports rules out a network namespace"

// Support describes what a machine can enforce.
type Support struct {
	ABI     int    // Landlock ABI version; 0 if no sandbox can be enforced
	Problem string // why ABI is 0

	NamespaceProblem string // why network namespaces are unavailable; "" if they are available
	RootProblem      string // why a machine with network namespaces cannot provide a private root; "" if it can
	Remedy           string // the settings that would solve either problem
}

// PackageGap returns what packages cannot do on a machine that lacks namespaces, or "" if it lacks none.
func (s Support) PackageGap() string {
	switch {
	case s.NamespaceProblem != "":
		return "cannot listen on a socket, as browsers and login callbacks do, because " + s.NamespaceProblem
	case s.RootProblem == "":
		return ""
	case s.ABI < abiUnixSockets:
		return "cannot use Unix sockets, as browsers do, or /tmp and shared memory, because " + s.RootProblem
	}
	return "cannot use /tmp and shared memory, because " + s.RootProblem
}

// SignalGap returns why a sandboxed program can signal the node, or "" if it cannot.
func (s Support) SignalGap() string {
	if s.ABI >= abiScopes {
		return ""
	}
	return fmt.Sprintf("the program can signal the node, because the kernel has Landlock ABI %d and blocking signals needs ABI 6 (Linux 6.12)", s.ABI)
}

// A Plan describes how a machine runs a policy.
type Plan struct {
	Level    Level    // the level that is applied
	Enforced Level    // the highest level whose file and network restrictions all hold; "" if an Exempt policy gets no sandbox
	Gaps     []string // why Enforced is lower than the policy's level

	SignalGap string // why the program can signal other processes; it does not lower Enforced

	// FixedDirs lists the directories in which the program cannot create files only because they
	// contain protected paths.
	FixedDirs []string

	abi       int
	network   Network
	ports     []uint16
	untrusted bool
	namespace bool // the program gets a new network namespace

	privateRoot bool   // the program gets a root directory that holds only its grants
	readSocket  string // with privateRoot, a Unix socket that the policy grants only for reading

	sharesMemory bool // a strict policy grants sharedMemory

	// Why a strict program lacks each ability; "" if it has the ability.
	listenProblem       string // listening on loopback; with a network, that also rules out listening on a Unix socket
	unixSocketProblem   string // creating Unix sockets
	sharedMemoryProblem string // POSIX semaphores and shared memory
}

// plan returns the plan for p, or an error if p must not run on this machine.
func (s Support) plan(p *Policy) (Plan, error) {
	switch {
	case s.ABI < abiScopes && p.RequireSignalScoping:
		return Plan{}, fmt.Errorf("cannot block signals: %s; to accept that, remove sandbox.require_signal_scoping", cmp.Or(s.Problem, s.SignalGap()))
	case s.ABI < abiMin && p.Optional && p.Exempt:
		return Plan{Level: Off, Gaps: []string{s.Problem}}, nil
	case s.ABI < abiMin && p.Optional:
		return Plan{Level: Off, Enforced: Off, Gaps: []string{s.Problem}}, nil
	case s.ABI < abiMin && p.Untrusted:
		return Plan{}, fmt.Errorf("cannot enforce the strict sandbox that packages need: %s", s.Problem)
	case s.ABI < abiMin:
		return Plan{}, fmt.Errorf("cannot enforce sandbox level %s: %s; to run without a sandbox, set sandbox.level: off", p.Level, s.Problem)
	}
	plan := Plan{Level: p.Level, Enforced: p.Level, SignalGap: s.SignalGap(), abi: s.ABI, network: AnyNetwork}
	if p.Level == Strict {
		plan.isolate(s, p)
	}
	if err := s.checkNetwork(p, &plan); err != nil {
		return Plan{}, err
	}
	if plan.network == Observed {
		plan.weaken("network_mode is observe, which allows all hosts")
	}
	return plan, nil
}

// checkNetwork returns an error if the machine cannot enforce enough of the plan's network, and otherwise records the gap.
func (s Support) checkNetwork(p *Policy, plan *Plan) error {
	problem := s.NamespaceProblem
	remedy := cmp.Or(s.Remedy, joinRemedies(nil))
	if len(plan.ports) > 0 {
		problem = portsProblem
		remedy = "remove sandbox.ports"
	}
	switch {
	case s.ABI >= abiTCP:
	case len(plan.ports) > 0:
		return fmt.Errorf("cannot restrict ports: the kernel has Landlock ABI %d, and sandbox.ports needs ABI 4 (Linux 6.7); "+
			"upgrade the kernel, or remove sandbox.ports and run the server that needs it as a fixed command with level shield", s.ABI)
	case p.Untrusted && problem != "" && !p.Optional: // a download always uses the proxy
		return fmt.Errorf("cannot restrict the network of packages before Linux 6.7: %s; %s, or use a fixed command", problem, remedy)
	case plan.proxied() && !plan.namespace:
		return fmt.Errorf("cannot restrict network hosts before Linux 6.7: %s; %s, or set sandbox.network to none or any", problem, remedy)
	}
	if plan.network != Proxied || plan.namespace {
		return nil
	}
	gap := "the program can reach the proxy's port number on any host, because " + problem
	if !p.Optional && !p.AllowPartial {
		return fmt.Errorf("cannot fully enforce sandbox level %s: %s; set sandbox.allow_partial: true to accept that, or %s", p.Level, gap, remedy)
	}
	plan.weaken(gap)
	return nil
}

// isolate selects the namespaces of a strict program, and records what the program cannot do.
func (p *Plan) isolate(s Support, policy *Policy) {
	p.network = policy.Network
	p.ports = policy.Ports
	p.untrusted = policy.Untrusted

	networkProblem := s.NamespaceProblem
	switch {
	case len(p.ports) > 0:
		networkProblem = portsProblem
	case p.network == NoNetwork && !p.untrusted:
		networkProblem = "sandbox.network is none"
	}
	p.namespace = p.network != AnyNetwork && networkProblem == ""
	if p.network != AnyNetwork {
		p.listenProblem = networkProblem
	}

	rootProblem := cmp.Or(s.NamespaceProblem, s.RootProblem)
	if !p.untrusted {
		rootProblem = "only a package has a private root directory"
	}
	p.privateRoot = rootProblem == ""
	if p.privateRoot {
		p.readSocket = policy.socketInReadPath()
	}

	p.sharesMemory = newExclusion(policy.Write).covers(sharedMemory)
	if !p.sharesMemory {
		p.sharedMemoryProblem = rootProblem
	}

	// The private root hides the machine's sockets with a path, and the network namespace hides the abstract ones.
	if p.abi >= abiUnixSockets {
		return
	}
	p.unixSocketProblem = cmp.Or(rootProblem, networkProblem)
	if p.unixSocketProblem == "" && p.readSocket != "" {
		p.unixSocketProblem = "sandbox.read includes the socket " + p.readSocket
	}
}

// weaken records a gap in the network restrictions of Strict.
func (p *Plan) weaken(gap string) {
	p.Gaps = append(p.Gaps, gap)
	p.Enforced = Shield
}

func (p *Plan) proxied() bool { return p.network == Proxied || p.network == Observed }

// Detail describes the plan's gaps and side effects in one line. It returns "" if there are none.
func (p *Plan) Detail() string {
	parts := p.Gaps[:len(p.Gaps):len(p.Gaps)]
	if p.SignalGap != "" {
		parts = append(parts, p.SignalGap)
	}
	if p.sharesMemory {
		parts = append(parts, "shares "+sharedMemory+" with other programs")
	}
	if len(p.FixedDirs) > 0 {
		parts = append(parts, "cannot create files directly in "+strings.Join(p.FixedDirs, ", "))
	}
	return strings.Join(parts, "; ")
}
