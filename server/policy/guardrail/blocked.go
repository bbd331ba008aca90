package guardrail

import "github.com/mcpraft/mcpraft/server/base/mcp"

// A Blocked is the error for a message that a guardrail did not let through.
type Blocked struct {
	Guardrail string
	Reason    string // never contains a matched value; may be empty
	Advice    string // see exchange.Caller.Advice
	Failed    bool   // the check could not run, so a retry may succeed
	Condition bool   // the condition could not be evaluated, so a retry needs other arguments
}

func (b *Blocked) Error() string { return "blocked by the guardrail " + b.Guardrail + b.because() }

func (b *Blocked) because() string {
	if b.Reason == "" {
		return ""
	}
	return " (" + b.Reason + ")"
}

// A Stage is how far a request had come when it was blocked.
type Stage uint8

// The stages of a request.
const (
	NotSent  Stage = iota
	Started        // the request is a retry, so the upstream has received an earlier round
	Executed       // the upstream has responded
)

// Text returns the message for the client whose request has the given method.
func (b *Blocked) Text(method string, at Stage) string {
	switch {
	case at == NotSent && b.Condition:
		return "Not executed. The guardrail " + b.Guardrail + " could not check this call" + b.because() + ". Correct the arguments, or ask an administrator of this gateway."
	case at == Started:
		return "The guardrail " + b.Guardrail + " stopped this call when it continued with more input" + b.because() + ". The call may have partly run; check its effect before you repeat it."
	case at == Executed && method == mcp.ToolsCall:
		return "The tool ran, but the guardrail " + b.Guardrail + " blocked its result" + b.because() + ". Do not repeat a call that changes something; ask an administrator of this gateway."
	case at == Executed:
		return "The server handled the request, but the guardrail " + b.Guardrail + " blocked its response" + b.because() + ". Ask an administrator of this gateway."
	case b.Failed:
		return "Not executed. The guardrail " + b.Guardrail + " could not check this call" + b.because() + ". Try again later, or ask an administrator of this gateway."
	default:
		return "Not executed. The guardrail " + b.Guardrail + " blocked this call" + b.because() + ". If you need it, ask an administrator of this gateway."
	}
}
