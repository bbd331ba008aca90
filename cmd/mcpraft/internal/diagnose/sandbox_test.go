package diagnose

import (
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/commands"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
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

func TestDoctorNamesWhatARunnerLacks(t *testing.T) {
	for _, c := range []struct {
		support confine.Support
		want    string
	}{
		{confine.Support{ABI: 6}, ""},
		{confine.Support{ABI: 6, NamespaceProblem: "no namespaces", Remedy: "allow them"}, "runner npm, but they cannot listen"},
		{confine.Support{ABI: 6, RootProblem: "no mounts", Remedy: "allow them"}, "runner npm, but they cannot use Unix sockets"},
	} {
		status := commands.StatusOf(c.support)
		status.Runners = []string{"npm"}
		for _, name := range []string{"files", "npm"} {
			status.Commands = append(status.Commands, adminapi.Sandbox{Command: name, Level: "strict", Enforced: "strict"})
		}
		var section Section
		section.sandbox("n1", status)
		warnings := slices.DeleteFunc(section.Findings, func(f Finding) bool { return f.Level == LevelOK })
		if c.want == "" && len(warnings) == 0 {
			continue
		}
		if c.want == "" || len(warnings) != 1 || !strings.Contains(warnings[0].Text, c.want) || warnings[0].Advice != c.support.Remedy {
			t.Errorf("with %+v, the warnings are %+v", c.support, warnings)
		}
	}
}

func TestOnlyTheServiceOfThisConfigurationCounts(t *testing.T) {
	const shown = `ExecStart={ path=/usr/bin/mcpraft ; argv[]=/usr/bin/mcpraft server --config /etc/mcpraft/mcpraft.yaml ; ignore_errors=no }
SystemCallFilter=accept bind
RestrictNamespaces=yes
`
	unit, ok := parseUnit(shown, []string{"/etc/mcpraft/../mcpraft/mcpraft.yaml"})
	if !ok || unit != (confine.Unit{RestrictNamespaces: "yes", SystemCallFilter: "accept bind"}) {
		t.Errorf("got %+v, %t", unit, ok)
	}
	if _, ok := parseUnit(shown, []string{"/home/ann/mcpraft.yaml"}); ok {
		t.Error("the service counts for another configuration")
	}
}
