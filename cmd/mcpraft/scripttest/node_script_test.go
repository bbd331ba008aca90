package scripttest

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
)

// TestNodeScripts runs the scripts in testdata/node, which are like those of TestFileScripts. Each
// script has a real node with the demo server as the upstream "demo". The directive "token NAME ROLE"
// switches to a new API token, and "token" alone to the administrator's token. "task TOOL"
// starts a task with the input as its arguments, and sets $TASK to its ID.
func TestNodeScripts(t *testing.T) {
	root, err := filepath.Abs(filepath.Join("testdata", "node"))
	must(t, err)
	datadriven.Walk(t, root, func(t *testing.T, path string) {
		addrs := clitest.FreeAddrs(t, 3)
		file, addr := clitest.WriteNodeAt(t, false, addrs)
		stop := startServer(t, file, sets("upstreams.allow_private=true", "mcp.approval_hold=100ms", "mcp.tasks.promote_after=100ms")...)
		t.Cleanup(func() { stop() })
		admin := func(result any, args ...string) {
			runJSON(t, result, append([]string{"--addr", addr, "--token", clitest.Token}, args...)...)
		}
		admin(new(any), "upstreams", "add", "demo", "http://"+startDemoServer(t)+"/mcp", "--wait", "1m")
		s := newScript(t)
		t.Chdir(s.env["HOME"])
		s.env["MCPRAFT_ADDR"], s.env["MCPRAFT_MCP_ADDR"], s.env["MCPRAFT_TOKEN"] = addr, "http://"+addrs[0], clitest.Token
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "file":
				return s.file(t, d)
			case "token":
				created := struct{ Token string }{clitest.Token}
				if len(d.CmdArgs) > 0 {
					admin(&created, "token", "create", d.CmdArgs[0].Key, "--role", d.CmdArgs[1].Key)
				}
				s.env["MCPRAFT_TOKEN"] = created.Token
				return ""
			case "task":
				var list struct{ Items []struct{ ID string } }
				must(t, startTask(t.Context(), addrs[0], d.CmdArgs[0].Key, d.Input))
				admin(&list, "tasks", "ls")
				s.env["TASK"] = list.Items[len(list.Items)-1].ID
				return ""
			default:
				d.Input = strings.ReplaceAll(d.Input, "$TASK", s.env["TASK"])
				out := taskID.ReplaceAllString(waiting.ReplaceAllString(strings.ReplaceAll(s.step(t, d), "\r\n", "\n"), ""), "t-N")
				return usageTimes.ReplaceAllString(varying.ReplaceAllString(out, "${1}${2}N"), "DATE")
			}
		})
	})
}

var (
	waiting = regexp.MustCompile(`! Waiting for approval .*\n`) // a slow node can exceed the hold first
	taskID  = regexp.MustCompile(`t-[\da-f]{32}`)
	varying = regexp.MustCompile(`(revision |index |plan |(?:pending|denied|blocked)  )[\da-f][\w.]*|((?:until|created|updated|deadline) +)[\d :-]+ UTC`)

	usageTimes = regexp.MustCompile(`(?:[\d.]+,)?\d{4}-\d\d-\d\d(?: \d\d:\d\d)?`) // in CSV, with the mean before it
)
