package roles

import (
	"cmp"
	"context"
	"fmt"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Offboarding returns the command that blocks a user, revokes the user's tokens and removes grants.
func (h *Handlers) Offboarding(ctx context.Context, c *operation.Call, user record.Principal, grants []fsm.GrantID, r *adminapi.OffboardSpec) (*fsm.ChangeAccess, error) {
	block := adminapi.BlockSpec{Subject: record.UserOf(user).String(), Reason: cmp.Or(r.Reason, record.OffboardingReason)}
	d, _, err := h.newProposedChange(ctx, c, &adminapi.ChangeAccessRequest{Blocks: []adminapi.BlockSpec{block}, Force: r.Force})
	if err != nil {
		return nil, operation.WithoutField("blocks[0]", err)
	}
	offboarding := record.Block{Subject: block.Subject, Reason: block.Reason, Kind: record.BlockOffboarding}
	if at, ok := d.block(block.Subject); ok && d.blocks[at].Until == 0 && r.Reason == "" {
		offboarding.Reason = d.blocks[at].Reason
	}
	d.command.PutBlocks, d.command.Revoke, d.command.RemoveGrants = []record.Block{offboarding}, &user, grants
	return &d.command, h.checkAdminRemains(d)
}

// staysOffboarded reports whether subject is an offboarded user, whose block d must leave as it is. It
// adds a warning if so.
func (d *proposedChange) staysOffboarded(subject string) (offboarded bool, err error) {
	err = d.resolver.Read(func(view *fsm.View) (err error) {
		offboarded, err = view.IsOffboarded(0, subject)
		return err
	})
	if offboarded {
		d.caution(StaysOffboardedWarning(d.resolver.Short(subject)))
	}
	return offboarded, err
}

func StaysOffboardedWarning(subject string) string {
	return fmt.Sprintf("%s stays offboarded; to end that, run: mcpraft auth unblock %s --force", subject, shell.Quote(subject))
}
