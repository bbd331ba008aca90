package clientfile

import (
	"fmt"
	"testing"
)

func TestToolFiltersOfClientsAreRead(t *testing.T) {
	entry := func(keys string) string { return `{"mcpServers": {"crm": {"url": "http://h", ` + keys + `}}}` }
	file := func(keys string) string { return `{"mcp": {"crm": {"url": "http://h"}}, ` + keys + `}` }
	for text, want := range map[string]string{
		entry(`"excludeTools": ["a"], "Disabled_Tools": "b"`):                "{false [] [b a]}",
		entry(`"includeTools": ["a(x)", "b"], "excludeTools": ["b"]`):        "{true [a b] [b]}",
		entry(`"includeTools": ["a", "b"], "allowedTools": ["b"]`):           "{true [b] []}",
		entry(`"includeTools": []`):                                          "{true [] []}",
		entry(`"available_tools": [], "tools": ["*"], "enabledTools": null`): "{false [] []}",
		entry(`"tools": {"include": ["a"], "exclude": ["b"], "c": false}`):   "{true [a] [c b]}",
		entry(`"excludeTools": [{"name": "a"}]`):                             "unreadable",
		entry(`"disabledTools": ["drop_?"]`):                                 "unreadable",
		file(`"tools": {"crm_a": false, "crm_b": true, "hr_c": false}`):      "{false [] [a]}",
		file(`"permissions": {"deny": ["mcp__crm__a", "Bash"]}`):             "{false [] [a]}",

		"[mcp_servers.crm]\nurl = 'http://h'\nenabled_tools = ['a']\ndisabled_tools = ['b']": "{true [a] [b]}",
	} {
		servers, err := Servers([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprint(servers[0].Tools)
		if servers[0].Odd != "" {
			got = "unreadable"
		}
		if got != want || len(servers[0].Unread) > 0 {
			t.Errorf("%s has the filter %s and ignores %q, want %s", text, got, servers[0].Unread, want)
		}
	}
}
