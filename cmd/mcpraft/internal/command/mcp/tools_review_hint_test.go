package mcp

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/toolschema"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestHintsKeepToolNamesFromBeingFlagsOrCommands(t *testing.T) {
	a, _, stderr := clitest.NewApp()
	a.Flags.Output = cli.FormatTable
	hash := strings.Repeat("a", shortHashLen)
	err := showReview(a, []reviewView{{Server: "crm", Definitions: []adminapi.Definition{
		{Name: "--all", Hash: hash, State: "new"}, {Name: "a;b\n", Hash: hash, State: "new"},
	}}})
	if want := "mcpraft tools approve crm -- --all@" + hash + ` $'a;b\012@` + hash + "'\n"; err != nil || !strings.HasSuffix(stderr.String(), want) {
		t.Errorf("got %q, %v; want %q", stderr, err, want)
	}
	if got := toolschema.ExampleCall("--all", toolschema.Schema{}); got != "mcpraft tools call -- --all" {
		t.Errorf("got %s", got)
	}
}
