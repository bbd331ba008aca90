package diagnose

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/devnode"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/workspace"
)

// Laptop returns a report about the user's installation of mcpraft setup, if that needs attention.
func Laptop(a *cli.App) Report {
	state, err := a.StateDir()
	if err != nil {
		return nil
	}
	dir, e := filepath.Join(state, cli.LaptopContext), &Section{Name: "setup"}
	if devnode.NeedsSetup(dir) {
		e.warn("to convert them, run: mcpraft setup", "an earlier release has moved your servers, so they can behave differently than in their clients")
	}
	if checkEntries(a, e, dir); len(e.Findings) == 0 {
		return nil
	}
	return Report{e}
}

// A movedEntry identifies an entry in the journal of setup.
type movedEntry struct {
	Client, File, Project, Name string
	Adopted                     bool // it has no upstream of its own yet
}

// checkEntries reports the entries in the clients' files that cannot start, or that setup has not checked.
// dir is the directory of the laptop's node.
func checkEntries(a *cli.App, report *Section, dir string) {
	const advice = "to repair it, run: mcpraft setup"
	var journal struct{ Changes []movedEntry }
	text, _ := os.ReadFile(filepath.Join(dir, "journal.json")) // without one, setup knows no entry
	_ = json.Unmarshal(text, &journal)
	known := make(map[string][]string)
	for _, c := range journal.Changes {
		known[c.Client] = append(known[c.Client], c.File)
	}
	for _, f := range workspace.Scan(workspace.System(a), known) {
		if f.Err != nil && slices.Contains(known[f.Client.Name], f.Path) {
			report.addErrors(f.Err)
		}
		for _, e := range f.Entries {
			if cli.IsOwnEntry(e.Entry) && !e.Disabled {
				if err := f.CheckLoads(workspace.System(a), e); err != nil {
					report.warn(err.Hint, "%s", err.Message)
				}
			}
			name := fmt.Sprintf("the entry %s of %s%s", e.Name, f.Client.Title, cli.Prefixed(" in ", e.Project))
			switch w := workspace.WrapperOf(e.Entry); {
			case w == nil && cli.IsOwnEntry(e.Entry) && isMissing(e.Command):
				report.warn("correct its command, or repeat the mcpraft connect command that wrote it", "%s cannot start: %s is missing", name, e.Command)
			case w == nil:
			case isMissing(e.Command):
				report.fail(advice, "%s cannot start: %s is missing", name, e.Command)
			case w.ConfigHome != "" && !hasContext(a.WithConfigHome(w.ConfigHome), w.Context):
				report.fail(advice, "%s cannot start: its context %s is missing", name, w.Context)
			case w.Server != "" && !slices.Contains(journal.Changes, movedEntry{Client: f.Client.Name, File: f.Path, Project: e.Project, Name: e.Name}):
				report.warn("to give it an upstream of its own name, run: mcpraft setup", "setup has not checked %s, whose calls count as %s", name, w.Server)
			}
		}
	}
}

// isMissing reports whether a command is an absolute path that cannot be run. A client has another PATH.
func isMissing(command string) bool {
	_, err := exec.LookPath(command)
	return filepath.IsAbs(command) && err != nil
}

func hasContext(a *cli.App, name string) bool {
	contexts, err := a.LoadContexts()
	if err == nil {
		_, err = contexts.Get(name)
	}
	return err == nil
}
