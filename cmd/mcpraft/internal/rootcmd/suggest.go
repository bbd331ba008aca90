package rootcmd

import (
	"strings"

	"github.com/spf13/cobra"
)

// suggestCommand returns a hint for a word that is not a subcommand of cmd, or "".
func suggestCommand(cmd *cobra.Command, word string) string {
	if !cmd.HasParent() {
		if word == "mcp" {
			return "to manage MCP servers, use mcpraft upstreams; to configure an MCP client, use mcpraft connect"
		}
		if verb, rest, err := cmd.Find([]string{"upstreams", word}); err == nil && len(rest) == 0 && verb.Name() != "upstreams" {
			return "put the topic before the verb, as in: mcpraft upstreams " + word
		}
	}
	cmd.SuggestionsMinimumDistance = 2
	if len(word) <= 3 { // two edits turn a short word into an unrelated word
		cmd.SuggestionsMinimumDistance = 1
	}
	if near := cmd.SuggestionsFor(word); len(near) > 0 {
		return "did you mean " + strings.Join(near, " or ") + "?"
	}
	return ""
}
