package workspace

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// vscodeAccess is the setting that limits VS Code to the servers of a registry, or to none.
const vscodeAccess = "chat.mcp.access"

// CheckLoads returns an error of kind Precondition if a setting keeps the client from loading an entry
// with this name from f. Any other error means that a file with such settings is unreadable.
func (f File) CheckLoads(s clientfile.System, name string) *fault.Error {
	w := Open(f.Path, f.Text, s.Home, s.Getenv)
	var policyPaths []string
	switch {
	case f.Client.Name == "claude-code":
		own, _ := settingsFiles(f.Client.Name, s)
		for _, path := range own {
			policyPaths = append(policyPaths, expand(path)...)
		}
	case f.Client.Name == "vscode" && w.Folder != "":
		policyPaths = []string{filepath.Join(filepath.Dir(f.Client.Path(s)), "settings.json")}
	case f.Client.Name == "vscode":
		policyPaths = []string{filepath.Join(w.dir, "settings.json")}
	}
	switches, unreadable := w.readSwitches(w.switchFiles())
	policies, unreadablePolicy := w.readSwitches(policyPaths)
	if err := cmp.Or(unreadable, unreadablePolicy); err != nil {
		return err.WithHint("fix that file")
	}
	setting, path := w.switchOf(switches, name)
	if setting == "" {
		setting, path = policyOf(slices.Concat(switches, policies), name)
	}
	hint := fmt.Sprintf("change that setting to allow %q", name)
	switch setting {
	case "":
		return nil
	case vscodeAccess:
		hint = `set it to "all"; with "registry", install a public listing from the portal instead`
	}
	return fault.New(fault.Precondition, "%s does not load an entry named %q, because of %s in %s", f.Client.Title, name, setting, path).WithHint("%s", hint)
}

// policyOf is like switchOf, for the policies of VS Code and Claude Code. Imports do not skip the servers
// that these policies exclude.
func policyOf(files []switchFile, name string) (setting, path string) {
	named := func(rule any) bool { return at(rule, "serverName") == name }
	mayAllow := false // the allow lists of all files add up, and a rule for a URL or a command can match any name
	for _, f := range files {
		if allowed, ok := at(f.settings, "allowedMcpServers").([]any); ok {
			setting, path = "allowedMcpServers", f.path
			mayAllow = mayAllow || slices.ContainsFunc(allowed, func(rule any) bool { return named(rule) || at(rule, "serverName") == nil })
		}
		denied, _ := at(f.settings, "deniedMcpServers").([]any)
		switch access := at(f.settings, vscodeAccess); {
		case access == "none", access == "registry" && !strings.Contains(name, "/"): // a registry's names have a namespace
			return vscodeAccess, f.path
		case slices.ContainsFunc(denied, named):
			return "deniedMcpServers", f.path
		}
	}
	if mayAllow {
		return "", ""
	}
	return setting, path
}
