package record

import (
	"strings"
	"testing"
)

func TestSandboxErrorExplainsEachNode(t *testing.T) {
	member := func(node string, s Sandbox) Member {
		s.Command = "files"
		return Member{Node: node, Commands: []string{"files"}, Sandboxes: []Sandbox{s}}
	}
	err := Requirement{Command: "files", Sandbox: SandboxStrict}.SandboxError([]Member{
		member("n1", Sandbox{Level: SandboxShield, Enforced: SandboxShield}),
		member("n2", Sandbox{Level: SandboxStrict, Enforced: SandboxShield, Detail: "network_mode is observe"}),
		member("n3", Sandbox{Detail: "/srv does not exist"}),
	}, false)
	const want = "on n1, it runs with level shield; on n2, level strict is only partly enforced: network_mode is observe; on n3, /srv does not exist"
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}
