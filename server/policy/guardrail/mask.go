package guardrail

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/detect"
)

// unscanned replaces a value that Mask cannot check.
const unscanned = `"[redacted:unscanned]"`

// Mask returns a JSON value without anything that a guardrail for the server, or for the virtual server
// via, would detect, whatever its action, callers and condition. It is for audit events, logs and errors.
// If server is empty, every guardrail applies. Mask returns value itself if nothing matches.
func (g *Guardrails) Mask(server, via string, value []byte) []byte {
	set, err := g.Now(context.Background()) // reads only the local replica
	if err != nil {
		set = g.latest.Load()
	}
	if !set.masks {
		return value
	}
	for _, r := range set.rules {
		covers := func(via string) bool { return r.covers(&Call{Server: server, Via: via}, record.ToolName{}) }
		if r.credentials && server == "" && len(value) > len("{}") && value[0] == '{' {
			return []byte(unscanned) // arguments for an unknown tool can hold the credential of any server
		}
		if r.detectors != nil && (server == "" || covers("") || covers(via)) {
			value = maskWith(r.detectors, value, g.secretsFor(r, server)...)
		}
	}
	return value
}

// secretsWait limits the wait for an upstream's token, which must not delay the audit log.
const secretsWait = 100 * time.Millisecond

// secretsFor returns the credentials of a server if r detects them.
func (g *Guardrails) secretsFor(r *Rule, server string) []string {
	if !r.credentials || server == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), secretsWait)
	defer cancel()
	return g.upstreams.Secrets(ctx, server)
}

func maskWith(detectors *detect.Set, value []byte, credentials ...string) []byte {
	s := scanner{scan: detectors.Scan(credentials...), mask: true}
	value, err := s.run(value, inData)
	if errors.Is(err, detect.ErrLimit) {
		return []byte(unscanned)
	}
	return value
}

// MaskText is like Mask for a string.
func (g *Guardrails) MaskText(server, via, text string) string {
	if set, err := g.Now(context.Background()); err == nil && !set.masks {
		return text
	}
	masked, _ := mcp.Text(g.Mask(server, via, mcp.Quote(text)))
	return masked
}

var sensitive = sync.OnceValue(func() *detect.Set {
	set, _ := detect.New([]string{"secrets", "card", "iban", "ssn"}, nil) // built-in detectors always compile
	return set
})

// MaskComment is for text that a person has written about a call, and that can quote the call. It masks
// secrets and account numbers even without a guardrail, and whatever any guardrail would detect.
func (g *Guardrails) MaskComment(text string) string {
	masked, _ := mcp.Text(g.Mask("", "", maskWith(sensitive(), mcp.Quote(text))))
	return redact.Text(masked)
}
