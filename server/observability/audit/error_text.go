package audit

import (
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	maxErrorText    = 512
	maxScannedError = 64 << 10 // far more than is stored, so that secrets are matched in full
)

// errorText returns the upstream's message about the failure of m, if a rule asks for it.
func (l *Log) errorText(r *rules, m *exchange.Message, n *rawEvent) string {
	if r == nil || m.Failure == nil || m.Outcome.Result == exchange.OK || r.of(&m.Request.Caller, n.on()).Errors != record.ErrorsText {
		return ""
	}
	if strings.Contains(n.guardrails, credentialMatch) { // possibly in an encoding that only the guardrail finds
		return ""
	}
	masked, _ := mcp.Text(l.mask(n, mcp.Quote(safetext.Truncate(m.Failure.Text(), maxScannedError, "…"))))
	redacted, _ := redact.Value(masked)
	text, _ := redacted.(string)
	return safetext.Truncate(text, maxErrorText, "…")
}
