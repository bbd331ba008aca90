package workspace

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// vscodeAccess is the setting that limits VS Code to the servers of a registry, or to none.
const vscodeAccess = "chat.mcp.access"

// CheckLoads returns an error of kind Precondition if a setting keeps the client from loading e from f. Any other
// error means that this is unknown.
func (f File) CheckLoads(s clientfile.System, e clientfile.Named) *fault.Error {
	w := Open(f.Path, f.Text, s.Home, s.Getenv)
	switchPaths := w.switchFiles()
	own, inProject := settingsFiles(f.Client.Name, s)
	var policyPaths []string
	switch {
	case f.Client.Name == "claude-code":
		for _, path := range own {
			policyPaths = append(policyPaths, expand(path)...)
		}
	case f.Client.Name == "gemini":
		switchPaths = append(switchPaths, cmp.Or(s.Getenv(geminiSystemSettings), filepath.Join(systemDir(s, "gemini-cli", "GeminiCli"), "settings.json")))
	case f.Client.Name == "vscode" && w.Folder != "":
		policyPaths = []string{filepath.Join(filepath.Dir(f.Client.Path(s)), "settings.json")}
	case f.Client.Name == "vscode":
		policyPaths = []string{filepath.Join(w.dir, "settings.json")}
	}
	switches, unreadable := w.readSwitches(switchPaths)
	policies, unreadablePolicy := w.readSwitches(policyPaths)
	if err := cmp.Or(unreadable, unreadablePolicy); err != nil {
		return err.WithHint("fix that file")
	}
	setting, path := w.switchOf(switches, e.Name)
	hint, files := fmt.Sprintf("change that setting to allow %q", e.Name), slices.Concat(switches, policies)
	if setting == "" {
		setting, path = accessOf(files, e.Name)
	}
	lists := checkLists(files, e)
	if setting == "" && !lists.unsure {
		setting, path = lists.setting, lists.path
	}
	var rule string
	switch setting {
	case "":
		if lists.setting == "" && (f.Client.Name == "claude-code" || f.Client.Name == "gemini") {
			lists = w.checkProject(inProject, files, e)
		}
		return f.doubt(s, e.Name, lists)
	case vscodeAccess:
		hint = `set it to "all"; with "registry", install a public listing from the portal instead`
	case allowedServers:
		rule = ruleText(e.Entry)
		hint = "add this rule to that list: " + rule
	}
	err := fault.New(fault.Precondition, "%s does not load an entry named %q, because of %s in %s", f.Client.Title, e.Name, setting, path)
	if rule != "" {
		err.WithDetail(DetailRule, rule)
	}
	return err.WithHint("%s", hint)
}

// DetailRule is the detail of an error from CheckLoads that holds the rule that would allow the entry.
const DetailRule = "rule"

// checkProject applies the settings of the current directory to e, in addition to files. The client can also
// run elsewhere.
func (w *Workspace) checkProject(names []string, files []switchFile, e clientfile.Named) listVerdict {
	here, _ := os.Getwd()                                                                                       // without one, the names are relative
	project, _ := w.readSwitches(cli.Map(names, func(name string) string { return filepath.Join(here, name) })) // the client reports a broken file
	if setting, path := w.switchOf(project, e.Name); setting != "" && w.client == gemini {
		return listVerdict{setting: setting, path: path}
	}
	return checkLists(slices.Concat(files, project), e)
}

// accessOf is like switchOf, for the policy of VS Code. Imports do not skip the servers that it excludes.
func accessOf(files []switchFile, name string) (setting, path string) {
	for _, f := range files {
		if access := at(f.settings, vscodeAccess); access == "none" || access == "registry" && !strings.Contains(name, "/") { // a registry's names have a namespace
			return vscodeAccess, f.path
		}
	}
	return "", ""
}

// doubt returns an error if a setting that only the client can evaluate may exclude the named entry.
func (f File) doubt(s clientfile.System, name string, lists listVerdict) *fault.Error {
	setting, path := lists.setting, lists.path
	managed := map[string]string{"claude-code": filepath.Join(systemDir(s, "claude-code", "ClaudeCode"), "managed-mcp.json"), "codex": "/etc/codex/requirements.toml"}[f.Client.Name]
	if text, err := readFile(managed, clientfile.MaxBytes); err == nil && (f.Client.Name != "codex" || bytes.Contains(text, []byte("mcp_servers"))) {
		setting, path = "your organization's list of servers", managed
	}
	if setting == "" {
		return nil
	}
	return fault.New(fault.Unsupported, "%s may not load an entry named %q, because of %s in %s", f.Client.Title, name, setting, path).
		WithHint("check the client's list of servers, and ask the owner of that file to allow the entry")
}
