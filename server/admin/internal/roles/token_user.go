package roles

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
)

// resolveTokenUser replaces an email address in the user of a new token with the ID of its owner, if
// byAddress is set. Any other user keeps the literal meaning. The result is a warning, or "".
func (h *Handlers) resolveTokenUser(ctx context.Context, c *operation.Call, t *record.Token, byAddress bool) (warning string, err error) {
	n, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return "", err
	}
	text, retained := t.Principal.String(), false
	if t.Principal.Issuer == record.TokenIssuer {
		if text = t.Principal.Subject; !lookup.IsBareAddress(text) || len(h.Names.Issuers) == 0 {
			return "", nil
		}
	} else if !strings.HasPrefix(text, string(record.SubjectEmail)+":") {
		return cmp.Or(n.LockoutWarning(t.Principal), n.UnknownUserWarning(record.UserOf(t.Principal).String(), "act as", "--for")), nil
	}
	_ = n.Read(func(view *fsm.View) error { // a new secret must not change the user of an existing token
		old, err := view.Token(0, t.Name)
		retained = err == nil && old.Principal == t.Principal
		return nil
	})
	if byAddress && !retained && n.Call.CheckReadsUsers() == nil {
		owners, err := n.FindUsers(text, false)
		if err == nil && t.Principal.Issuer == record.TokenIssuer {
			err = n.CheckOneMeaning(t.Principal, owners)
		} else if fault.Of(err) == fault.Invalid {
			err = nil
		}
		if err != nil {
			return "", err
		}
		if len(owners) > 0 {
			t.Principal, err = n.FindUser(text)
			return n.LockoutWarning(t.Principal), err
		}
	}
	return fmt.Sprintf("warning: the token acts as %s, not as a user of an identity provider, so offboarding the address does not end it; to name a user, pass --for ISSUER#SUBJECT", t.Principal), nil
}
