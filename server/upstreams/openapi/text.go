package openapi

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

const (
	maxDescription = 1 << 10
	maxLabel       = 200
)

// prose returns text without invisible characters, in at most limit bytes.
func prose(text string, limit int) string {
	text = visible(strings.ReplaceAll(strings.ToValidUTF8(text[:min(len(text), 4*limit)], ""), "\r", ""))
	return visible(safetext.Truncate(strings.TrimSpace(text), limit, "…")) // the cut can leave an embedding open
}

// visible removes the characters that the catalog would reject in the tool of an MCP server.
func visible(text string) string {
	for {
		hidden := make([]bool, len(text))
		safetext.Invisible(text, false, func(start, end int) bool {
			for i := start; i < end; i++ {
				hidden[i] = true
			}
			return true
		})
		if !slices.Contains(hidden, true) {
			return text
		}
		var rest []byte
		for i := range len(text) {
			if !hidden[i] {
				rest = append(rest, text[i])
			}
		}
		text = string(rest) // a removal can join two runs
	}
}

// isLegible reports whether a name or value, which cannot be edited, may appear in a schema.
func isLegible(text string) bool {
	return len(text) <= maxDescription && utf8.ValidString(text) && !strings.Contains(text, "\r") && visible(text) == text
}

// label returns text as one short line, for a message.
func label(text string) string { return strings.Join(strings.Fields(prose(text, maxLabel)), " ") }

var (
	notInToolName     = regexp.MustCompile(`[^A-Za-z0-9_-]+`)
	notInArgumentName = regexp.MustCompile(`[^A-Za-z0-9_.-]+`)
)

// sanitize joins the parts of name between invalid characters with underscores.
func sanitize(name string, invalid *regexp.Regexp) string {
	return strings.Join(strings.Fields(invalid.ReplaceAllString(name, " ")), "_")
}
