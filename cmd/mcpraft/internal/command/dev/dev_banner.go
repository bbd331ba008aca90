package dev

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// banner prints the result of dev: the addresses and suggested next steps. Machine-readable output
// matches the ready file, without the token.
func (r *devRun) banner(status adminapi.Status) error {
	ready := r.readyNow()
	secret := ready.Token
	ready.Token = ""
	took := time.Since(r.startedAt).Round(time.Millisecond)
	if moved := r.dataDir.portNotice(); moved != "" {
		r.app.Note("%s", moved)
	}
	return r.app.Show(ready, func(p *cli.Page) {
		b := cli.CurrentBuild()
		p.Line("mcpraft %s (%s, %s), development cluster, loopback only", b.Version, b.Platform, b.Go)
		p.Line("")
		p.Fields(r.bannerFields(status, ready, secret, took)...)
		p.Line("")
		p.Line("Next:")
		for _, line := range r.next(status) {
			p.Line("  %s", line)
		}
		p.Line("")
		if r.noDemo {
			return
		}
		p.Line("Over TCP, using only bash:")
		for _, line := range overTCP(r.dataDir.plan.Nodes[0].TCP, r.command("token show")) {
			p.Line("  %s", line)
		}
		p.Line("")
	})
}

func (r *devRun) bannerFields(status adminapi.Status, ready devReady, secret string, took time.Duration) [][2]string {
	var tcp, admin, metrics, nodes []string
	for _, n := range ready.Nodes {
		tcp = append(tcp, n.TCP)
		admin = append(admin, n.Admin)
		metrics = append(metrics, n.Admin+"/metrics")
		nodes = append(nodes, fmt.Sprintf("%s pid %d", n.ID, n.PID))
	}
	data := r.dataDir.dir
	if r.dataDir.ephemeral {
		data += " (deleted on exit)"
	}
	token := `saved in context "dev" (` + r.command("token show") + `)`
	if cli.IsTerminal(r.app.Stdout) {
		token = secret + ", " + token
	}
	fields := [][2]string{
		{"mcp", ready.Front + "/mcp (all servers combined; individual servers at /servers/NAME/mcp)"},
		{"tcp", strings.Join(tcp, "  ") + " (one message per line; WebSocket uses the mcp address)"},
		{"admin", strings.Join(admin, "  ")},
		{"metrics", strings.Join(metrics, "  ")},
		{"console", ready.Nodes[0].Admin + "/console/ (" + r.command("console") + " opens it and signs you in)"},
		{"portal", ready.Front + "/portal (users sign in with their API tokens)"},
		{"nodes", strings.Join(nodes, "  ")},
		{"data", data},
	}
	if r.stateDir != "" {
		fields = append(fields, [2]string{"state", r.stateDir + " (edits are applied automatically)"})
	}
	return append(fields, [][2]string{
		{"status", fmt.Sprintf("%s, leader %s, term %d, index %d", r.history(), status.Leader, status.Term, status.Applied)},
		{"token", token},
		{"started in", took.String()},
	}...)
}

func (r *devRun) history() string {
	if r.dataDir.reopened {
		return "existing cluster"
	}
	return "new cluster"
}

// next returns at most four suggested commands, each ready to paste.
func (r *devRun) next(status adminapi.Status) []string {
	lines := []string{r.command("tools call demo__add a=2 b=3"), r.command("tools ls")}
	if r.noDemo {
		lines[0] = r.command("upstreams add demo "+r.demoURL()) + "   # add the demo server again"
	}
	if pid := r.pidOf(status.Leader); pid != 0 && len(r.nodes) > 1 {
		lines = append(lines, fmt.Sprintf("kill -9 %d   # kill the leader, %s: another node takes over, and it restarts after %v", pid, status.Leader, r.restart))
	} else {
		lines = append(lines, invocation()+" dev --nodes 3 --ephemeral   # a cluster that survives kill -9")
	}
	return append(lines, r.command("connect claude-code --print")+"   # omit --print to write the configuration; also works for cursor, vscode, codex")
}

// overTCP returns bash commands that call a tool over TCP. token is a command that prints a token.
func overTCP(port int, token string) []string {
	return []string{
		fmt.Sprintf("exec 3<>/dev/tcp/127.0.0.1/%d", port),
		`echo '{"jsonrpc":"2.0","id":0,"method":"` + pipe.MethodOpen + `","params":{"token":"'"$(` + token + `)"'"}}' >&3`,
		`echo '{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25"}}' >&3`,
		`echo '{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"demo__add","arguments":{"a":2,"b":3}}}' >&3`,
		`head -n 3 <&3; exec 3>&-`,
	}
}

func (r *devRun) pidOf(id string) int {
	for _, n := range r.nodes {
		if n.id == id {
			return n.PID()
		}
	}
	return 0
}

// command returns a command line that runs line against this cluster.
func (r *devRun) command(line string) string {
	if r.current {
		return invocation() + " " + line
	}
	return invocation() + " --context " + cli.DevContext + " " + line
}

// invocation returns how the user can invoke this binary: by name if PATH resolves to it, otherwise
// by the path that was typed.
func invocation() string {
	name := filepath.Base(os.Args[0])
	self, err := os.Executable()
	if err != nil {
		return name
	}
	if found, err := exec.LookPath(name); err == nil && sameFile(found, self) {
		return name
	}
	return shell.Quote(os.Args[0])
}

func sameFile(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}
