package openapi

import (
	"regexp"
	"strings"
	"unicode"

	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

const (
	maxDescription = 1 << 10
	maxLabel       = 200
)

// prose returns text without invisible characters, in at most limit bytes.
func prose(text string, limit int) string {
	text = text[:min(len(text), 4*limit)]
	text = strings.TrimSpace(strings.Map(func(r rune) rune {
		if isInvisible(r) {
			return -1
		}
		return r
	}, text))
	return safetext.Truncate(text, limit, "…")
}

func isInvisible(r rune) bool {
	if r < unicode.MaxASCII {
		return r < ' ' && r != '\n' && r != '\t'
	}
	return !unicode.IsGraphic(r) || r == unicode.ReplacementChar || safetext.Blank(r)
}

// isLegible reports whether a name or value, which cannot be edited, may appear in a schema.
func isLegible(text string) bool {
	return len(text) <= maxDescription && !strings.ContainsFunc(text, isInvisible)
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
