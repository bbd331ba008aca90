package provision

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// runnerName is the command that --packages writes. The chart uses the same name.
const runnerName = "packages"

func checkPatterns(patterns []string) error {
	const hint = "quote the pattern, as in --packages 'npm:@modelcontextprotocol/*' or --packages pypi:mcp-server-time"
	if len(patterns) == 0 || len(patterns) > record.MaxPackagePatterns {
		return fault.New(fault.Invalid, "invalid --packages: must have 1 to %d patterns", record.MaxPackagePatterns).WithHint(hint)
	}
	for _, pattern := range patterns {
		if err := record.ValidPackagePattern(pattern); err != nil {
			return fault.New(fault.Invalid, "cannot use --packages: %s", fault.As(err).Message).WithHint(hint)
		}
	}
	return nil
}

// withPackages returns c with a runner that lists the patterns, or c itself if its runner lists them.
func (c *cluster) withPackages(patterns []string) (next *cluster, err error) {
	for _, pattern := range patterns {
		switch runner, exists := c.config.Upstreams.Commands[runnerName]; {
		case !exists:
			sandbox := map[string]any{"network": []string{"*"}, "allow_partial": true}
			c, err = c.withEntry(map[string]any{"packages": []string{pattern}, "sandbox": sandbox}, "upstreams", "commands", runnerName)
		case len(runner.Packages) == 0:
			err = fault.New(fault.Conflict, "cannot allow packages: the command %s already runs a program", runnerName).
				WithHint("rename upstreams.commands.%s in %s, and run mcpraft init again", runnerName, sharedFile)
		case !slices.Contains(runner.Packages, pattern):
			c, err = c.withItem("upstreams.commands."+runnerName+".packages", pattern)
		}
		if err != nil {
			return nil, err
		}
	}
	return c, nil
}
