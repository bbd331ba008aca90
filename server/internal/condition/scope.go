package condition

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/exchange"
)

// methodJWT equals auth.MethodJWT.
const methodJWT = "jwt"

// Includes reports whether subject s matches c. Group and client subjects match only JWT
// callers, so that a client cannot choose its rules through a self-reported name.
func Includes(s record.Subject, c *exchange.Caller) bool {
	if s.Kind == record.SubjectAnyone {
		return true
	}
	if s.Issuer != c.Principal.Issuer {
		return false
	}
	switch s.Kind {
	case record.SubjectIssuer:
		return true
	case record.SubjectUser:
		return s.Name == c.Principal.Subject
	case record.SubjectEmail:
		return len(c.Addresses) > 0 && slices.Contains(c.Addresses, s.Address())
	case record.SubjectClient:
		return c.Method == methodJWT && s.Name == c.ClientID
	case record.SubjectGroup:
		return c.Method == methodJWT && slices.Contains(c.Groups, s.Name)
	default:
		return false
	}
}

// Covers reports whether p matches the target on, which a client reaches through the virtual server
// via, or "". For a tool, tool holds its names. Covers also matches other spellings that a server
// could treat as the same URI, so that a client cannot bypass a rule by rewriting a URI.
func Covers(p, on record.Pattern, tool record.ToolName, via string) bool {
	if p.What == record.PatternTool {
		return on.What == record.PatternTool && p.CoversTool(tool)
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
