package record

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Sandbox levels of stdio servers.
const (
	SandboxOff    = "off"
	SandboxShield = "shield"
	SandboxStrict = "strict"
)

// SandboxUnlessWaived is the Upstream.RequireSandbox of a fixed command that requires no level. Every node
// meets it, except where the command [Sandbox.FellBack]. An upstream from before cluster version 9 can lack it.
const SandboxUnlessWaived = "unless_waived"

// sandboxLevels lists the levels from weakest to strongest. The empty level stands for none.
var sandboxLevels = []string{"", SandboxOff, SandboxShield, SandboxStrict}

// MaxSandboxDetail is the maximum length of Sandbox.Detail in bytes.
const MaxSandboxDetail = 384

// A Sandbox describes how a node runs one of its commands. A node that has no sandbox for the default level reports
// the Level off with a Detail. A laptop or a development node then omits Enforced, because it needs no waiver.
type Sandbox struct {
	Command  string `cbor:"1,keyasint"`
	Level    string `cbor:"2,keyasint,omitempty"` // the level that is applied; "" if the node cannot run the command
	Enforced string `cbor:"3,keyasint,omitempty"` // the highest level whose restrictions all hold
	Detail   string `cbor:"4,keyasint,omitempty"` // what is missing, or why the node cannot run the command
}

// FellBack reports whether the node has no sandbox for a command that has not waived it.
func (s Sandbox) FellBack() bool { return s.Enforced == SandboxOff && s.Detail != "" }

// Enforces reports whether s meets an Upstream.RequireSandbox.
func (s Sandbox) Enforces(required string) bool {
	if required == SandboxUnlessWaived {
		return !s.FellBack()
	}
	return slices.Index(sandboxLevels, s.Enforced) >= slices.Index(sandboxLevels, required)
}

// Sandbox returns how the node runs the named command. ok is false if the command is not in the
// node's configuration.
func (m *Member) Sandbox(command string) (s Sandbox, ok bool) {
	i, ok := slices.BinarySearchFunc(m.Sandboxes, command, func(s Sandbox, name string) int { return strings.Compare(s.Command, name) })
	switch {
	case ok:
		return m.Sandboxes[i], true
	case command != "" && m.Offers(command):
		return Sandbox{Command: command, Level: SandboxOff, Enforced: SandboxOff}, true
	}
	return Sandbox{}, false
}

// A Requirement is what a node must offer to run a stdio server.
type Requirement struct {
	Command string // "" if none is needed
	Sandbox string // as in Upstream.RequireSandbox; "" means any

	Installation string // the ID of a package that the node must have installed; "" if none is needed
}

// RequiredLevel returns the sandbox level that u requires regardless of its command, or "" if there is none.
func (u *Upstream) RequiredLevel() string {
	if u.RequireSandbox == SandboxUnlessWaived {
		return ""
	}
	return u.RequireSandbox
}

// Requirement returns what a node must offer to run u.
func (u *Upstream) Requirement() Requirement {
	r := Requirement{Command: u.Command, Sandbox: u.RequireSandbox}
	if u.Package != nil {
		r.Installation = InstallationID(u.Command, cmp.Or(u.Lock(), new(PackageLock)).Digest)
	}
	return r
}

// SandboxOn is like Member.Sandbox, but a node cannot run the command if it lacks the package or a waiver.
func (r Requirement) SandboxOn(m *Member) (s Sandbox, ok bool) {
	s, ok = m.Sandbox(r.Command)
	if s.Level != "" && r.Installation != "" && m.InstallProblem(r.Installation) != "" {
		return Sandbox{Command: r.Command, Detail: m.InstallProblem(r.Installation)}, ok
	}
	if r.Sandbox == SandboxUnlessWaived && s.FellBack() {
		return Sandbox{Command: r.Command, Detail: s.Detail + ", and the command does not set " + SandboxWaiver}, ok
	}
	return s, ok
}

// SandboxWaiver is the setting with which a command runs without a sandbox.
const SandboxWaiver = "sandbox: {level: off}"

// WaiverHint returns the next step for a command that a node has no sandbox for.
func WaiverHint(command string) string {
	return "run it on Linux 5.19 or later with Landlock, or set " + SandboxWaiver + " in upstreams.commands." + command +
		", which lets the server read the node's keys and all users' files"
}

// MetBy reports whether m meets r.
func (r Requirement) MetBy(m *Member) bool {
	s, _ := r.SandboxOn(m)
	canRun := r.Command == "" || s.Level != ""
	return m.Offers(r.Command) && canRun && s.Enforces(r.Sandbox)
}

// DetailSandbox is the detail key of the errors from [Requirement.SandboxError].
const DetailSandbox = "sandbox"

// SandboxError explains why the members that have the command do not meet r, or returns nil if there
// are none. temporary is set if another member meets r but is unavailable.
func (r Requirement) SandboxError(members []Member, temporary bool) *fault.Error {
	var reasons []string
	nodes := make(map[string][]string) // by reason
	fellBack := false
	for _, m := range members {
		s, ok := r.SandboxOn(&m)
		if !ok || r.MetBy(&m) {
			continue
		}
		if announced, _ := m.Sandbox(r.Command); announced.FellBack() {
			fellBack = true
		}
		reason := s.Detail
		temporary = temporary || reason == Installing
		switch {
		case s.Level == "":
		case s.Level != SandboxOff && s.Enforced != s.Level:
			reason = "level " + s.Level + " is only partly enforced: " + s.Detail
		case s.Detail == "":
			reason = "it runs with level " + s.Level
		default:
			reason = "it runs with level " + s.Level + ": " + s.Detail
		}
		if nodes[reason] == nil {
			reasons = append(reasons, reason)
		}
		nodes[reason] = append(nodes[reason], m.Node)
	}
	if len(reasons) == 0 {
		return nil
	}
	for i, reason := range reasons {
		reasons[i] = "on " + strings.Join(nodes[reason], ", ") + ", " + reason
	}
	kind := fault.Unsupported
	subject := "no node"
	if temporary {
		kind = fault.Unavailable
		subject = "no available node"
	}
	level := ""
	hint := "correct that on a node; to see what each node enforces, run: mcpraft doctor"
	switch {
	case r.Sandbox == SandboxUnlessWaived && fellBack:
		hint = WaiverHint(r.Command)
	case r.Sandbox == SandboxShield, r.Sandbox == SandboxStrict:
		level = " with sandbox level " + r.Sandbox
		hint = "set that level for the command on a node that can enforce it, or lower the upstream's --require-sandbox"
	}
	return fault.New(kind, "%s can run the command %q%s: %s", subject, r.Command, level, strings.Join(reasons, "; ")).
		WithHint("%s", hint).WithDetail(DetailSandbox, r.Command)
}

func (m *Member) validateSandboxes(p *problems) {
	if len(m.Sandboxes) > MaxCommands {
		p.add("sandboxes", "%d sandboxes exceed the limit of %d", len(m.Sandboxes), MaxCommands)
		return
	}
	for i, s := range m.Sandboxes {
		p.reference("sandboxes", s.Command)
		p.text("sandboxes", s.Detail, MaxSandboxDetail, false)
		if !slices.Contains(sandboxLevels, s.Level) || !slices.Contains(sandboxLevels, s.Enforced) {
			p.add("sandboxes", "the levels of %q must be off, shield or strict", s.Command)
		}
		if i > 0 && m.Sandboxes[i-1].Command >= s.Command {
			p.add("sandboxes", "must be sorted by command")
		}
	}
}

func (u *Upstream) validateSandbox(p *problems) {
	switch {
	case u.RequireSandbox == "":
	case !slices.Contains([]string{SandboxUnlessWaived, SandboxShield, SandboxStrict}, u.RequireSandbox):
		p.add("require_sandbox", "%q is not one of off, shield, strict", u.RequireSandbox)
	case u.Transport != TransportStdio:
		p.add("require_sandbox", "requires transport stdio, not %s", u.Transport)
	}
}
