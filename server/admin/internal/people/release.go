package people

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func (h *Handlers) releaseAddress(ctx context.Context, c *operation.Call, r *adminapi.ReleaseAddressRequest) (result adminapi.ReleasedAddress, info adminapi.Info, err error) {
	if err := operation.RejectOptions(r.WriteOptions, true, true, "preview it with dry_run instead"); err != nil {
		return result, info, err
	}
	n, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return result, info, err
	}
	named, err := n.AddressesNamed(r.Address)
	if err == nil && len(named) == 0 {
		err = fault.New(fault.Invalid, "invalid address %.100q: must be ADDRESS or email:ISSUER#ADDRESS", r.Address).WithHint("to see the addresses, run: mcpraft users ls")
	}
	if err != nil {
		return result, info, err
	}
	from, err := n.FindUser(r.Address)
	if err != nil {
		return result, info, err
	}
	command := &fsm.ReleaseAddress{Email: named[0].Name, From: from}
	isID := record.FoldASCII(from.Subject) == command.Email
	result = adminapi.ReleasedAddress{Address: command.Email, DryRun: r.DryRun, From: adminapi.Principal(from)}
	err = n.Read(func(view *fsm.View) (err error) {
		address := record.Subject{Kind: record.SubjectEmail, Issuer: from.Issuer, Name: command.Email}
		subjects, err := h.Names.OtherSubjects(view, address)
		if err != nil {
			return err
		}
		for _, subject := range append(subjects, address.String()) {
			if b, err := view.Block(0, subject); err == nil && !c.HasPassed(adminapi.TimeAt(b.Until)) {
				return fault.New(fault.Conflict, "cannot release %s: it is blocked, and the block would pass from its owner to the next user", command.Email).
					WithHint("block the owner's ID instead: mcpraft auth block %s && mcpraft auth unblock %s", shell.Quote(n.ShortID(from)), shell.Quote(n.Short(b.Subject)))
			}
		}
		if !isID {
			if command.To, err = latestClaimant(view, from, command.Email); err != nil {
				return err
			}
		}
		result.Rules, err = lookup.RulesNaming(c, view, func(s record.Subject) bool {
			return s == address || isID && s == record.UserOf(from)
		})
		return err
	})
	if command.To.Subject != "" {
		result.To = new(adminapi.Principal(command.To))
	}
	if err == nil && isID {
		info, result.Removed, err = h.vacateID(ctx, c, from, r.DryRun)
	}
	if err != nil || r.DryRun {
		return result, info, err
	}
	err = c.Proposer(&info)(ctx, command)
	return result, info, err
}

// vacateID removes what a user holds before another account gets the same ID.
func (h *Handlers) vacateID(ctx context.Context, c *operation.Call, user record.Principal, dryRun bool) (adminapi.Info, *adminapi.Offboarded, error) {
	held, info, err := h.readHoldings(ctx, c, user, h.otherIDsOfAccount)
	if err != nil {
		return info, nil, err
	}
	if stopped := held.report.Stopped; len(stopped) > 0 {
		return info, nil, fault.New(fault.Conflict, "cannot release the address: its user created the API tokens %s, which would pass to the next user", operation.AbbreviateList(stopped)).
			WithHint("rotate or revoke them first, with mcpraft token rotate or mcpraft token revoke")
	}
	held.report.Grants = []string{} // the result lists them as rules that remain
	held.report.DryRun = dryRun
	if dryRun {
		return info, &held.report, nil
	}
	if err := c.Proposer(&info)(ctx, &fsm.SignOutUser{User: user, All: true}); err != nil {
		return info, nil, err
	}
	if unfinished := h.cleanUp(ctx, c, user, h.otherIDsOfAccount, &info); len(unfinished) > 0 {
		return info, nil, fault.New(fault.Unavailable, "cannot release the address: %s", unfinished[0]).WithHint("run the command again")
	}
	for _, u := range held.former {
		if u.Principal.Issuer == user.Issuer && u.Known() {
			if err := c.Proposer(&info)(ctx, &fsm.ReleaseAddress{Email: record.FoldASCII(user.Subject), From: u.Principal}); err != nil {
				return info, nil, err
			}
		}
	}
	return info, &held.report, nil
}

// otherIDsOfAccount is like allOtherIDs, but omits the spelling that the next user can already have.
func (h *Handlers) otherIDsOfAccount(view *fsm.View, user record.Principal) ([]record.Principal, error) {
	ids, err := h.allOtherIDs(view, user)
	if err != nil {
		return nil, err
	}
	return lookup.WithoutOtherAccounts(view, user, ids)
}

// latestClaimant returns the user other than owner who last presented a verified address, if any.
func latestClaimant(view *fsm.View, owner record.Principal, email string) (latest record.Principal, err error) {
	var issued record.LogTime
	for m, err := range view.SearchUsers(0, email, "") {
		if err != nil {
			return latest, err
		}
		u, err := view.User(0, m.User)
		if err != nil {
			return latest, err
		}
		if m.User != owner && m.User.Issuer == owner.Issuer && u.Identity.VerifiedEmail() == email && u.Identity.Issued >= issued {
			latest, issued = m.User, u.Identity.Issued
		}
	}
	return latest, nil
}
