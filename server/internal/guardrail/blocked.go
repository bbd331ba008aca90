package guardrail

import "github.com/mcpraft/mcpraft/server/mcp"

// A Blocked is the error for a message that a guardrail did not let through.
type Blocked struct {
	Guardrail string
	Reason    string // never contains a matched value; may be empty
	Failed    bool   // the check could not run, so a retry may succeed
}

func (b *Blocked) Error() string { return "blocked by the guardrail " + b.Guardrail + b.because() }

func (b *Blocked) because() string {
	if b.Reason == "" {
		return ""
	}
	return " (" + b.Reason + ")"
}

// Text returns the message for the client whose request has the given method. ran is set if the
// upstream has executed the request.
func (b *Blocked) Text(method string, ran bool) string {
	switch {
	case ran && method == mcp.ToolsCall:
		return "The tool ran, but the guardrail " + b.Guardrail + " blocked its result" + b.because() + ". Do not repeat a call that changes something; ask an administrator of this gateway."
	case ran:
		return "The server handled the request, but the guardrail " + b.Guardrail + " blocked its response" + b.because() + ". Ask an administrator of this gateway."
	case b.Failed:
		return "Not executed. The guardrail " + b.Guardrail + " could not check this call" + b.because() + ". Try again later, or ask an administrator of this gateway."
	default:
		return "Not executed. The guardrail " + b.Guardrail + " blocked this call" + b.because() + ". If you need it, ask an administrator of this gateway."
	}
}
