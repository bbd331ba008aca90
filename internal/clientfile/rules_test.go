package clientfile

import (
	"fmt"
	"strings"
	"testing"
)

func TestARuleAppliesOnlyIfItDependsOnTheServersName(t *testing.T) {
	deny := func(name string) string {
		return `{"permissions": {"allow": ["mcp__my_crm__a"], "deny": ["` + name + `"]}}`
	}
	hook := func(matcher string) string { return `{"hooks": {"PreToolUse": [{"matcher": "` + matcher + `"}]}}` }
	for text, want := range map[string]string{
		hook("mcp__my.*"):            "false [*]",
		hook("Bash|mcp__(db|my).*"):  "false [*]",
		hook("mcp__(db|my.*)__wipe"): "false [*]",
		hook("mcp__(db|my)__wipe"):   "",
		hook("mcp__my__.*"):          "",
		hook("mcp__.*__wipe"):        "",

		`{"hooks": {"PreToolUse": [{"hooks": [{"if": "mcp__my_crm__wipe"}, {"if": "Bash(rm *)"}]}]}}`: "false [wipe]",

		deny("mcp__my_crm__wipe"):      "true [wipe]",
		deny("mcp__my_crm"):            "true [*]",
		deny("mcp__my*"):               "true [*]",
		deny("mcp__my_crm__wipe(a:b)"): "false [wipe]",
		deny("Mcp(my.crm:drop_*)"):     "true [drop_*]",
		deny("mcp__my_crm2__wipe"):     "",
		deny("mcp__*__wipe"):           "",
		deny("mcp__*"):                 "",
		deny("Bash(rm *)"):             "",

		`{"permission": {"*": "ask", "bash": {"rm *": "deny"}, "my_crm_a": "allow"}}`:             "",
		`{"tools": {"exclude": ["run_shell_command", "ShellTool(rm)"], "sandbox": false}}`:        "",
		`{"user": {"never_allow": ["my_crm__wipe"]}}`:                                             "true [wipe]",
		`{"agent": {"tool_permissions": {"tools": {"mcp:my.crm:wipe": {"default": "confirm"}}}}}`: "false [wipe]",
		"[[rule]]\nmcpName = 'my.crm'\ndecision = 'deny'\nargsPattern = 'x'":                      "false [*]",
		"[profiles.safe.mcp_servers.'my.crm']\ndisabled_tools = ['wipe']\n[mcp_servers.b]\nx = 1": "false [wipe]",
	} {
		rules, err := Rules([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		var got strings.Builder
		for _, r := range rules {
			if tools := r.Tools("my.crm"); tools != nil {
				fmt.Fprint(&got, r.Denies, " ", tools)
			}
		}
		if got.String() != want {
			t.Errorf("%s: got %q, want %q", text, got.String(), want)
		}
	}
}

func TestARuleSelectsAServerByItsAddress(t *testing.T) {
	rules, _ := Rules([]byte(`{"deniedMcpServers": [{"serverUrl": "https://*.a.example/*"}, {"serverCommand": ["npx", "bad"]}]}`))
	for i, e := range []Entry{{URL: "https://x.a.example/mcp"}, {Command: "npx", Args: []string{"bad"}}, {Command: "npx"}, {URL: "https://b.example/mcp"}} {
		if got := rules[0].Selects(e) || rules[1].Selects(e); got != (i < 2) {
			t.Errorf("%+v: got %v", e, got)
		}
	}
}

func TestATOMLErrorNamesItsLine(t *testing.T) {
	for text, want := range map[string]string{
		"command\u00a0= 'x'": "line 3: unexpected no-break space (U+00A0)",
		"command =\u00a0'x'": "line 3: unexpected no-break space (U+00A0)",
		"command = “x”":      "line 3: unexpected character U+201C",
		"a = 1\na = 2":       "line 4: ",
		"command = 'x":       "line 3: ",
	} {
		codex, _ := Lookup("codex")
		doc := []byte("# é\n[mcp_servers.a]\n" + text + "\n")
		_, read := Servers(doc)
		_, edited := codex.Remove(doc, "a")
		for _, err := range []error{read, edited} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: got %v, want %q", text, err, want)
			}
		}
	}
}
