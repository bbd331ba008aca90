package cli

import (
	"errors"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// ExitDifferent is the exit code of a comparison that has found differences, as in diff(1).
const ExitDifferent ExitCode = 1

// ComparisonError returns the outcome err of a command that can exit with ExitDifferent. It reports a failure
// that has the same code, and gives it the code 2.
func (a *App) ComparisonError(err error) error {
	if _, reported := errors.AsType[ExitCode](err); err == nil || reported || fault.Of(err).Exit() != int(ExitDifferent) {
		return err
	}
	a.Fail(err)
	return ExitCode(fault.Invalid.Exit())
}
