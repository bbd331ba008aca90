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

// sandboxLevels lists the levels from weakest to strongest. The empty level stands for none.
var sandboxLevels = []string{"", SandboxOff, SandboxShield, SandboxStrict}

// MaxSandboxDetail is the maximum length of Sandbox.Detail in bytes.
const MaxSandboxDetail = 384

// A Sandbox describes how a node runs one of its commands.
type Sandbox struct {
	Command  string `cbor:"1,keyasint"`
	Level    string `cbor:"2,keyasint,omitempty"` // the level that is applied; "" if the node cannot run the command
	Enforced string `cbor:"3,keyasint,omitempty"` // the highest level whose restrictions all hold
	Detail   string `cbor:"4,keyasint,omitempty"` // what is missing, or why the node cannot run the command
}

// Enforces reports whether s meets the required level.
func (s Sandbox) Enforces(required string) bool {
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
	Sandbox string // the lowest level that the node must enforce; "" means any

	Installation string // the ID of a package that the node must have installed; "" if none is needed
}

// Requirement returns what a node must offer to run u.
func (u *Upstream) Requirement() Requirement {
	r := Requirement{Command: u.Command, Sandbox: u.RequireSandbox}
	if u.Package != nil {
		r.Installation = InstallationID(u.Command, cmp.Or(u.Lock(), new(PackageLock)).Digest)
	}
	return r
}

// sandboxOn is like Member.Sandbox, but a node without the package cannot run the command.
func (r Requirement) sandboxOn(m *Member) (s Sandbox, ok bool) {
	if s, ok = m.Sandbox(r.Command); s.Level != "" && r.Installation != "" && m.InstallProblem(r.Installation) != "" {
		s = Sandbox{Command: r.Command, Detail: m.InstallProblem(r.Installation)}
	}
	return s, ok
}

// MetBy reports whether m meets r.
func (r Requirement) MetBy(m *Member) bool {
	s, _ := r.sandboxOn(m)
	return m.Offers(r.Command) && (r.Installation == "" || s.Level != "") && s.Enforces(r.Sandbox)
}

// DetailSandbox is the detail key of the errors from [Requirement.SandboxError].
const DetailSandbox = "sandbox"

// SandboxError explains why the members that have the command do not meet r, or returns nil if there
// are none. temporary is set if another member meets r but is unavailable.
func (r Requirement) SandboxError(members []Member, temporary bool) *fault.Error {
	var reasons []string
	nodes := make(map[string][]string) // by reason
	for _, m := range members {
		s, ok := r.sandboxOn(&m)
		if !ok || r.MetBy(&m) {
			continue
		}
		reason := s.Detail
		temporary = temporary || reason == Installing
		switch {
		case s.Level == "":
		case s.Level != SandboxOff && s.Enforced != s.Level:
			reason = "level " + s.Level + " is only partly enforced: " + s.Detail
		default:
			reason = strings.TrimSuffix("it runs with level "+s.Level+": "+s.Detail, ": ")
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
	kind, subject, level := fault.Unsupported, "no node", ""
	if temporary {
		kind, subject = fault.Unavailable, "no available node"
	}
	hint := "correct that on a node; to see what each node enforces, run: mcpraft doctor"
	if r.Sandbox != "" {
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
	case u.RequireSandbox != SandboxShield && u.RequireSandbox != SandboxStrict:
		p.add("require_sandbox", "%q is not one of off, shield, strict", u.RequireSandbox)
	case u.Transport != TransportStdio:
		p.add("require_sandbox", "requires transport stdio, not %s", u.Transport)
	}
}
