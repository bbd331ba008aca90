package cli

import (
	"fmt"
	"time"
)

// Steps reports the progress of a long operation that describes it in words, on standard error. It is not safe for
// concurrent use.
type Steps struct {
	a          *App
	startedAt  time.Time
	reportedAt time.Time
}

// Steps starts a progress indicator.
func (a *App) Steps() *Steps { return &Steps{a: a, startedAt: time.Now()} }

// Report prints step, if an update is due.
func (s *Steps) Report(step string) {
	took := time.Since(s.startedAt).Round(time.Second)
	if IsTerminal(s.a.Stderr) {
		fmt.Fprintf(s.a.Stderr, "\r\x1b[K%s, %v", Escape(step), took)
		return
	}
	if time.Since(s.reportedAt) >= progressNonTerminal {
		s.reportedAt = time.Now()
		s.a.Note("%s, %v", step, took)
	}
}

// End erases the progress line on a terminal.
func (s *Steps) End() {
	if IsTerminal(s.a.Stderr) {
		fmt.Fprint(s.a.Stderr, "\r\x1b[K")
	}
}
