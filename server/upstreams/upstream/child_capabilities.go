package upstream

import (
	"regexp"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A process can lack capabilities that it would have under a client:
//
//   - It gets no roots, unless its command passes them. Roots name directories on the client's machine, and file
//     servers replace the directories in their arguments with them.
//   - A shared process of the legacy era gets no capability, because its requests belong to no client.

// withholds reports whether m is a request for roots that no client must receive.
func (ch *channel) withholds(m *mcp.Message) bool { return ch.noRoots && m.Method() == mcp.RootsList }

// withoutRoots removes the capability from the params of a modern request, and empties the roots in its input
// responses. A client can send those without having been asked.
func withoutRoots(params []byte) []byte {
	if mcp.Field(mcp.Meta(params, mcp.MetaClientCapabilities), "roots") != nil {
		params = mcp.WithoutField(params, "_meta", mcp.MetaClientCapabilities, "roots")
	}
	return mcp.Rewrite(params, "inputResponses", func(responses []byte) []byte {
		return mcp.RewriteMembers(responses, func(response strictjson.Member) []byte {
			for field := range strictjson.Members(response.Value) {
				if name, _ := mcp.Text(field.Name); strings.EqualFold(name, "roots") { // some decoders ignore case
					return []byte(`{"roots":[]}`)
				}
			}
			return response.Value
		})
	})
}

// capabilityAdvice names the setting that gives the upstream's processes roots, or else the other client
// capabilities. It returns "" if no setting is missing.
func (up *upstream) capabilityAdvice(roots bool) string {
	if !up.processes {
		return ""
	}
	if command, _ := up.ups.hosting.programs.Command(&up.rec); roots && !command.PassRoots {
		return "a process on a node gets no roots; pass its directories as arguments, or set pass_roots for the command " + up.rec.Command
	}
	if !sharesChildren(&up.rec) {
		return ""
	}
	set := "mcpraft upstreams set " + up.rec.Alias
	return "clients share this process; to give each session a separate process, run: " + set + " --isolation per_session" +
		"; if the server supports it and has no state, you can instead run: " + set + " --protocol-version " + string(mcp.V20260728)
}

// lacksCapability matches the errors of servers whose client has not declared a capability. The legacy era has no
// error code for that, and the SDKs fail without sending a request.
var lacksCapability = regexp.MustCompile(`(?i)\bclient\b.{0,30}\bnot\b.{0,40}\b(capabilit|elicit|sampling|roots)`)

// needsModern matches the errors of servers that offer a feature only in the modern era.
var needsModern = regexp.MustCompile(`(?i)\b(requires?|needs?|only)\b.{0,40}` + string(mcp.V20260728))

// maxCapabilityError is the size in bytes above which a response is not such an error.
const maxCapabilityError = 2 << 10

// explainMissingCapability adds capabilityAdvice to reply if it is a process's error about a capability.
func (p *path) explainMissingCapability(reply *mcp.Message) *mcp.Message {
	if p.channel().childLink() == nil || len(reply.Bytes()) > maxCapabilityError {
		return reply
	}
	failure := reply.Err()
	if failure == nil && string(mcp.Field(reply.ResultSummary(), "isError")) != "true" {
		return reply
	}
	text, complaint := string(reply.Bytes()), lacksCapability
	roots := strings.Contains(strings.ToLower(text), "roots")
	advice := p.up.capabilityAdvice(roots)
	if needsModern.MatchString(text) {
		complaint, advice = needsModern, "to run the server in that version, run: mcpraft upstreams set "+p.up.rec.Alias+" --protocol-version "+string(mcp.V20260728)
	}
	switch {
	case !complaint.MatchString(text):
		return reply
	case advice == "" || p.modern() && !(roots && p.channel().noRoots): // a modern request has its client's capabilities
		return reply
	case strings.Contains(text, advice): // the server has quoted noClientError
		return reply
	case failure != nil:
		return mcp.Failed(reply.ID(), &mcp.Error{Code: failure.Code, Message: failure.Message + "; " + advice, Data: failure.Data})
	}
	return reply.WithResult(mcp.RewriteList(reply.Result(), "content", func(block []byte) []byte {
		if said, _ := mcp.Text(mcp.Field(block, "text")); complaint.MatchString(said) {
			return mcp.WithField(block, mcp.Quote(said+"; "+advice), "text")
		}
		return block
	}))
}
