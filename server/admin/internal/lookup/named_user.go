package lookup

import (
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// This file finds named users, who have no identity provider.

// NamedID returns the ID of the named user with the given name.
func NamedID(name string) record.Principal {
	return record.Principal{Issuer: record.TokenIssuer, Subject: name}
}

// IsNamedUser reports whether a named user has this name. It returns false if the caller is not allowed to
// know that.
func (n *Resolver) IsNamedUser(name string) (found bool) {
	if !IsUserName(name) || n.Call.CheckReadsUsers() != nil {
		return false
	}
	_ = n.Read(func(view *fsm.View) error { // the caller reports an unknown name instead
		all, err := view.NamedUsers(0)
		found = slices.ContainsFunc(all, func(u fsm.NamedUser) bool { return u.Principal.Subject == name })
		return err
	})
	return found
}

// MeansNamedUser reports whether text is the bare name of a named user, and cannot mean a user of an identity
// provider. An address can belong to a provider's user who was never seen.
func (n *Resolver) MeansNamedUser(text string) bool {
	hasProvider := len(n.Names.Issuers) > 0
	if hasProvider && strings.Contains(text, "@") || !n.IsNamedUser(text) {
		return false
	}
	others, err := n.FindUsers(text, false)
	return err == nil && len(others) == 0
}

// Person returns the user that text names: a user of an identity provider, or a named user.
func (ns *Names) Person(ctx context.Context, c *operation.Call, text string) (none record.Principal, err error) {
	ns.FlushUsers(ctx, c)
	n, err := ns.NewResolver(ctx, c)
	if err != nil {
		return none, err
	}
	if len(ns.Issuers) == 0 && IsUserName(text) {
		text = NamedID(text).String()
	}
	user, err := ns.UserNamed(ctx, c, text)
	if err != nil {
		return none, err
	}
	if user == nil {
		return none, ErrNoUser
	}

	var isPerson bool
	switch {
	case user.Validate() != nil:
	case user.Issuer == record.TokenIssuer:
		isService, err := n.IsService(*user)
		if err != nil {
			return none, err
		}
		isPerson = !isService
	case !auth.Reserved(user.Issuer):
		isPerson = ns.IssuerName(user.Issuer) != "" || auth.CheckURL(user.Issuer) == nil
	}
	if !isPerson {
		return none, fault.InvalidValue("user", "%.100q: must be a user of an identity provider, or the user of a token that was created with --for", text).
			WithHint("to see the users, run: mcpraft users ls; to see the API tokens, run: mcpraft token ls")
	}
	return *user, nil
}

// IsService reports whether an ID of the issuer record.TokenIssuer belongs to a service, and to no named user.
func (n *Resolver) IsService(id record.Principal) (isService bool, err error) {
	if slices.Contains(n.Names.Standing, id) || !fsm.PassesRestrictions(id) {
		return true, nil
	}
	err = n.Read(func(view *fsm.View) error {
		own, err := operation.Optional(view.Token(0, id.Subject))
		if err != nil || own.Principal != id {
			return err
		}
		all, err := view.NamedUsers(0)
		isService = !slices.ContainsFunc(all, func(u fsm.NamedUser) bool { return u.Principal == id })
		return err
	})
	return isService, err
}

// ReadNamedUser is ReadUser for a result of fsm.View.NamedUsers.
func (ns *Names) ReadNamedUser(view *fsm.View, named fsm.NamedUser) (StoredUser, error) {
	u, err := ns.ReadUser(view, named.Principal)
	u.HasNamedToken = named.HasToken
	return u, err
}
