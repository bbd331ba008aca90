package upstream

import (
	"context"
	"regexp"
	"strings"
	"unicode"

	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Some servers repeat the request, or their environment, when they fail. Their messages reach logs,
// clients and everyone who is allowed to see the state of the cluster.

// secrets returns the secrets that s receives in its URL, its cookies, its signatures and sent, which may be nil.
func (s *site) secrets(sent *credential) *redact.Values {
	var address, value string
	if s.url != nil {
		address = s.url.String()
	}
	if sent != nil {
		value = sent.value
	}
	secrets := redact.Sent(address, append(s.up.signer.Sent(), value)...)
	s.jar.AddSecrets(secrets)
	return secrets
}

// redact returns the body of a response without the secrets that s receives.
func (s *site) redact(ctx context.Context, body []byte) []byte {
	if s == nil || len(body) == 0 {
		return body
	}
	sent, _ := s.up.credential(ctx) // on error, the URL is still redacted
	return []byte(s.secrets(sent).Replace(string(body)))
}

// redactFailure removes the secrets that the upstream received from the message of a JSON-RPC
// error. Errors of tool calls are unchanged: they go only to the caller, like results. The exception is
// a signed call, because its keys belong to the node.
func (c *call) redactFailure(reply *mcp.Message) *mcp.Message {
	if c.method == mcp.ToolsCall && (c.site == nil || c.site.up.signer == nil) {
		return reply
	}
	failure := *reply.Err()
	failure.Message = c.site.secrets(c.path.sentCredential).Replace(failure.Message)
	if ch := c.path.channel(); ch != nil {
		if l, ok := ch.link.(*childLink); ok && c.method == mcp.TasksResult { // the tool's error, which a guess would garble
			failure.Message = l.child.Slot.Log.RedactKnown(failure.Message)
		} else if ok {
			failure.Message = l.child.Slot.Log.Redact(failure.Message)
		}
	}
	if failure.Message == reply.Err().Message {
		return reply
	}
	return mcp.Failed(reply.ID(), &failure)
}

// maxExcerpt is the maximum length of an excerpt of untrusted text, in characters.
const maxExcerpt = 160

// sanitize returns the start of untrusted text as one printable line for a log or an error. It
// removes recognizable secrets.
func sanitize(text string) string { return excerpt(text, maxExcerpt) }

// partialValue matches the start of a number, key or address that a cut would hide from the guardrails.
var partialValue = regexp.MustCompile(`([\w.+/=@-]*[0-9@][\w.+/=@-]* ?)+$`)

// cutBetweenValues returns at most limit bytes of text, without a partial value at the end.
func cutBetweenValues(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return partialValue.ReplaceAllString(text[:limit], "")
}

// excerpt is like clean, but returns up to limit characters.
func excerpt(text string, limit int) string {
	const maxInput = 4 << 10 // far longer than the excerpt, so that secrets are matched in full
	text = redact.Message(cutBetweenValues(text, maxInput))
	var out strings.Builder
	length, blank := 0, false
	for _, r := range text {
		if unicode.IsSpace(r) || !unicode.IsPrint(r) {
			blank = out.Len() > 0
			continue
		}
		if length++; length > limit {
			return partialValue.ReplaceAllString(out.String(), "") + "…"
		}
		if blank {
			out.WriteByte(' ')
			blank = false
		}
		out.WriteRune(r)
	}
	return out.String()
}
