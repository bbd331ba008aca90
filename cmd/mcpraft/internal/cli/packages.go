package cli

import (
	"fmt"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// trialNotes returns a function that prints the progress of trials whenever it changes.
func (a *App) trialNotes() func(alias, progress string) {
	var last string
	return func(alias, progress string) {
		if note := alias + ": " + progress; note != last {
			last = note
			a.Note("%s", note)
		}
	}
}

// PackageHint returns the hint of e. If no runner allows a package, and the cluster is from mcpraft init, it
// returns the command that allows the package.
func (a *App) PackageHint(e *fault.Error) string {
	if hint, ok := a.runnerHint(e); ok {
		return hint
	}
	return e.Hint
}

// runnerHint returns the command of init that allows the package that e rejects, if there is one.
func (a *App) runnerHint(e *fault.Error) (hint string, ok bool) {
	dir, fromInit := a.InitDirectory()
	if !fromInit || fault.ReasonOf(e) != fault.ReasonNoRunner {
		return "", false
	}
	name, err := record.ParsePackage(e.Details[adminapi.DetailPackage])
	if err != nil {
		return "", false
	}
	return fmt.Sprintf("run mcpraft init %s --packages %s, %s, and try again", dir, shell.Quote(name.Unversioned()), InstallBundles), true
}
