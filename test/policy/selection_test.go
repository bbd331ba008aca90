package policy

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestASelectionOnlyNarrows compares lists, searches and calls with the rules, in each era and on each
// transport. Consecutive HTTP requests reach different nodes.
func TestASelectionOnlyNarrows(t *testing.T) {
	withCompany(t, func(t *testing.T, c *company) { // the user b already has crm
		c.Must("auth", "revoke", "user", "issuer:corp", "--force")
		c.Must("auth", "grant", "user", "corp#b", "--on", "wiki__echo")
		names := regexp.MustCompile(`(crm|wiki)__(echo|count)\b`)
		for only, want := range map[string]string{
			"crm": "crm__count crm__echo", "wiki": "wiki__echo", "*__echo": "crm__echo wiki__echo", "*,!crm__e*": "crm__count wiki__echo",
			"wiki__count,crm__c*t": "crm__count", "nothing": "",
		} {
			for _, transport := range []string{"http", "ws", "tcp", "sse"} {
				for _, version := range []string{legacyVersion, modernVersion} {
					s := &scenario{plan: &plan{transport: transport}, cluster: c.cluster, token: c.tokens["b"], http: httpClient("b"), alias: "b"}
					open := func(suffix string) *connection {
						conn := &connection{scenario: s, kind: clientKind{version: version}, path: "/mcp/only/" + only + suffix, receive: func(*connection, message) {}}
						conn.open()
						return conn
					}
					direct, search := open(""), open("/find")
					got := map[string][]string{
						"lists": names.FindAllString(direct.request(c.ctx, "tools/list", nil).text, -1),
						"finds": names.FindAllString(search.request(c.ctx, "tools/call", object{"name": "find_tools", "arguments": object{"query": "echo count", "limit": 20}}).text, -1),
						"calls": nil, "calls indirectly": nil,
					}
					for _, tool := range []string{"crm__count", "crm__echo", "wiki__count", "wiki__echo"} {
						s.home++
						arguments := map[bool]object{true: {"text": "hi"}, false: {}}[strings.HasSuffix(tool, "echo")]
						if m := direct.request(c.ctx, "tools/call", object{"name": tool, "arguments": arguments}); m.Error == nil && !m.Result.IsError {
							got["calls"] = append(got["calls"], tool)
						}
						if m := search.request(c.ctx, "tools/call", object{"name": "call_tool", "arguments": object{"tool_name": tool, "tool_arguments": arguments}}); m.Error == nil && !m.Result.IsError {
							got["calls indirectly"] = append(got["calls indirectly"], tool)
						}
					}
					for what, tools := range got {
						if slices.Sort(tools); strings.Join(slices.Compact(tools), " ") != want {
							t.Errorf("with %s over %s, a client of %s %s %q, want %q", only, transport, version, what, tools, want)
						}
					}
				}
			}
		}
	})
}
