package portal

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/clientfile"
)

func TestSetupUsesTheClientsFileAndFormat(t *testing.T) {
	for name, want := range map[string][2]string{
		"gemini":   {"~/.gemini/settings.json", `{"mcpServers":{"crm":{"type":"http","url":"https://example.org/mcp","headers":{"Authorization":"BearerYOUR_API_TOKEN"}}}}`},
		"opencode": {"~/.config/opencode/opencode.json", `{"mcp":{"crm":{"type":"remote","url":"https://example.org/mcp","headers":{"Authorization":"BearerYOUR_API_TOKEN"},"oauth":false}}}`},
	} {
		client, _ := clientfile.Lookup(name)
		got, err := setupOf(client, clientfile.Remote{Name: "crm", URL: "https://example.org/mcp", NeedsToken: true})
		if err != nil || got.Help != "Add this to "+want[0] || strings.Join(strings.Fields(got.Text), "") != want[1] {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}
