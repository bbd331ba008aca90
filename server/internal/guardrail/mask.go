package guardrail

import (
	"context"
	"errors"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/detect"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// unscanned replaces a value that Mask cannot check.
const unscanned = `"[redacted:unscanned]"`

// Mask returns a JSON value without anything that a guardrail for the server would detect, whatever
// its action, callers and condition. It is for audit events, logs and errors. If server is empty,
// every guardrail applies. Mask returns value itself if nothing matches.
func (g *Guardrails) Mask(server string, value []byte) []byte {
	set, err := g.Now(context.Background()) // reads only the local replica
	if err != nil {
		set = g.latest.Load()
	}
	if !set.masks {
		return value
	}
	for _, r := range set.rules {
		if r.detectors == nil || server != "" && !r.covers(&Call{Server: server}, record.ToolName{}) {
			continue
		}
		s := scanner{scan: r.detectors.Scan(), mask: true}
		if value, err = s.run(value, inData); errors.Is(err, detect.ErrLimit) {
			return []byte(unscanned)
		}
	}
	return value
}

// MaskText is like Mask for a string.
func (g *Guardrails) MaskText(server, text string) string {
	if set, err := g.Now(context.Background()); err == nil && !set.masks {
		return text
	}
	masked, _ := mcp.Text(g.Mask(server, mcp.Quote(text)))
	return masked
}
