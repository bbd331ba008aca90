package adminapi

import (
	"cmp"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Sandbox describes how one node runs a command.
type Sandbox struct {
	Node     string `cbor:"10,keyasint" json:"node"`
	Command  string `cbor:"11,keyasint" json:"command"`
	Level    string `cbor:"12,keyasint,omitempty" json:"level,omitempty" enum:"off,shield,strict"`    // off, shield or strict; "" if the node cannot run the command
	Enforced string `cbor:"13,keyasint,omitempty" json:"enforced,omitempty" enum:"off,shield,strict"` // the highest level whose file and network restrictions all hold
	Detail   string `cbor:"14,keyasint,omitempty" json:"detail,omitempty"`                            // what is missing or restricted, or why the node cannot run the command
}

// SandboxOf converts an entry of a node's member record.
func SandboxOf(node string, s record.Sandbox) Sandbox {
	return Sandbox{Node: node, Command: s.Command, Level: s.Level, Enforced: cmp.Or(s.Enforced, s.Level), Detail: s.Detail}
}

// Complete reports whether the node enforces everything that the command's policy asks for.
func (s Sandbox) Complete() bool {
	fellBack := s.Level == record.SandboxOff && s.Detail != ""
	return s.Level != "" && s.Enforced == s.Level && !fellBack
}

// A SandboxStatus describes the sandbox support of a node.
type SandboxStatus struct {
	LandlockABI      int    `cbor:"10,keyasint,omitempty" json:"landlock_abi"`                // 0 if the node cannot enforce any sandbox
	Problem          string `cbor:"11,keyasint,omitempty" json:"problem,omitempty"`           // why LandlockABI is 0
	NamespaceProblem string `cbor:"12,keyasint,omitempty" json:"namespace_problem,omitempty"` // why network namespaces are unavailable

	// Commands omits the commands that are configured to run without a sandbox.
	Commands []Sandbox `cbor:"13,keyasint,omitempty" json:"commands,omitempty"`

	Runners    []string `cbor:"14,keyasint,omitempty" json:"runners,omitempty"`     // the commands that run packages
	PackageGap string   `cbor:"15,keyasint,omitempty" json:"package_gap,omitempty"` // what packages cannot do on the node, and why
	Remedy     string   `cbor:"16,keyasint,omitempty" json:"remedy,omitempty"`      // the settings that would allow the namespaces that the node lacks
}

// A ProcessNetwork describes the use of a sandbox's proxy by one process.
type ProcessNetwork struct {
	// The hosts that the process's sandbox has denied or observed, in order of first use.
	Hosts []HostUse `cbor:"10,keyasint" json:"hosts"`
}

// A HostUse counts the connections to one host that a sandbox denied or observed.
type HostUse struct {
	Host        string `cbor:"10,keyasint" json:"host"`                       // HOST:PORT, or a placeholder in parentheses
	Connections uint64 `cbor:"11,keyasint" json:"connections"`                // since the process started
	Denied      string `cbor:"12,keyasint,omitempty" json:"denied,omitempty"` // Why the connections were denied. Absent if they were allowed.
}
