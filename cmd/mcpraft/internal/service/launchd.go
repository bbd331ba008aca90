package service

import (
	"context"
	"fmt"
	"html"
	"path/filepath"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// launchd manages a launch agent in the user's login session.
type launchd struct {
	label, home, dir string
	uid              int
}

func (l launchd) domain() string { return fmt.Sprint("gui/", l.uid) }

func (l launchd) target() string { return l.domain() + "/" + l.label }

func (l launchd) log() string { return filepath.Join(l.dir, "node.log") }

func (l launchd) loaded(ctx context.Context) bool {
	return run(ctx, "launchctl", "print", l.target()) == nil
}

func (l launchd) Check(ctx context.Context) error { return run(ctx, "launchctl", "print", l.domain()) }

func (l launchd) File() string {
	return filepath.Join(l.home, "Library", "LaunchAgents", l.label+".plist")
}

func (l launchd) LogCommand() string { return "tail " + shell.Quote(l.log()) }

// agentFormat is the agent's property list. Without ExitTimeOut, launchd can kill a node that is
// still draining its calls. Without ProcessType, launchd throttles the node and its stdio servers.
const agentFormat = `<?xml version="1.0" encoding="UTF-8"?>
<plist version="1.0">
<dict>
  <key>Label</key><string>%s</string>
  <key>ProgramArguments</key>
  <array>
%s  </array>
  <key>EnvironmentVariables</key>
  <dict>
%s  </dict>
  <key>RunAtLoad</key><true/>
  <key>KeepAlive</key><dict><key>SuccessfulExit</key><false/></dict>
  <key>ExitTimeOut</key><integer>30</integer>
  <key>ProcessType</key><string>Interactive</string>
  <key>StandardErrorPath</key><string>%s</string>
</dict>
</plist>
`

func (l launchd) Definition(command, env []string) []byte {
	var args, variables strings.Builder
	for _, arg := range command {
		fmt.Fprintf(&args, "    <string>%s</string>\n", html.EscapeString(arg))
	}
	for _, variable := range env {
		name, value, _ := strings.Cut(html.EscapeString(variable), "=")
		fmt.Fprintf(&variables, "    <key>%s</key><string>%s</string>\n", name, value)
	}
	return fmt.Appendf(nil, agentFormat, l.label, &args, &variables, html.EscapeString(l.log()))
}

func (l launchd) Start(ctx context.Context, restart bool) error {
	if !restart && l.loaded(ctx) {
		return run(ctx, "launchctl", "kickstart", l.target())
	}
	if err := l.Stop(ctx); err != nil { // launchd reads the file only when it loads the agent
		return err
	}
	// bootstrap rejects a disabled label with "5: Input/output error". An error of enable matters
	// only if bootstrap fails too.
	_ = run(ctx, "launchctl", "enable", l.target())
	err := run(ctx, "launchctl", "bootstrap", l.domain(), l.File())
	if err == nil || ctx.Err() != nil {
		return err
	}
	return fault.As(err).WithHint("allow mcpraft to run in the background in System Settings > General > Login Items, and try again")
}

func (l launchd) Wake(ctx context.Context) error {
	if l.loaded(ctx) {
		return run(ctx, "launchctl", "kickstart", l.target())
	}
	return run(ctx, "launchctl", "bootstrap", l.domain(), l.File())
}

func (l launchd) Stop(ctx context.Context) error {
	// bootout fails for an agent that is not loaded, and can return before the agent has exited.
	_ = run(ctx, "launchctl", "bootout", l.target())
	for begun := time.Now(); l.loaded(ctx); {
		if time.Since(begun) > commandTimeout {
			return fault.New(fault.Timeout, "launchctl bootout %s: still loaded after %v", l.target(), commandTimeout)
		}
		_ = wait.Sleep(ctx, 200*time.Millisecond)
	}
	return ctx.Err()
}
