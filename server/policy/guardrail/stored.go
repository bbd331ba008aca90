package guardrail

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/condition"
)

// markLength is the length of the text that stands for one passed guardrail.
const markLength = 8

// mark identifies the revision of r, and the facts besides the message that its decision can depend on.
func (in *Inspection) mark(r *Rule) string {
	text := fmt.Appendf(nil, "%s %d %d", r.Name, r.Revision, r.updated) // a restore can reuse a revision
	if c := &in.call; c.Caller != nil && (r.when != nil || r.External()) {
		text = fmt.Appendf(text, " %q %q %q %q %q %t %t", c.Caller.Method, c.Caller.ClientID, record.JoinGroups(c.Caller.Groups, c.Caller.GroupsUnknown), c.Caller.Scopes, c.Remote, c.ReadOnly, c.Destructive)
		for i := range c.Caller.Inherited {
			text = fmt.Appendf(text, " %x", c.Caller.Inherited[i].Key())
		}
	}
	sum := sha256.Sum256(text)
	return base64.RawURLEncoding.EncodeToString(sum[:])[:markLength]
}

// Passed returns the marks of the guardrails that the latest response has passed, for ForStored. It omits
// the marks that do not fit in an mcp.ID, so that their guardrails run again.
func (h *History) Passed() (marks string) {
	if in := h.response.Load(); in != nil {
		for _, r := range in.passed[:min(len(in.passed), (mcp.MaxID-len(`""`))/markLength)] {
			marks += in.mark(r)
		}
	}
	return marks
}

// ForStored makes in skip the guardrails that a stored message has passed; see History.Passed.
func (in *Inspection) ForStored(marks string) { in.marks = marks }

// hasPassed reports whether r has already checked the current text of p.
func (in *Inspection) hasPassed(r *Rule, p *payload) bool {
	return in.marks != "" && mcp.Same(p.text, p.original) && strings.Contains(in.marks, in.mark(r))
}

// AssumeChanged is for a call that was sent elsewhere, so that only the client's arguments are known. It
// marks the arguments that a guardrail may have changed as unknown.
func (in *Inspection) AssumeChanged(ctx context.Context) {
	c := &in.call
	c.Unknown = slices.Clip(c.Unknown)
	for _, r := range in.rules {
		if r.stage != stageChange || r.in == record.InResults || r.Observe {
			continue
		}
		if !r.when.ReadsTaints() { // the taints of that time are unknown
			if applied, _, _ := in.holds(ctx, r); !applied {
				continue
			}
		}
		if r.detectors == nil {
			c.Unknown = []string{condition.AllArguments}
			return
		}
		for argument := range strictjson.Members(c.Arguments) {
			s := scanner{scan: r.detectors.Scan(c.History.knownCredentials()...)}
			if _, err := s.run(argument.Value, inData); err != nil || s.counts != nil {
				name, _ := mcp.Text(argument.Name)
				c.Unknown = append(c.Unknown, name)
			}
		}
	}
}
