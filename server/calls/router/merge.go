package router

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// joinedCapabilities are the capabilities of an aggregate. All are always advertised, because
// upstreams come and go but a client reads capabilities only once.
const joinedCapabilities = `{"completions":{},"logging":{},"prompts":{"listChanged":true},"resources":{"listChanged":true,"subscribe":true},"tools":{"listChanged":true}}`

// NoAccess is the prefix of the instructions for a caller that is not allowed to use anything.
const NoAccess = "You do not have access to any tools at this endpoint. "

// joinedResult returns the era-independent part of the aggregate's self-description. A caller that
// is not allowed to use anything receives an explanation, because an empty list gives no reason.
func (e aggregate) joinedResult() []byte {
	v := e.view()
	result := mcp.WithField(nil, dispatch.WithExtensions([]byte(joinedCapabilities), v), "capabilities")
	said, _ := v.Instructions()
	if places := e.usableVirtuals(); len(places) > 0 {
		said = NoAccess + "Connect to " + strings.Join(places, " or ") + " instead."
	} else if e.allHidden() {
		said = NoAccess + e.accessAdvice()
	} else {
		said = e.withUnmatched(said)
	}
	if said != "" {
		result = mcp.WithField(result, mcp.Quote(said), "instructions")
	}
	return result
}

// Unmatched is the prefix of the instructions' first line if an entry of the client's selection matches nothing.
const Unmatched = "These names in the URL of this endpoint match nothing that you can use: "

// withUnmatched returns the instructions after a line about likely errors in the client's selection. They
// do not fail the request, because a server can be unavailable for a while.
func (e aggregate) withUnmatched(instructions string) string {
	if entries := e.by.Selection().Unmatched(e.permitted()); len(entries) > 0 {
		return strings.TrimSpace(Unmatched + strings.Join(entries, ", ") + "\n\n" + instructions)
	}
	return instructions
}

// accessAdvice explains to a caller without permissions how to get access.
func (e aggregate) accessAdvice() string {
	c := &e.q.Caller
	user := record.UserOf(c.Principal).String()
	text := "You are signed in as " + cmp.Or(c.Email, c.Principal.Subject) + ". "
	command := "mcpraft auth grant user " + shell.Quote(user) + " --on server/NAME"
	if c.Roles != nil {
		text = "The roles of your API token do not allow any. "
		command = "mcpraft token roles " + shell.Quote(cmp.Or(c.Token, "TOKEN")) + " --add user@server/NAME"
	}
	if e.r.portalURL != "" {
		text += "To see the servers and their contacts, open " + e.r.portalURL + " in a browser. "
	}
	if len(c.Groups) > 0 { // shows an administrator which groups a rule must name
		text += "Your token has the groups " + strings.Trim(fmt.Sprintf("%q", c.Groups[:min(len(c.Groups), maxGroups)]), "[]") + ". "
	}
	text += "An administrator can give you access with: " + command
	if len(c.Remarks) > 0 {
		text += "\n\nYour token's groups may be incomplete: " + strings.Join(c.Remarks, "; ")
	}
	return text
}

// allHidden reports whether access rules hide every item of the endpoint from the caller.
func (e aggregate) allHidden() bool { return e.permitted() != e.unfiltered && e.permitted().Empty() }

// maxGroups is the maximum number of groups named in the NoAccess instructions.
const maxGroups = 5

// maxSuggestedVirtuals is the maximum number of virtual servers named in the NoAccess
// instructions.
const maxSuggestedVirtuals = 5

// usableVirtuals returns the paths of virtual servers that the caller can use, if it can use
// nothing at e. A permission on a virtual server applies only at that server's endpoint.
func (e aggregate) usableVirtuals() (list []string) {
	if !e.allHidden() {
		return nil
	}
	now := e.r.now()
	for _, name := range now.rules.Of(&e.q.Caller).Servers() {
		whole, ok := now.catalog.Virtual(name)
		if ok && name != e.virtual && len(list) < maxSuggestedVirtuals && !e.r.view(whole, dispatch.VisibilityOf(now.rules, &e.q.Caller, name)).Empty() {
			list = append(list, e.q.Prefix+"/servers/"+name+"/mcp")
		}
	}
	return list
}

// allModern reports whether all upstreams in v support the modern era. A legacy upstream cannot
// send requests to a modern client, whereas modern upstreams are also reachable from a session.
func allModern(v *catalog.View) bool {
	for s := range v.Slices() {
		if s.Protocol != "" && !s.SpeaksModern() {
			return false
		}
	}
	return true
}

// infoOf returns the serverInfo for clients of v.
func (r *Router) infoOf(v *catalog.View) []byte {
	if v.Virtual == nil {
		return r.serverInfo
	}
	info := mcp.WithField(r.serverInfo, mcp.Quote(v.Virtual.Name), "name")
	if v.Virtual.Title != "" {
		info = mcp.WithField(info, mcp.Quote(v.Virtual.Title), "title")
	}
	return info
}

// serverInfoOf returns the gateway's serverInfo for clients of an aggregate.
func serverInfoOf(version string) []byte {
	info := mcp.WithField(nil, mcp.Quote("mcpraft"), "name")
	return mcp.WithField(info, mcp.Quote(version), "version")
}
