package workspace

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// vscodeAccess is the setting that limits VS Code to the servers of a registry, or to none.
const vscodeAccess = "chat.mcp.access"

// CheckLoads returns an error of kind Precondition if a setting keeps the client from loading an entry
// with this name from f. Any other error means that a file with such settings is unreadable.
func (f File) CheckLoads(s clientfile.System, name string) *fault.Error {
	w := Open(f.Path, f.Text, s.Home, s.Getenv)
	paths := w.switchFiles()
	switch {
	case f.Client.Name == "claude-code":
		paths = append(paths, filepath.Join(s.Home, ".claude", "settings.json"))
	case f.Client.Name == "vscode" && w.Folder != "":
		paths = append(paths, filepath.Join(filepath.Dir(f.Client.Path(s)), "settings.json"))
	case f.Client.Name == "vscode":
		paths = append(paths, filepath.Join(w.dir, "settings.json"))
	}
	files, unreadable := w.readSwitches(paths)
	if unreadable != nil {
		return unreadable.WithHint("fix that file")
	}
	setting, path := w.switchOf(files, name)
	if setting == "" {
		setting, path = policyOf(files, name)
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
	for _, f := range files {
		denied, _ := at(f.settings, "deniedMcpServers").([]any)
		switch access := at(f.settings, vscodeAccess); {
		case access == "none", access == "registry" && !strings.Contains(name, "/"): // a registry's names have a namespace
			return vscodeAccess, f.path
		case slices.ContainsFunc(denied, func(rule any) bool { return at(rule, "serverName") == name }):
			return "deniedMcpServers", f.path
		}
	}
	return "", ""
}
