package cli

import (
	"fmt"
	"strings"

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
	p, err := record.ParsePackage(e.Details[adminapi.DetailPackage])
	if dir, ok := a.InitDirectory(); ok && err == nil && strings.HasPrefix(e.Message, "no runner allows") {
		return fmt.Sprintf("run mcpraft init %s --packages %s, %s, and try again", dir, shell.Quote(p.Unversioned()), InstallBundles)
	}
	return e.Hint
}
