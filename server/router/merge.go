package router

import (
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/shell"
	"github.com/mcpraft/mcpraft/server/catalog"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// joinedCapabilities are the capabilities of an aggregate. All are always advertised, because
// upstreams come and go but a client reads capabilities only once.
const joinedCapabilities = `{"completions":{},"logging":{},"prompts":{"listChanged":true},"resources":{"listChanged":true,"subscribe":true},"tools":{"listChanged":true}}`

// maxInstructions limits the instructions of an aggregate, in bytes. A model reads them in every
// conversation.
const maxInstructions = 16 << 10

const joinedInstructions = "Several MCP servers behind one gateway. The name of a tool or prompt begins with that of its server: SERVER__NAME."

// mergedCapabilities adds the MCP Apps extension, with the settings of the first upstream that
// offers it, and the skills extension, without the optional directoryRead. Any other extension or
// experimental capability has methods that cannot be routed, or describes one upstream only.
func mergedCapabilities(v *catalog.View) []byte {
	merged := []byte(joinedCapabilities)
	for s := range v.Slices() {
		settings := mcp.Field(s.Capabilities, "extensions", mcp.ExtensionUI)
		if settings != nil && mcp.Field(merged, "extensions", mcp.ExtensionUI) == nil {
			merged = mcp.WithField(merged, settings, "extensions", mcp.ExtensionUI)
		}
		if s.ServesSkills() {
			merged = mcp.WithField(merged, []byte("{}"), "extensions", mcp.ExtensionSkills)
		}
	}
	return merged
}

// quoted adds a quote marker after every sequence that a model could read as a line break.
var quoted = strings.NewReplacer("\r\n", "\n> ", "\n", "\n> ", "\r", "\n> ", "\u2028", "\n> ", "\u2029", "\n> ")

// mergedInstructions returns a virtual server's own instructions if it has any. Otherwise it
// concatenates the upstreams' instructions, each quoted under its name so that no upstream can
// impersonate another. Instructions that do not fit are omitted entirely.
func mergedInstructions(v *catalog.View) string {
	var b strings.Builder
	switch {
	case v.Virtual == nil:
		b.WriteString(joinedInstructions)
	case v.Virtual.Instructions != "":
		return v.Virtual.Instructions
	}
	for s := range v.Slices() {
		text := strings.TrimSpace(s.Instructions)
		if text == "" || s.Empty() || b.Len()+len(text) > maxInstructions {
			continue
		}
		part := "\n\n# " + s.Alias + "\n\n> " + quoted.Replace(text)
		if b.Len()+len(part) <= maxInstructions {
			b.WriteString(part)
		}
	}
	return strings.TrimSpace(b.String())
}

// NothingHere is the prefix of the instructions for a caller that is not allowed to use anything.
const NothingHere = "There is nothing here that "

// joinedResult returns the era-independent part of the aggregate's self-description. A caller that
// is not allowed to use anything receives an explanation, because an empty list gives no reason.
func (e aggregate) joinedResult() []byte {
	v := e.view()
	result := mcp.WithField(nil, mergedCapabilities(v), "capabilities")
	said := mergedInstructions(v)
	if places := e.usableVirtuals(); len(places) > 0 {
		said = fmt.Sprintf(NothingHere+"%s may use. What they may use is at %s.", record.UserOf(e.q.Caller.Principal), strings.Join(places, ", "))
	} else if e.allHidden() {
		who := record.UserOf(e.q.Caller.Principal)
		said = fmt.Sprintf(NothingHere+"%s may use. ", who)
		if groups := e.q.Caller.Groups; len(groups) > 0 { // shows an administrator which groups a rule must name
			said += "The token has the groups " + strings.Trim(fmt.Sprintf("%q", groups[:min(len(groups), maxGroups)]), "[]") + ". "
		}
		if e.r.portalURL != "" {
			said += "To see the servers and their contacts, open " + e.r.portalURL + " in a browser. "
		}
		said += "Ask an administrator of this gateway for "
		if e.q.Caller.Roles == nil {
			said += fmt.Sprintf("a role; one is given by: mcpraft auth grant user %s --on server/NAME", shell.Quote(who.String()))
		} else {
			said += "an API token with other roles; one is made by: mcpraft token create NAME --role user"
		}
		if remarks := e.q.Caller.Remarks; len(remarks) > 0 {
			said += "\n\nPerhaps the token does not say all: " + strings.Join(remarks, "; ")
		}
	}
	if said != "" {
		result = mcp.WithField(result, mcp.Quote(said), "instructions")
	}
	return result
}

// allHidden reports whether access rules hide every item of the endpoint from the caller.
func (e aggregate) allHidden() bool { return e.view() != e.unfiltered && e.view().Empty() }

// maxGroups is the maximum number of groups named in the NothingHere instructions.
const maxGroups = 5

// maxSuggestedVirtuals is the maximum number of virtual servers named in the NothingHere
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
		there := aggregate{r: e.r, virtual: name, q: e.q}
		if _, ok := now.catalog.Virtual(name); ok && name != e.virtual && len(list) < maxSuggestedVirtuals && !there.visibleView(now).Empty() {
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
