package roles

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// resolveTokenUser replaces an email address or a bare subject in the user of a new token with the ID of the
// provider's user whom it names, if lookUp is set. In a cluster with a provider, it rejects a user who is neither
// under a configured issuer nor literal, because no person's access would limit the token. The result is a warning, or "".
func (h *Handlers) resolveTokenUser(ctx context.Context, c *operation.Call, spec *adminapi.TokenSpec, t *record.Token, lookUp bool) (warning string, err error) {
	n, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return "", err
	}
	text, isBare := t.Principal.String(), t.Principal.Issuer == record.TokenIssuer
	isAddress, hasProvider := strings.HasPrefix(text, string(record.SubjectEmail)+":"), len(h.Names.Issuers) > 0
	if isBare {
		if text = t.Principal.Subject; spec.User == nil || spec.LiteralUser || !hasProvider {
			return "", nil
		}
	} else if !isAddress && (!hasProvider || h.Names.IssuerName(t.Principal.Issuer) != "") {
		return cmp.Or(n.LockoutWarning(t.Principal), n.UnknownUserWarning(record.UserOf(t.Principal).String(), "act as", "--for")), nil
	}
	var retained bool
	_ = n.Read(func(view *fsm.View) error { // a new secret must not change the user of an existing token
		old, err := view.Token(0, t.Name)
		retained = err == nil && old.Principal == t.Principal
		return nil
	})
	if retained {
		return "", nil
	}
	reason := "a document or a caller without users.read cannot look up a name or an address"
	if !isBare && !isAddress {
		reason = "its issuer is not configured"
	} else if lookUp && c.CheckReadsUsers() == nil {
		owners, err := n.FindUsers(text, false)
		if err == nil && isBare && (len(owners) > 0 || lookup.IsBareAddress(text)) {
			err = n.CheckOneMeaning(t.Principal, owners)
		}
		if err != nil {
			return "", err
		}
		if len(owners) > 0 {
			t.Principal, err = n.FindUser(text)
			return n.LockoutWarning(t.Principal), err
		}
		reason = "no known user has that verified address or subject"
	}
	return "", fault.InvalidValue("user", "%.100q: %s", text, reason).
		WithHint("pass --for %s#SUBJECT (see mcpraft users ls); for a user without an identity provider, pass --for mcpraft#NAME (in the API, also set literal_user)",
			cmp.Or(strings.Join(slices.Sorted(maps.Keys(h.Names.Issuers)), "#SUBJECT or "), "ISSUER"))
}

// tieToUser sets Limited and Owned in a token that gets a new secret. The result is a warning, or "".
func (h *Handlers) tieToUser(ctx context.Context, c *operation.Call, t *record.Token) (warning string, err error) {
	if t.Principal == (record.Principal{Issuer: record.TokenIssuer, Subject: t.Name}) {
		return "", nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return "", err
	}
	defer view.Close()
	if t.Principal.Issuer != record.TokenIssuer {
		u, err := view.UserOrNew(0, t.Principal)
		t.Limited = t.Limited || h.Names.Binder.IsProviderUser(&u)
		return "", err
	}
	if slices.Contains(h.Names.Standing, t.Principal) {
		return "", nil
	}
	owner, err := accountOwner(view, &c.Caller, t)
	if t.Owned = owner == ""; !t.Owned {
		warning = fmt.Sprintf("the token cannot use the portal or personal keys, because the accounts of %s belong to the token %s; to replace that token, run: mcpraft token rotate %[2]s", t.Principal, owner)
	}
	return warning, err
}

// accountOwner returns the token whose accounts the caller would reach if t were its user, or "". That is the
// token with the user's name, or a valid token of a user who has connected an account.
func accountOwner(view *fsm.View, caller *exchange.Caller, t *record.Token) (name string, err error) {
	for other, err := range view.Tokens(0, "") {
		switch {
		case err != nil:
			return "", err
		case other.Principal != t.Principal || auth.HolderOf(&other).Delegated:
		case other.Name == t.Principal.Subject:
			return other.Name, nil
		case other.Name == t.Name: // disconnectHolder protects the accounts
			return "", nil
		case other.Expires > view.Meta().LogTime:
			name = other.Name
		}
	}
	if name == "" || caller.Principal == t.Principal && !caller.Delegated {
		return "", nil
	}
	for of, err := range view.Credentials(0, "") {
		if err == nil {
			_, err = view.Connection(0, record.ConnectionKey{Credential: of.Name, User: t.Principal})
		}
		if fault.Of(err) != fault.NotFound {
			return name, err
		}
	}
	return "", nil
}
