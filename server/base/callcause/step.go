package callcause

// A Step describes what an operator can do about a failure.
type Step struct {
	Advice        string // introduces Command, if there is one
	Command       string // for a shell; can be empty
	RecordsErrors bool   // Command makes the audit log record the server's error messages
}

// Run returns the step "LEAD run: COMMAND".
func Run(lead, command string) Step {
	return Step{Advice: lead + " run:", Command: command}
}

// String returns the advice and the command as one line.
func (s Step) String() string {
	if s.Command == "" {
		return s.Advice
	}
	return s.Advice + " " + s.Command
}
