package adminapi

import (
	"context"
	"encoding/json"
)

// A LineSpec is the line that starts a package, as an administrator has pasted it.
type LineSpec struct {
	// An npx, uvx or equivalent line, as it would be typed in a shell. It can start with variables.
	Line string `json:"line,omitempty"`

	// The line after a shell has split it, instead of line. Without either, only the variables are converted.
	Words []string `json:"words,omitempty"`

	Variables []string `json:"variables,omitempty"` // as NAME=VALUE; they override those in the line
	Known     []string `json:"known,omitempty"`     // the names of the package's other variables, to which a value can refer

	// The package that the upstream runs now. Its version stays, unless the line has another package or an exact version.
	Current string `json:"current,omitempty"`
}

type lineRequest struct {
	ReadOptions
	LineSpec `body:"json"`
}

func (*lineRequest) op() Op          { return OpPlanEntry }
func (*lineRequest) About() Resource { return own }

// PlanLine has a node convert a line, and decodes the package into launch. It saves nothing.
func (c *Client) PlanLine(ctx context.Context, line LineSpec, launch any) error {
	type plan struct {
		Launch json.RawMessage `json:"launch"`
	}
	result, _, err := call[plan](ctx, c, &lineRequest{LineSpec: line})
	if err != nil {
		return err
	}
	return json.Unmarshal(result.Launch, launch)
}
