package devnode

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"
)

// LaptopDiskBasis is the raftnode.Config.DiskBasis of a laptop. Other programs fill such a disk, and its
// user cannot switch to another node.
const LaptopDiskBasis = 1 << 30

// LoginVariables differ between logins, so nothing may store their values.
var LoginVariables = []string{"DISPLAY", "WAYLAND_DISPLAY", "XAUTHORITY", "XDG_RUNTIME_DIR", "SSH_AUTH_SOCK", "DBUS_SESSION_BUS_ADDRESS"}

// managerTimeout limits the query for the environment of the service manager.
const managerTimeout = 2 * time.Second

// LoginEnvironment returns the current values of LoginVariables, as KEY=VALUE. Later values take precedence.
// A systemd user service can start before the desktop, and outlive a login, so it asks its manager. launchd
// starts an agent again at each login.
func LoginEnvironment() []string {
	env := os.Environ()
	if runtime.GOOS == "linux" && os.Getenv("MANAGERPID") != "" && os.Getenv("NOTIFY_SOCKET") != "" {
		ctx, cancel := context.WithTimeout(context.Background(), managerTimeout)
		defer cancel()
		out, _ := exec.CommandContext(ctx, "systemctl", "--user", "show-environment").Output() // on error, the node's own values remain
		env = append(env, strings.Split(string(out), "\n")...)
	}
	return slices.DeleteFunc(env, func(variable string) bool {
		name, value, _ := strings.Cut(variable, "=")
		return !slices.Contains(LoginVariables, name) || strings.HasPrefix(value, "$'") // systemctl quotes unusual values for a shell
	})
}

// NeedsSetup reports whether the journal in dir, the directory of a laptop's node, has entries that mcpraft
// setup has not converted yet.
func NeedsSetup(dir string) bool {
	var journal struct{ Changes []struct{ Runs string } }
	text, _ := os.ReadFile(filepath.Join(dir, "journal.json")) // setup reports a damaged journal
	_ = json.Unmarshal(text, &journal)
	return slices.ContainsFunc(journal.Changes, func(c struct{ Runs string }) bool { return c.Runs == "" })
}
