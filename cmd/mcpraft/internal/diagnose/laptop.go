package diagnose

import (
	"path/filepath"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/devnode"
)

const (
	earlierSetup       = "an earlier release has moved your servers, so they can behave differently than in their clients"
	earlierSetupAdvice = "to convert them, run: mcpraft setup"
)

// Laptop returns a report about the user's installation of mcpraft setup, if that needs attention.
func Laptop(a *cli.App) Report {
	state, err := a.StateDir()
	if err != nil || !devnode.NeedsSetup(filepath.Join(state, cli.LaptopContext)) {
		return nil
	}
	e := &Section{Name: "setup"}
	e.warn(earlierSetupAdvice, earlierSetup)
	return Report{e}
}
