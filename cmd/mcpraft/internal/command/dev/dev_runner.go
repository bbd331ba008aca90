package dev

import "github.com/mcpraft/mcpraft/cmd/mcpraft/config"

// devRunner names the runner that allows every package. The CLI writes a line to the command file,
// which the console cannot do. The commands in that file are named after upstreams, and no upstream
// has an underscore in its name.
const devRunner = "dev_packages"

// hasOtherRunner reports whether c has a runner besides devRunner.
func hasOtherRunner(c *config.Config) bool {
	for name, command := range c.Upstreams.Commands {
		if name != devRunner && len(command.Packages) > 0 {
			return true
		}
	}
	return false
}
