// Package guardrails implements the commands for guardrails, taints and approvals. Call Commands to
// add them to the root command.
package guardrails

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{newGuardrailsCommand(a), newApprovalsCommand(a)}
}

// withValues returns the fields whose value is not empty.
func withValues(fields ...[2]string) (kept [][2]string) {
	for _, f := range fields {
		if strings.TrimSpace(f[1]) != "" {
			kept = append(kept, f)
		}
	}
	return kept
}

// showJSON prints untrusted JSON under a title, unless it is empty. It does not decode the text, so
// numbers and the order of members are unchanged.
func showJSON(p *cli.Page, title string, text []byte) {
	if len(text) == 0 {
		return
	}
	var indented bytes.Buffer
	if json.Indent(&indented, text, "", "  ") == nil {
		text = indented.Bytes()
	}
	p.Line("\n%s", p.Paint(cli.Bold, title))
	p.Block(visibleJSON(text))
}

// visibleJSON returns equivalent JSON in which invisible characters are escaped. These include
// variation selectors and fillers, which are safe on a terminal but can hide text from an approver.
func visibleJSON(text []byte) string { return string(safetext.VisibleJSON(text)) }
