package diagnose

import (
	"context"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

const (
	serviceName      = "mcpraft.service"
	systemctlTimeout = 10 * time.Second
)

// serviceUnit returns the restrictions of the systemd service, if it starts a node with one of the configuration files.
func serviceUnit(ctx context.Context, files []string) (confine.Unit, bool) {
	if len(files) == 0 {
		return confine.Unit{}, false
	}
	ctx, cancel := context.WithTimeout(ctx, systemctlTimeout)
	defer cancel()
	shown, err := exec.CommandContext(ctx, "systemctl", "show", "--property=ExecStart,RestrictNamespaces,SystemCallFilter", serviceName).Output()
	if err != nil {
		return confine.Unit{}, false // the machine has no systemd
	}
	return parseUnit(string(shown), files)
}

func parseUnit(shown string, files []string) (confine.Unit, bool) {
	properties := make(map[string]string)
	for line := range strings.Lines(shown) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		properties[name] = value
	}
	words := strings.FieldsFunc(properties["ExecStart"], func(r rune) bool { return r == ' ' || r == '=' })
	startsNode := slices.ContainsFunc(files, func(file string) bool {
		path, err := filepath.Abs(file)
		return err == nil && slices.Contains(words, path)
	})
	return confine.Unit{RestrictNamespaces: properties["RestrictNamespaces"], SystemCallFilter: properties["SystemCallFilter"]}, startsNode
}
