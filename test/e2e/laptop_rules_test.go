package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// hostedServer serves the tools read and wipe at every path that ends with /mcp. check can reject a request.
func hostedServer(t *testing.T, check func(http.ResponseWriter, *http.Request) bool) string {
	server := mcp.NewServer(&mcp.Implementation{Name: "hosted", Version: "1"}, nil)
	for _, name := range []string{"read", "wipe"} {
		server.AddTool(&mcp.Tool{Name: name, InputSchema: map[string]any{"type": "object"}}, nil)
	}
	handler := mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{Stateless: true})
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case check != nil && !check(w, r):
		case strings.HasSuffix(r.URL.Path, "/mcp") && !strings.Contains(r.URL.Path, ".well-known"):
			handler.ServeHTTP(w, r)
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(func() { s.CloseClientConnections(); s.Close() })
	return s.URL
}

// serverFiles has each client's file with the server NAME. ENTRY and TOP stand for more keys.
var serverFiles = map[string][2]string{
	"claude-code": {".claude.json", `{TOP "mcpServers": {"NAME": {ENTRY "type": "http", "url": "URL"}}, "projects": {"HOME/shop": {PROJECT}}}`},
	"codex":       {".codex/config.toml", "[projects.'HOME/shop']\n[mcp_servers.NAME]\nurl = 'URL'\nENTRY\n"},
	"cursor":      {cursorFile, `{TOP "mcpServers": {"NAME": {ENTRY "url": "URL"}}}`},
	"gemini":      {".gemini/settings.json", `{TOP "mcpServers": {"NAME": {ENTRY "httpUrl": "URL"}}}`},
	"opencode":    {"opencode/opencode.json", `{TOP "mcp": {"NAME": {ENTRY "type": "remote", "url": "URL"}}}`},
	"vscode":      {"Code/User/mcp.json", `{TOP "servers": {"NAME": {ENTRY "type": "http", "url": "URL"}}}`},
}

// restrictions lists the keys with which a client restricts the tool wipe. where is a part of the client's
// file, or another file. named is the text that identifies the key in a message.
var restrictions = []struct{ client, where, text, named string }{
	{"claude-code", ".claude/settings.json", `{"permissions": {"deny": ["mcp__NAME__wipe"]}}`, "permissions.deny"},
	{"claude-code", ".claude/settings.json", `{"permissions": {"deny": ["mcp__NAME"]}}`, "permissions.deny"},
	{"claude-code", ".claude/settings.json", `{"permissions": {"ask": ["mcp__NAME__w*"]}}`, "permissions.ask"},
	{"claude-code", ".claude/settings.json", `{"hooks": {"PreToolUse": [{"matcher": "mcp__NAME__.*"}]}}`, "hooks.PreToolUse"},
	{"claude-code", ".claude/settings.json", `{"deniedMcpServers": [{"serverName": "NAME"}]}`, "deniedMcpServers"},
	{"claude-code", ".claude/settings.json", `{"permissions": {"deny": ["mcp__NAME__wipe"`, "any rule in"},
	{"claude-code", ".claude/settings.local.json", `{"permissions": {"deny": ["mcp__NAME*"]}}`, "permissions.deny"},
	{"claude-code", "shop/.claude/settings.json", `{"permissions": {"deny": ["mcp__NAME__wipe"]}}`, "permissions.deny"},
	{"claude-code", "shop/.claude/settings.local.json", `{"permissions": {"ask": ["mcp__NAME__wipe"]}}`, "permissions.ask"},
	{"claude-code", "PROJECT", `"disabledMcpServers": ["NAME"]`, "disabledMcpServers"},
	{"codex", "ENTRY", `disabled_tools = ["wipe"]`, "excluded tool wipe"},
	{"codex", "ENTRY", `enabled_tools = ["read"]`, "allowed tools"},
	{"codex", "ENTRY", `tools.wipe.approval_mode = "prompt"`, "approval_mode prompt"},
	{"codex", "ENTRY", `default_tools_approval_mode = "prompt"`, "approval_mode prompt"},
	{"codex", "shop/.codex/config.toml", "[mcp_servers.NAME]\ndisabled_tools = ['wipe']", "excluded tool wipe"},
	{"cursor", ".cursor/cli-config.json", `{"permissions": {"deny": ["Mcp(NAME:wipe)"]}}`, "permissions.deny"},
	{"gemini", "ENTRY", `"excludeTools": ["wipe"],`, "excluded tool wipe"},
	{"gemini", "ENTRY", `"includeTools": ["read"],`, "allowed tools"},
	{"gemini", "TOP", `"tools": {"exclude": ["mcp_NAME_wipe"]},`, "tools.exclude"},
	{"gemini", "TOP", `"tools": {"exclude": ["wipe"]},`, "tools.exclude"},
	{"gemini", ".gemini/policies/a.toml", "[[rule]]\nmcpName = 'NAME'\ntoolName = ['wipe']\ndecision = 'deny'", "NAME/wipe"},
	{"gemini", ".gemini/policies/a.toml", "[[rule]]\ntoolName = 'mcp_NAME_*'\ndecision = 'ask_user'", "mcp_NAME_*"},
	{"opencode", "TOP", `"tools": {"NAME_wipe": false},`, "NAME_wipe in tools"},
	{"opencode", "TOP", `"permission": {"NAME_*": "ask"},`, "in permission"},
	{"opencode", "TOP", `"agent": {"plan": {"permission": {"NAME_wipe": "deny"}}},`, "agent.plan.permission"},
	{"opencode", "opencode/opencode.jsonc", `{"permission": {"NAME_wipe": "deny"}}`, "in permission"},
	{"vscode", "Code/User/settings.json", `{"chat.tools.eligibleForAutoApproval": {"NAME/wipe": false}}`, "eligibleForAutoApproval"},
}

// Each command that gives a tool a new name runs once for each key. The tool must then be unavailable under
// the new name, or the command must name the key.
func TestADeniedToolStaysDeniedOrItsRuleIsNamed(t *testing.T) {
	url := hostedServer(t, nil)
	l := procs.Laptop{T: t, Home: t.TempDir()}
	l.SetUp("press Ctrl-C")
	for i, r := range restrictions {
		if testing.Short() && i > 0 && restrictions[i-1].client == r.client {
			continue
		}
		name := fmt.Sprintf("crm%02d", i)
		t.Run(fmt.Sprint(r.client, " ", r.named), func(t *testing.T) {
			l := procs.Laptop{T: t, Home: l.Home}
			fill := strings.NewReplacer("NAME", name, "URL", url+"/"+name+"/mcp", "HOME", l.Home).Replace
			file, text := serverFiles[r.client][0], serverFiles[r.client][1]
			if strings.Contains(r.where, ".") {
				l.Write(r.where, fill(r.text))
				defer os.Remove(filepath.Join(l.Home, r.where))
			} else {
				text = strings.Replace(text, r.where, r.text, 1)
			}
			l.Write(file, fill(strings.NewReplacer("TOP", "", "ENTRY", "", "PROJECT", "").Replace(text)))
			defer os.Remove(filepath.Join(l.Home, file))
			check := func(command string, then ...string) {
				t.Helper()
				said := l.Run(0, command)
				for _, command := range then {
					l.Run(0, command)
				}
				if !strings.Contains(said, fill(r.named)) && strings.Contains(l.Run(0, "tools ls"), name+"__wipe") {
					t.Errorf("after %s, the tool is available, and the rule was not named: %s", command, said)
				}
			}
			check("setup --merge --yes " + r.client)
			check("upstreams import "+r.client, "upstreams refresh "+name)
			l.Run(0, "upstreams rm "+name)
			l.Run(0, "tools unhide --server "+name)
			l.Run(0, "upstreams add "+name+" "+fill("URL"))
			l.Run(0, "tools ls", name+"__wipe")
			check("connect --print " + r.client)
			check("setup --merge --yes --move " + name + " " + r.client)
			l.Run(0, "setup --undo "+r.client)
			l.Run(0, "upstreams rm "+name)
		})
	}
}

func TestNoCommandWritesAnEntryThatTheClientBlocks(t *testing.T) {
	const file = ".gemini/settings.json"
	l := procs.Laptop{T: t, Home: t.TempDir()}
	l.SetUp("press Ctrl-C")
	before := `{"mcp": {"allowed": ["docs"]}, "mcpServers": {"docs": {"httpUrl": "` + hostedServer(t, nil) + `/mcp"}}}`
	l.Write(file, before)
	l.Run(8, "setup --merge --yes gemini", "because of mcp.allowed")
	l.Run(5, "connect gemini", "because of mcp.allowed")
	l.Run(0, "connect gemini --print", "warning: Gemini CLI does not load")
	if after := l.Read(file); after != before {
		t.Fatalf("the file has changed to %s", after)
	}

	l.Write(file, strings.Replace(before, `["docs"]`, `["docs", "mcpraft"]`, 1))
	l.Run(0, "setup --merge --yes gemini", "moved")
	l.Write(file, strings.Replace(l.Read(file), `"docs", "mcpraft"`, `"docs"`, 1))
	l.Run(0, "doctor", "because of mcp.allowed")
}
