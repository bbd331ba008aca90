package cli

import (
	"fmt"
	"strings"
	"time"
)

// Intervals between progress updates. A terminal gets one line that is rewritten; other outputs get
// separate lines.
const (
	progressAtTerminal  = 200 * time.Millisecond
	progressNonTerminal = 10 * time.Second
)

// A Progress reports the bytes processed by a long operation on standard error. It is not safe for
// concurrent use.
type Progress struct {
	a          *App
	label      string // follows the byte count, as in "5 MiB verified"
	terminal   bool
	startedAt  time.Time
	reportedAt time.Time
	N          int64
	total      int64 // 0 if unknown
}

// Progress starts a progress indicator for the named operation.
func (a *App) Progress(what string, total int64) *Progress {
	now := time.Now()
	return &Progress{a: a, label: what, total: total, terminal: IsTerminal(a.Stderr), startedAt: now, reportedAt: now}
}

// Write adds len(b) to the byte count.
func (p *Progress) Write(b []byte) (int, error) {
	p.Reach(p.N + int64(len(b)))
	return len(b), nil
}

// At records that n of total bytes are done in the stage what.
func (p *Progress) At(what string, n, total int64) {
	p.label, p.total = what, total
	p.Reach(n)
}

// Reach records that n bytes are done, and prints an update if one is due.
func (p *Progress) Reach(n int64) {
	p.N = n
	every := progressNonTerminal
	if p.terminal {
		every = progressAtTerminal
	}
	if time.Since(p.reportedAt) < every {
		return
	}
	p.reportedAt = time.Now()
	if p.terminal {
		fmt.Fprint(p.a.Stderr, "\r\x1b[K"+p.bar()+p.String())
		return
	}
	p.a.Note("%s", p)
}

// String describes the current progress.
func (p *Progress) String() string {
	took := time.Since(p.startedAt).Round(time.Second)
	if p.total == 0 {
		return fmt.Sprintf("%s %s, %v", FormatSize(p.N), p.label, took)
	}
	return fmt.Sprintf("%d %%, %s of %s %s, %v", p.percent(), FormatSize(p.N), FormatSize(p.total), p.label, took)
}

func (p *Progress) percent() int64 { return min(100, 100*p.N/max(p.total, 1)) }

const barCells = 20

// bar returns a progress bar, or "" if the total is unknown.
func (p *Progress) bar() string {
	if p.total == 0 {
		return ""
	}
	full := int(p.percent()) * barCells / 100
	return "[" + strings.Repeat("=", full) + strings.Repeat(" ", barCells-full) + "] "
}

// End erases the progress line on a terminal.
func (p *Progress) End() {
	if p.terminal {
		fmt.Fprint(p.a.Stderr, "\r\x1b[K")
	}
}

// FormatSize formats a byte count in human-readable units.
func FormatSize(n int64) string {
	const unit = 1024
	if n < unit {
		return fmt.Sprintf("%d B", n)
	}
	value, prefix := float64(n)/unit, 0
	for value >= unit && prefix < 3 {
		value /= unit
		prefix++
	}
	return fmt.Sprintf("%.1f %ciB", value, "KMGT"[prefix])
}
