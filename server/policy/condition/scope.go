package condition

import (
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// Covers reports whether p matches the target on, which a client reaches through the virtual server
// via, or "". For a tool, tool holds its names. Covers also matches other spellings that a server
// could treat as the same URI, so that a client cannot bypass a rule by rewriting a URI.
func Covers(p, on record.Pattern, tool record.ToolName, via string) bool {
	if p.What == record.PatternTool {
		return on.What == record.PatternTool && p.CoversTool(tool)
	}
	if p.What == record.PatternServer && p.One() && on.What == record.PatternTool { // the usual case, for each rule and listed tool
		return p.Name == on.Server || p.Name == via
	}
	if on.Within(p) || via != "" && (record.Pattern{What: record.PatternServer, Name: via}).Within(p) {
		return true
	}
	if on.What != record.PatternResource || p.What != record.PatternResource || p.Server != record.AnyServer && p.Server != on.Server {
		return false
	}
	name, uri := record.Plain(p.Name), record.Plain(on.Name)
	return uri == name || p.Prefix && strings.HasPrefix(uri, name) || record.Climbs(on.Name)
}
