package workspace

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// open returns the workspace of a file in a new home directory that has the given files.
func open(t *testing.T, file string, files map[string]string) Workspace {
	t.Helper()
	home := t.TempDir()
	for name, text := range files {
		path := filepath.Join(home, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(text, "HOME", home)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	env := map[string]string{"KEY": "k", "NAME": "key", "ODD": "${KEY}$KEY"}
	return Open(filepath.Join(home, file), []byte(files[file]), home, func(name string) string { return env[name] })
}

func TestHeadersExpandAsInTheClient(t *testing.T) {
	const unresolved = ""
	files := map[string]string{
		"p/key": "from file\n", "p/.env": "DOT=project", ".continue/.env": "KEY=secret",
		"goose.yaml": "extensions: {}", "p/copy.json": `{"mcp": {"a": {"type": "remote"}}}`,
	}
	for file, values := range map[string]map[string]string{
		"p/opencode.json":         {"{env:KEY}": "k", "{file:key}": "from file", "{file:~/p/{env:NAME}}": "from file", "{env:NO}": unresolved, "{file:no}": unresolved, "{file:.}": unresolved},
		"p/copy.json":             {"{file:key}": "from file"},
		"mcp_config.json":         {"${file:~/p/key}": "from file", "${env:KEY}": "k"},
		"p/.gemini/settings.json": {"Bearer $KEY": "Bearer k", "$DOT": "project", "$ODD": "${KEY}$KEY", "pa$word": "pa$word", "a-$NO": unresolved, "$no": unresolved},
		"goose.yaml":              {"$OWN ${ OWN }": "own own", "$NO": unresolved},
		"p/.continue/config.yaml": {"${{ secrets.KEY }}": "secret", "${{secrets.DOT}}": "project", "${{ secrets.NO }}": unresolved, "${{ inputs.a }}": unresolved},
		"p/.mcp.json": {
			"${NO:-${KEY}}": "k", "a$KEY": "a$KEY", "%C3%A9A%20": "%C3%A9A%20", `{"a":1}`: `{"a":1}`, "${NO:-${NONE}}": unresolved, "Bearer $KEY": unresolved,
			"%KEY%": unresolved, "{file:key}": unresolved, "${user_config.key}": unresolved, "${input:1}": unresolved, "<YOUR_TOKEN>": unresolved,
			"<API_KEY>": unresolved, "YOUR_API_KEY": unresolved, "{{API_KEY}}": unresolved, "$env:KEY": unresolved, "sid=$KEY; a=b": unresolved,
		},
	} {
		w := open(t, file, files)
		for text, want := range values {
			x := w.Expand(clientfile.Named{Headers: map[string]string{"H": text}, Env: map[string]string{"OWN": "own"}})
			if (len(x.Unresolved) > 0) != (want == unresolved) || want != unresolved && x.Headers["H"] != want {
				t.Errorf("%s: %q is %q with %v, want %q", file, text, x.Headers["H"], x.Unresolved, want)
			}
		}
	}
}

func TestPlaceholdersAreToldFromLiteralText(t *testing.T) {
	w := open(t, ".mcp.json", nil)
	for text, reportedIn := range map[string]string{
		"/etc/<KEYFILE>":          "header env arg",
		"--key=<your api key>":    "header env arg",
		"/Users/<username>":       "header env arg",
		"out/{{id}}.json":         "header",
		"$SYS/#":                  "",
		"$SYS/broker/$TOPIC":      "header env arg",
		"$SYSROOT/lib":            "header env arg",
		"${SYS}/lib":              "header env arg",
		"<YOUR_API_KEY >":         "header env arg",
		"https://a/?q={{query}}":  "",
		"<think>":                 "",
		"{{message}}":             "",
		"<email>":                 "header env",
		"{{.ID}}":                 "",
		"(?P<id>[0-9]+)":          "",
		"P@$SW0RD":                "",
		"<DATABASE_URL>":          "header env arg",
		"{{GITHUB_PAT}}":          "header env arg",
		"<your api key>":          "header env arg",
		"$VAR,x":                  "header env arg",
		"postgres://<user>@db":    "header env arg",
		"{{DATE}}":                "header env",
		"<ANSWER>":                "header env",
		"<b>{{title}}</b>":        "header",
		"Password=$ECRET1;User=a": "",
		"Ops <ops@example.org>":   "",
	} {
		value := map[string]string{"A": text}
		for in, entry := range map[string]clientfile.Entry{"header": {Headers: value}, "env": {Env: value}, "arg": {Args: []string{text}}} {
			if x := w.Expand(clientfile.Named{Entry: entry}); (len(x.Unresolved) > 0) != strings.Contains(reportedIn, in) {
				t.Errorf("%q in %s has the placeholders %v", text, in, x.Unresolved)
			}
		}
	}
}

func TestLiteralExpansionRevealsNoSecret(t *testing.T) {
	w := open(t, "opencode.json", map[string]string{"key": "hidden", ".continue/.env": "A=hidden"})
	w.Purpose = ForOutput
	x := w.Expand(clientfile.Named{Args: []string{"{file:key}", "${{ secrets.A }}", "{env:OWN}"}, Env: map[string]string{"OWN": "hidden"}})
	if args, _ := json.Marshal(x.Args); strings.Contains(string(args), "hidden") || len(x.Unresolved) != 3 {
		t.Errorf("args = %s with %v", args, x.Unresolved)
	}
}

func TestOutputRetainsEveryReference(t *testing.T) {
	w := open(t, "p/.gemini/settings.json", nil)
	w.Purpose = ForOutput
	args := []string{"${KEY}", "$KEY", "https://a.example/?k=${env:KEY}", "${KEY:-none}", "${workspaceFolder}/a", "${userHome}", "~/a"}
	x := w.Expand(clientfile.Named{Command: "~/bin/${NAME}", Args: args, Dir: "${workspaceFolder}"})
	if !slices.Equal(x.Args, args) || x.Command != "~/bin/${NAME}" || x.Dir != "${workspaceFolder}" {
		t.Errorf("got %+v", x.Entry)
	}
}

func TestAPackageGetsNoValueThatDescribesThisMachine(t *testing.T) {
	w := open(t, "p/.mcp.json", nil)
	w.Purpose = ForPackage
	env := map[string]string{"KEY": "k", "HOME": w.home, "PWD": "/nowhere", "CONFIG": w.home + "/config", "ELSEWHERE": t.TempDir()}
	w.getenv = func(name string) string { return env[name] }
	x := w.Expand(clientfile.Named{
		Args: []string{"${userHome}${/}a", "--zone=${env:KEY}", "${FILE}", "${PWD:-/srv}", "postgres://ann:literal@${TOKEN}/db"},
		Env:  map[string]string{"FILE": "${env:HOME}/${KEY}", "TOKEN": "a${KEY}"},
	})
	wantArgs := []string{"${HOME}/a", "--zone=${KEY}", "${HOME}/${KEY}", "/srv", "postgres://ann:literal@ak/db"}
	wantEnv := map[string]string{"FILE": "${HOME}/${KEY}", "TOKEN": "ak", "KEY": "k"}
	if !slices.Equal(x.Args, wantArgs) || !maps.Equal(x.Env, wantEnv) || len(x.Unresolved) > 0 {
		t.Errorf("got %+v with %v", x.Entry, x.Unresolved)
	}
	for _, text := range []string{"${workspaceFolder}", "${workspaceFolderBasename}", "${PWD}", "${env:APPDATA}", "${CONFIG}", "${ELSEWHERE}"} {
		x := w.Expand(clientfile.Named{Args: []string{text}, Env: map[string]string{"A": text}})
		if len(x.Unresolved) != 1 || x.Unresolved[0].Problem != isLocal || x.Args[0] != text || x.Env["A"] != text {
			t.Errorf("%s gives %+v with %v", text, x.Entry, x.Unresolved)
		}
	}
}

func TestSwitchesOutsideAnEntryDisableItsServer(t *testing.T) {
	const settings = "p/.gemini/settings.json"
	for _, c := range []struct{ file, in, text string }{
		{settings, settings, `{"mcp": {"allowed": ["a"]}} // comment` + "\n"},
		{settings, settings, `{"mcp": {"allowed": [], "excluded": ["B"]}}`},
		{settings, settings, `{"allowMCPServers": ["a", "B"], "excludeMCPServers": ["B"]}`},
		{settings, ".gemini/settings.json", `{"mcp": {"excluded": ["B"]}}`},
		{settings, ".gemini/" + geminiEnablement, `{"b": {"enabled": false}}`},
		{"p/.mcp.json", "p/.claude/settings.local.json", `{"disabledMcpjsonServers": ["B"]}`},
		{"p/.mcp.json", ".claude.json", `{"projects": {"HOME/p": {"disabledMcpServers": ["B"]}, "HOME": {"disabledMcpServers": ["a"]}}}`},
	} {
		w, servers := open(t, c.file, map[string]string{c.in: c.text}), []clientfile.Named{{Name: "a"}, {Name: "B"}}
		if _, err := w.Disable(servers); err != nil || servers[0].Disabled || !servers[1].Disabled {
			t.Errorf("%v: %+v, %v", c, servers, err)
		}
	}
	w := open(t, ".mcp.json", map[string]string{".claude/settings.json": "{"})
	if _, err := w.Disable(nil); err == nil {
		t.Error("an invalid settings file was ignored")
	}
}

func TestTheListsOfAProjectAndOfAnOrganizationApply(t *testing.T) {
	const others = `{"mcp": {"allowed": ["docs"]}, "allowedMcpServers": []}`
	for _, c := range []struct {
		client, file, in string
		want             fault.Kind
	}{
		{"claude-code", ".claude.json", "p/.claude/settings.json", fault.Unsupported},
		{"gemini", ".gemini/settings.json", "p/.gemini/settings.json", fault.Unsupported},
		{"gemini", ".gemini/settings.json", "system.json", fault.Precondition},
	} {
		w := open(t, c.file, map[string]string{c.in: others, "p/README": ""})
		t.Chdir(filepath.Join(w.home, "p"))
		env := map[string]string{geminiSystemSettings: filepath.Join(w.home, "system.json")}
		system := clientfile.System{OS: "linux", Home: w.home, Getenv: func(name string) string { return env[name] }}
		client, _ := clientfile.Lookup(c.client)
		err := Read(client, w.path).CheckLoads(system, clientfile.Named{Name: "mcpraft", URL: "https://mcp.example.org/mcp"})
		if err == nil || err.Kind != c.want || !strings.HasSuffix(err.Message, c.in) {
			t.Errorf("%v: got %v", c, err)
		}
	}
}

func TestAnEntryThatTheClientWouldNotLoadNamesTheSetting(t *testing.T) {
	const gemini, code = ".gemini/settings.json", ".config/Code/User/"
	for _, c := range []struct{ client, file, in, text, want string }{
		{"gemini", gemini, gemini, `{"mcp": {"allowed": ["docs"]}}`, "mcp.allowed"},
		{"gemini", gemini, gemini, `{"mcp": {"allowed": ["docs", "MCPraft"]}}`, ""},
		{"gemini", gemini, gemini, `{"allowMCPServers": ["docs"]}`, "allowMCPServers"},
		{"gemini", gemini, ".gemini/" + geminiEnablement, `{"mcpraft": {"enabled": false}}`, "enabled: false"},
		{"gemini", "p/" + gemini, gemini, `{"mcp": {"excluded": ["mcpraft"]}}`, "mcp.excluded"},
		{"claude-code", "p/.mcp.json", "p/.claude/settings.json", `{"disabledMcpjsonServers": ["mcpraft"]}`, "disabledMcpjsonServers"},
		{"claude-code", ".claude.json", ".claude/settings.json", `{"deniedMcpServers": [{"serverName": "mcpraft"}]}`, "deniedMcpServers"},
		{"claude-code", ".claude.json", ".claude/settings.json", `{"disabledMcpjsonServers": ["mcpraft"]}`, ""},
		{"claude-code", ".claude.json", ".claude/settings.json", `{"allowedMcpServers": [{"serverName": "docs"}]}`, "allowedMcpServers"},
		{"claude-code", ".claude.json", ".claude/remote-settings.json", `{"allowedMcpServers": []}`, "allowedMcpServers"},
		{"claude-code", ".claude.json", ".claude/settings.json", `{"allowedMcpServers": [{"serverName": "mcpraft"}]}`, ""},
		{"claude-code", ".claude.json", ".claude/settings.json", `{"allowedMcpServers": [{"serverUrl": "https://*"}]}`, ""},
		{"claude-code", ".claude.json", ".claude/settings.json", `{"allowedMcpServers": [{"serverUrl": "https://*.EXAMPLE.org./m*"}]}`, ""},
		{"claude-code", ".claude.json", ".claude/settings.json", `{"allowedMcpServers": [{"serverUrl": "https://*.example.org/other"}]}`, "allowedMcpServers"},
		{"claude-code", ".claude.json", ".claude/settings.json", `{"allowedMcpServers": [{"serverName": "mcpraft"}, {"serverUrl": "https://a.example/*"}]}`, "allowedMcpServers"},
		{"claude-code", ".claude.json", ".claude/settings.json", `{"allowedMcpServers": [{"serverName": "mcpraft"}, {"serverCommand": ["npx"]}]}`, ""},
		{"claude-code", ".claude.json", ".claude/settings.json", `{"allowedMcpServers": [{"serverUrl": "${GATEWAY}"}]}`, "allowedMcpServers"},
		{"claude-code", ".claude.json", ".claude/settings.json", `{"deniedMcpServers": [{"serverUrl": "*://mcp.example.org"}]}`, "deniedMcpServers"},
		{"vscode", code + "mcp.json", code + "settings.json", `{"chat.mcp.access": "registry",}`, vscodeAccess},
		{"vscode", "p/.vscode/mcp.json", code + "settings.json", `{"chat.mcp.access": "none"}`, vscodeAccess},
		{"vscode", code + "mcp.json", code + "settings.json", `{"chat.mcp.access": "all"}`, ""},
	} {
		w := open(t, c.file, map[string]string{c.in: c.text})
		client, _ := clientfile.Lookup(c.client)
		got, want := "", ""
		if err := Read(client, w.path).CheckLoads(clientfile.System{OS: "linux", Home: w.home, Getenv: w.getenv}, clientfile.Named{Name: "mcpraft", URL: "https://mcp.example.org/mcp"}); err != nil {
			_, got, _ = strings.Cut(err.Message, "because of ")
		}
		if c.want != "" {
			want = c.want + " in " + filepath.Join(w.home, c.in)
		}
		if got != want {
			t.Errorf("%v: got %q, want %q", c, got, want)
		}
	}
}

func TestAnUnreadableEnvFileIsReported(t *testing.T) {
	w := open(t, "p/.gemini/settings.json", map[string]string{"p/.env": "DOT=caf\xe9", ".env": "DOT=another"})
	x := w.Expand(clientfile.Named{Headers: map[string]string{"H": "$DOT"}})
	if len(x.Unresolved) != 1 || !strings.Contains(x.Unresolved[0].Problem, "not valid UTF-8") {
		t.Errorf("got %q with %v, want a problem with the file", x.Headers["H"], x.Unresolved)
	}
}
