package config

import (
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/mcpraft/mcpraft/internal/confine"
	"github.com/mcpraft/mcpraft/server/front"
)

// Warnings describes the settings that are valid but are unlikely to have the intended effect.
func (l *Loaded) Warnings() (warnings []string) {
	for _, origin := range l.Config.MCP.AllowedOrigins {
		if _, err := front.ParseOrigin(origin); err != nil {
			warnings = append(warnings, fmt.Sprintf("mcp.allowed_origins: ignoring %v", err))
		}
	}
	fromFile, _ := ReadCommands(l.Config.Upstreams.CommandFile) // the node also ignores a bad file
	commands, launcher := l.Processes(fromFile, confine.Protected{}), confine.NewLauncher(l.Config.SandboxDir())
	for _, name := range slices.Sorted(maps.Keys(commands)) {
		for _, warning := range new(commands[name]).SandboxWarnings(launcher) {
			warnings = append(warnings, "command "+name+": "+warning)
		}
	}
	return warnings
}

// BrowserOrigins returns the allowed origins that a browser can send.
func (c *Config) BrowserOrigins() []string {
	return slices.DeleteFunc(slices.Clone(c.MCP.AllowedOrigins), func(origin string) bool {
		_, err := front.ParseOrigin(origin)
		return err != nil
	})
}

// hasOriginSyntax reports whether s is scheme://host[:port], which is all that earlier releases required.
func hasOriginSyntax(s string) bool {
	u, err := url.Parse(s)
	return err == nil && u.Host != "" && u.Scheme+"://"+u.Host == s
}
