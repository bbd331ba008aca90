package rootcmd

import (
	"strings"

	"github.com/spf13/cobra"
)

// guessedCommands maps the words that users try as a command to the real command.
var guessedCommands = map[string]string{"call": "tools call", "grant": "auth grant", "grants": "auth review"}

// suggestCommand returns a hint for a word that is not a subcommand of cmd, or "".
func suggestCommand(cmd *cobra.Command, word string) string {
	if !cmd.HasParent() {
		if word == "mcp" {
			return "to manage MCP servers, use mcpraft upstreams; to configure an MCP client, use mcpraft connect"
		}
		if command, ok := guessedCommands[word]; ok {
			return "did you mean mcpraft " + command + "?"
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
