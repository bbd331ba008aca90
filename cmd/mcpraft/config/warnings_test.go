package config

import (
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/confine"
)

func TestOriginsThatNoBrowserSendsAreIgnored(t *testing.T) {
	l := &Loaded{Config: Default()}
	l.Config.MCP.AllowedOrigins = []string{"https://app.example", "wss://app.example", "https://app-*.example"}
	if got := l.Config.BrowserOrigins(); !slices.Equal(got, l.Config.MCP.AllowedOrigins[:1]) || len(l.Warnings()) != 2 {
		t.Errorf("origins %q, warnings %q", got, l.Warnings())
	}
}

func TestCommandsThatTheSandboxChangesAreNamed(t *testing.T) {
	if support := confine.Detect(); support.ABI == 0 {
		t.Skip(support.Problem)
	}
	l := &Loaded{Config: Default()}
	l.Config.Node.DataDir = t.TempDir()
	home := []string{"HOME=" + l.Config.Node.DataDir}
	l.Config.Upstreams.Commands = map[string]Command{
		"hidden": {Command: "cat", Env: home},
		"off":    {Command: "sudo", Env: home, Sandbox: Sandbox{Level: "off"}},
		"plain":  {Command: "cat"},
		"root":   {Command: "sudo"},
	}
	if got := l.Warnings(); len(got) != 2 || !strings.Contains(got[0], "sandbox/home/hidden") || !strings.HasPrefix(got[1], "command root: sudo") {
		t.Errorf("warnings %q", got)
	}
}
