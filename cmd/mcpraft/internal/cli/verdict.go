package cli

import "github.com/mcpraft/mcpraft/server/adminapi"

// VerdictText returns the reason and the next step of v as one line.
func VerdictText(v adminapi.Verdict) string {
	if v.Next == "" {
		return v.Why
	}
	return v.Why + "; run: " + v.Next
}
