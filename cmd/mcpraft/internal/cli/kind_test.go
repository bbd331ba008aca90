package cli

import (
	"testing"

	"github.com/spf13/cobra"
)

func TestKindDerivesHelpFromNoun(t *testing.T) {
	a, k := &App{}, Kind[string]{Noun: "alert rule"}
	for want, cmd := range map[string]*cobra.Command{
		"List alert rules:  mcpraft alert-rules ls":             k.ListCommand(a),
		"Show an alert rule:  mcpraft alert-rules show example": k.ShowCommand(a),
		"Remove an alert rule:  mcpraft alert-rules rm example": k.RemoveCommand(a),
		"List policies:  mcpraft policies ls":                   Kind[string]{Noun: "policy", Plural: "policies"}.ListCommand(a),
	} {
		if got := cmd.Short + ":" + cmd.Example; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
