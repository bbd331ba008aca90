package scripttest

import (
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
)

func TestDoctorStopsAtABrokenConfiguration(t *testing.T) {
	a, stdout, _ := clitest.NewApp()
	code := rootcmd.Execute(t.Context(), a, []string{"doctor", "--set", "log.level=loud", "--set", "node.name=node-1"})
	want := "configuration\n  fail --set log.level: log.level: \"loud\" is not one of debug, info, warn, error\n"
	if code != int(cli.ExitDegraded) || stdout.String() != want {
		t.Errorf("exit %d, got\n%s\nwant\n%s", code, stdout, want)
	}
}
