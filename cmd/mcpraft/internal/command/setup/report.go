package setup

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// The results that make setup exit with code 8.
const resultFailed, resultSkipped = "failed", "skipped"

const resultMoved = "already moved"

const (
	claudeDesktop     = "claude-desktop"
	quitClaudeDesktop = "quit Claude Desktop before its file changes: while it runs, it can write the old entries back"
)

// A report is the result of setup.
type report struct {
	DryRun    bool          `json:"dry_run,omitempty"`
	Directory string        `json:"directory"`
	URL       string        `json:"url,omitempty"`
	Servers   []*outcome    `json:"servers"`
	Warnings  []string      `json:"warnings,omitempty"`     // the rules that no longer apply
	Restart   []string      `json:"restart,omitempty"`      // the clients whose files changed
	Expires   adminapi.Time `json:"tokens_expire,omitzero"` // of the first client token
}

// An outcome is the result for one entry, or for a whole file if Server is empty.
type outcome struct {
	Client   string `json:"client"`
	Project  string `json:"project,omitempty"`
	Server   string `json:"server,omitempty"`
	Upstream string `json:"upstream,omitempty"`
	Result   string `json:"result"`
	Detail   string `json:"detail,omitempty"`
}

func (o *outcome) leave(reason string) { o.Result, o.Detail = "left", reason }

func (o *outcome) fail(err error) {
	o.Result, o.Detail = resultFailed, err.Error()
	if e, ok := errors.AsType[*fault.Error](err); ok {
		o.Detail += cli.Prefixed("; ", e.Hint)
	}
}

func (r *report) warn(text string) {
	if !slices.Contains(r.Warnings, text) {
		r.Warnings = append(r.Warnings, text)
	}
}

func (r *report) add(at place) *outcome {
	o := &outcome{Client: at.Client, Project: at.Project, Server: at.Name}
	r.Servers = append(r.Servers, o)
	return o
}

// find returns the outcome of an entry or of its whole file, and adds it if there is none.
func (r *report) find(at place) *outcome {
	for _, o := range r.Servers {
		if o.Client == at.Client && (o.Server == at.Name && o.Project == at.Project || o.Server == "") {
			return o
		}
	}
	return r.add(at)
}

func (o *outcome) needsAttention() bool { return o.Result == resultFailed || o.Result == resultSkipped }

func (r *report) exit() error {
	return mcpconn.DegradedIf(slices.ContainsFunc(r.Servers, (*outcome).needsAttention))
}

const maxTableDetail = 70 // bytes

// show prints the report with the lines in summary, and returns the exit code. Problems and long details
// follow the table, which would truncate them.
func (r *run) show(summary ...string) error {
	var rows [][]string
	var lines []string
	for _, o := range r.report.Servers {
		below := o.needsAttention() || len(o.Detail) > maxTableDetail
		server := o.Server + cli.Prefixed(" in ", o.Project)
		rows = append(rows, []string{o.Client, server, o.Upstream, o.Result, cli.TextIf(!below, o.Detail)})
		if below {
			lines = append(lines, cli.TextIf(o.needsAttention(), "Unchanged in ")+o.Client+cli.Prefixed(": ", server)+": "+o.Detail)
		}
	}
	for _, warning := range r.report.Warnings {
		lines = append(lines, "Warning for "+warning)
	}
	if len(r.report.Restart) > 0 && !r.dryRun {
		lines = append(lines, "Restart these clients: "+strings.Join(r.report.Restart, ", ")+".")
	}
	err := r.app.Show(r.report, func(p *cli.Page) {
		if len(rows) > 0 {
			p.Table([]string{"CLIENT", "SERVER", "UPSTREAM", "RESULT", "DETAIL"}, rows)
			p.Line("")
		}
		for line := range strings.Lines(strings.Join(append(lines, summary...), "\n")) {
			p.Line("%s", strings.TrimSuffix(line, "\n"))
		}
	})
	return cmp.Or(err, r.report.exit())
}
