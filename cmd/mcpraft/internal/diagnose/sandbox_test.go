package diagnose

import (
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestSandboxState(t *testing.T) {
	enforced := adminapi.Sandbox{Level: "shield", Enforced: "shield"}
	partial := adminapi.Sandbox{Level: "strict", Enforced: "shield", Detail: "network_mode is observe"}
	rejected := adminapi.Sandbox{Detail: "/srv/link is a symbolic link"}
	for want, commands := range map[string][]adminapi.Sandbox{
		"enforced on %s":                                  {enforced},
		"incomplete on %s (see mcpraft doctor)":           {enforced, partial},
		"a command cannot run on %s (see mcpraft doctor)": {partial, rejected},
	} {
		if got := sandboxState(&adminapi.SandboxStatus{LandlockABI: 6, Commands: commands}); got != want {
			t.Errorf("sandboxState(%+v) = %q, want %q", commands, got, want)
		}
	}
}
