package apply

import (
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// checkNewNames rejects a change that adds a name with stray white space. Only the node can decide
// that, because a name that the object already has must pass.
func (p *applier) checkNewNames(change *adminapi.PlannedChange) error {
	if p.Spec.Force || p.Reverts != "" {
		return nil
	}
	err := notation.CheckNewNames(change.After, change.Before)
	if err == nil {
		return nil
	}
	confirm := "add --force"
	if p.Directory != nil {
		confirm = "run: mcpraft apply --resume --force"
	}
	return fault.New(fault.Invalid, "%v", err).WithHint("%s; if the name is correct, %s", notation.RetypeHint, confirm)
}
