package people

import (
	"bytes"
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/identity/authserver"
)

func (h *Handlers) signIns(ctx context.Context, c *operation.Call, r *adminapi.SignInsRequest) (none adminapi.Page[adminapi.SignIn], info adminapi.Info, err error) {
	user, err := h.signInUser(ctx, c, r.User)
	if err != nil {
		return none, info, err
	}
	var behind record.ID
	if r.After != "" {
		if behind, err = record.ParseID(r.After); err != nil {
			return none, info, operation.WithField("after", err)
		}
	}
	return operation.List(ctx, c, r.ReadOptions, r.Limit, func(view *fsm.View) iter.Seq2[record.SignIn, error] { return liveSignIns(view, c.Now(), user, behind) },
		operation.Listing[record.SignIn, adminapi.SignIn]{
			Size: func(s *record.SignIn) int { return 2048 + len(strings.Join(s.Scopes, `","`)) },
			Show: adminapi.SignInOf,
			On:   func(*record.SignIn) record.Pattern { return r.About().Pattern() },
			Key:  func(s *record.SignIn) string { return s.ID.String() },
		})
}

// signInUser returns the user that text names, or nil if text is empty. Only an issuer with a URL can
// have sign-ins, so any other result is a mistyped name.
func (h *Handlers) signInUser(ctx context.Context, c *operation.Call, text string) (*record.Principal, error) {
	user, err := h.Names.UserNamed(ctx, c, text)
	if fault.Of(err) == fault.Invalid && lookup.IsUserName(text) && len(h.Names.Issuers) > 0 {
		return nil, err
	}
	if fault.Of(err) == fault.Invalid || user != nil && (auth.CheckURL(user.Issuer) != nil && h.Names.IssuerName(user.Issuer) == "" || user.Subject == "*") {
		return nil, fault.InvalidValue("user", "%.100q: must be one user of an identity provider, as ISSUER#NAME", text).WithHint("to see the users, run: mcpraft auth sign-ins")
	}
	return user, err
}

// liveSignIns lists the sign-ins with an ID greater than behind. A nil user means all users.
func liveSignIns(view *fsm.View, now time.Time, user *record.Principal, behind record.ID) iter.Seq2[record.SignIn, error] {
	return func(yield func(record.SignIn, error) bool) {
		if user == nil {
			for s, err := range view.SignIns(0, behind) {
				if (err != nil || authserver.IsLive(view, now, &s)) && !yield(s, err) {
					return
				}
			}
			return
		}
		own, err := authserver.SignInsOf(view, now, *user)
		if err != nil {
			yield(record.SignIn{}, err)
		}
		slices.SortFunc(own, func(a, b record.SignIn) int { return bytes.Compare(a.ID[:], b.ID[:]) })
		for _, s := range own {
			if bytes.Compare(s.ID[:], behind[:]) > 0 && !yield(s, nil) {
				return
			}
		}
	}
}

func (h *Handlers) signOut(ctx context.Context, c *operation.Call, r *adminapi.SignOutRequest) (result adminapi.SignedOut, info adminapi.Info, err error) {
	if err := operation.RejectOptions(r.WriteOptions, true, true, operation.Idempotent); err != nil {
		return result, info, err
	}
	h.Names.FlushUsers(ctx, c) // for the other spellings of the ID
	user, err := h.signInUser(ctx, c, r.User)
	switch {
	case err != nil:
		return result, info, err
	case r.All && r.ID != "":
		return result, info, fault.New(fault.Invalid, "invalid request: all cannot be used with id")
	case user == nil:
		return result, info, fault.New(fault.Invalid, "invalid request: user is missing").
			AtField("user").
			WithReason(fault.ReasonMissing).
			WithHint("to see the users, run: mcpraft auth sign-ins")
	}
	view, info, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return result, info, err
	}
	live, err := authserver.SignInsOf(view, c.Now(), *user)
	former, formerErr := h.Names.OtherIDs(view, *user)
	for i := 0; i < len(former) && r.ID == "" && err == nil; i++ {
		var more []record.SignIn
		more, err = authserver.SignInsOf(view, c.Now(), former[i])
		live = append(live, more...)
	}
	if view.Close(); err != nil || formerErr != nil {
		return result, info, cmp.Or(err, formerErr)
	}
	if r.ID == "" {
		result.Ended = uint64(len(live))
		if n, err := h.Names.NewResolver(ctx, c); err == nil {
			if warning := n.UnknownUserWarning(record.UserOf(*user).String(), "sign out", ""); warning != "" {
				result.Note = "warning: " + warning
			}
		}
		err = c.Proposer(&info)(ctx, &fsm.SignOutUser{User: *user, All: r.All})
		for i := 0; i < len(former) && err == nil; i++ {
			err = c.Proposer(&info)(ctx, &fsm.SignOutUser{User: former[i], All: r.All})
		}
		if err == nil {
			err = h.Connections.SignOut(ctx, *user, c.Proposer(&info))
		}
		return result, info, err
	}
	i := slices.IndexFunc(live, func(s record.SignIn) bool { return s.ID.String() == r.ID })
	if i < 0 {
		return result, info, fault.New(fault.NotFound, "user %s has no sign-in %.64q", r.User, r.ID).WithHint("to see the IDs, run: mcpraft auth sign-ins")
	}
	err = c.Proposer(&info)(ctx, &fsm.EndSignIns{IDs: []record.ID{live[i].ID}})
	return adminapi.SignedOut{Ended: 1}, info, err
}
