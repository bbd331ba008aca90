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
func (h *Handlers) tieToUser(ctx context.Context, c *operation.Call, t *record.Token, handOver bool) (warning string, err error) {
	if t.HasOwnName() {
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
	owner, err := h.accountOwner(c, view, t, handOver)
	t.Owned = owner == ""
	if !t.Owned {
		warning = fmt.Sprintf("the token cannot use the portal or personal keys, and has its own files, because the accounts of %s belong to the token %s; to replace that token, run: mcpraft token rotate %[2]s", t.Principal, owner)
	}
	return warning, err
}

// accountOwner returns the token whose private things the caller would reach if t were its user, or "". That is the
// token with the user's name, or another token of a user who has an account, a home or a process.
func (h *Handlers) accountOwner(c *operation.Call, view *fsm.View, t *record.Token, handOver bool) (string, error) {
	var owner record.Token
	for other, err := range view.Tokens(0, "") {
		switch {
		case err != nil:
			return "", err
		case other.Principal != t.Principal || other.IsDelegated():
		case other.HasOwnName():
			return other.Name, nil
		case other.Name == t.Name: // disconnectHolder and assignHolder protect the user
			return "", nil
		case other.Expires >= owner.Expires:
			owner = other
		}
	}
	isUser := c.Caller.Principal == t.Principal && !c.Caller.Delegated
	if owner.Name == "" || isUser {
		return "", nil
	}
	if !c.HasPassed(adminapi.TimeAt(owner.Expires)) {
		connected, err := hasAccount(view, t.Principal)
		if connected || err != nil {
			return owner.Name, err
		}
	}
	if handOver || h.Laptop { // all tokens of a laptop are one person's
		return "", nil
	}
	busy, err := hasHomeOrProcess(c, view, &owner)
	if busy || err != nil {
		return owner.Name, err
	}
	return "", nil
}

func hasAccount(view *fsm.View, user record.Principal) (bool, error) {
	for of, err := range view.Credentials(0, "") {
		if err != nil {
			return false, err
		}
		_, err = view.Connection(0, record.ConnectionKey{Credential: of.Name, User: user})
		if fault.Of(err) != fault.NotFound {
			return err == nil, err
		}
	}
	return false, nil
}

func hasHomeOrProcess(c *operation.Call, view *fsm.View, t *record.Token) (bool, error) {
	index, err := holdersIn(c, view)
	if err != nil {
		return false, err
	}
	if len(index.homesOf(t.Principal, t.Held())) > 0 {
		return true, nil
	}
	return hasProcess(view, t.Principal)
}
