package upstreams

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func (i *apiImport) reportTools() {
	var rows [][]string
	for _, tool := range i.result.Tools {
		rows = append(rows, []string{tool.Operation.Name, tool.Operation.Request, strconv.Itoa(tool.Tokens)})
	}
	i.app.NotePage().Table([]string{"TOOL", "REQUEST", "TOKENS"}, rows)
}

// reportProblems explains skipped operations and warnings, and ends with a summary.
func (i *apiImport) reportProblems(spec *adminapi.UpstreamSpec) {
	a, r := i.app, i.result
	for _, skipped := range r.Skipped {
		a.Note("skipped %s (%s): %s", skipped.Name, skipped.Request, skipped.Reason)
	}
	tokens, affected := 0, map[string][]string{}
	for _, tool := range r.Tools {
		tokens += tool.Tokens
		for _, warning := range tool.Warnings {
			affected[warning] = append(affected[warning], tool.Operation.Name)
		}
	}
	for _, warning := range slices.Sorted(maps.Keys(affected)) {
		a.Note("warning: %s: %s", strings.Join(affected[warning], ", "), warning)
	}
	for _, warning := range r.Warnings {
		a.Note("warning: %s", warning)
	}
	i.reportAuthentication(spec)
	a.Note("%s at %s: %s of about %d tokens in total, %d skipped",
		cmp.Or(r.Title, "API")+cli.Prefixed(" ", r.Version), redact.Listed(r.BaseURL), cli.Plural(len(r.Tools), "tool"), tokens, len(r.Skipped))
}
