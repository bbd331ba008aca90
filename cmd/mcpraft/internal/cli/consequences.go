package cli

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// optionalPreviewTimeout limits the wait for a preview on which the change does not depend.
const optionalPreviewTimeout = 5 * time.Second

// ShowConsequences prints what a change destroys or weakens, as the node has derived it.
func (a *App) ShowConsequences(list []adminapi.Consequence) {
	for _, consequence := range list {
		a.Note("warning: %s", consequence.Message)
	}
}

// PreviewChange prints and returns the consequences that r would have. The error can be the rejection of r.
func (a *App) PreviewChange(ctx context.Context, c *adminapi.Client, r adminapi.Request) ([]adminapi.Consequence, error) {
	preview, info, err := c.PreviewChange(ctx, r)
	if err != nil {
		return nil, err
	}
	a.ShowConsequences(preview.Consequences)
	if rejection := preview.Err(); rejection != nil {
		return preview.Consequences, fault.As(rejection).WithDetail("addr", info.Addr)
	}
	return preview.Consequences, nil
}

// A Prompt states when [App.ReviewChange] asks for confirmation. It asks only before accounts are disconnected,
// because no administrator can restore them. The zero Prompt never asks.
type Prompt struct {
	Name string // the text that the user must type
	Yes  bool   // --yes is set

	// Required makes the change fail without a terminal, and if the node cannot preview it. Otherwise the change
	// proceeds in both cases, so that nothing delays the rotation of a leaked secret.
	Required bool
}

// AddFlag adds --yes to cmd.
func (p *Prompt) AddFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&p.Yes, "yes", false, "do not ask for confirmation before accounts are disconnected")
}

// ReviewChange prints the consequences of r, and then asks for confirmation as prompt states. The caller sends r
// if the result is nil.
func (a *App) ReviewChange(ctx context.Context, c *adminapi.Client, r adminapi.Request, prompt Prompt) error {
	mustKnow := prompt.Required && !prompt.Yes
	if !mustKnow {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, optionalPreviewTimeout)
		defer cancel()
	}
	consequences, err := a.PreviewChange(ctx, c, r)
	// Otherwise the request itself reports any error, and the audit log records its denial.
	if err != nil && mustKnow && fault.Of(err) != fault.Forbidden {
		return err
	}
	canAsk := prompt.Name != "" && (prompt.Required || IsTerminal(a.Stdin))
	if !canAsk || !slices.ContainsFunc(consequences, disconnectsAccounts) {
		return nil
	}
	return a.Confirm("disconnect accounts, which no restore undoes", prompt.Name, prompt.Yes)
}

func disconnectsAccounts(c adminapi.Consequence) bool {
	return c.Effect == adminapi.EffectAccountsDisconnected
}
