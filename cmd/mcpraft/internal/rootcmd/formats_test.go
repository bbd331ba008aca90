package rootcmd

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

func TestTheCommandsWithoutTablesExist(t *testing.T) {
	root := New(new(cli.App))
	for _, name := range withoutTables {
		if cmd, _, err := root.Find(strings.Fields(name)); err != nil || cmd.CommandPath() != "mcpraft "+name {
			t.Errorf("there is no command %s", name)
		}
	}
}
