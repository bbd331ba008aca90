package roles

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// This file checks the grants to named users, who have no identity provider.

// grantSubject resolves the subject of a grant. token/NAME stands for the user of an API token, unless that
// user has an identity provider.
func (d *proposedChange) grantSubject(field, text string) (string, error) {
	if strings.HasPrefix(text, lookup.TokenPrefix) {
		subject, err := d.resolver.ResolveSubject(field, text)
		if s, _ := record.ParseSubject(subject); err == nil && s.Issuer == record.TokenIssuer {
			return subject, nil
		}
	}
	return d.resolver.Subject(field, lookup.WithKind(text))
}

// tokensOf returns the API tokens of a user without an identity provider. It reads the tokens once per change.
func (d *proposedChange) tokensOf(user record.Principal) ([]record.Token, error) {
	if d.tokens != nil {
		return d.tokens[user], nil
	}
	byUser := make(map[record.Principal][]record.Token)
	_, err := d.resolver.Tokens(func(t *record.Token) bool {
		if t.Principal.Issuer == record.TokenIssuer {
			byUser[t.Principal] = append(byUser[t.Principal], *t)
		}
		return false
	})
	if err != nil {
		return nil, err
	}
	d.tokens = byUser
	return byUser[user], nil
}

// checkNamedGrant checks the new parts of a grant, if its subject is a named user. It warns of the tokens to
// which the grant does not add.
func (d *proposedChange) checkNamedGrant(field string, parts []record.Grant) error {
	subject, _ := record.ParseSubject(parts[0].Subject) // it is valid
	if subject.Issuer != record.TokenIssuer {
		return nil
	}
	user := subject.Principal()
	tokens, err := d.tokensOf(user)
	if err != nil {
		return err
	}
	// A document can precede the token, and an export must apply to an empty cluster.
	if d.Plan == nil && !slices.ContainsFunc(tokens, func(t record.Token) bool { return fsm.IsNamedToken(&t) }) {
		return operation.WithField(field, d.errNoNamedUser(user, tokens))
	}
	for _, t := range tokens {
		switch {
		case !fsm.IsNamedToken(&t) || t.Grants == record.GrantsAdded:
		case t.Grants == record.GrantsWithheld:
			d.caution(fmt.Sprintf("the grant does not add to %s, because a delegate issued its secret; to change that, run as an administrator: mcpraft token rotate %s",
				d.tokenCalled(&t), d.tokenWord(&t)))
		case !d.HasPassed(adminapi.TimeAt(t.Expires)):
			if err := d.checkIssuerCouldGrant(&t, parts); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *proposedChange) errNoNamedUser(user record.Principal, tokens []record.Token) error {
	isService := len(tokens) > 0 && d.CanSeeToken(user.Subject)
	if isService {
		return fault.New(fault.Invalid, "cannot grant a role to %s: it is a service token, which has only its own roles", operation.TokenNamed(user.Subject)).
			WithHint("to add a role to the token, run: mcpraft token roles %s --add ROLE; to give a person a token, run: mcpraft token create NAME --for %s",
				user.Subject, shell.Quote(user.String()))
	}
	return fault.New(fault.Invalid, "cannot grant a role to %s: no API token was created for that user", user).
		WithHint("first run: mcpraft token create NAME --for %s --role ROLE", shell.Quote(user.String()))
}

func (d *proposedChange) tokenCalled(t *record.Token) string {
	if d.CanSeeToken(t.Name) {
		return "the token " + t.Name
	}
	return "a token of " + t.Principal.String()
}

// tokenWord returns the name of t for a command in a hint.
func (d *proposedChange) tokenWord(t *record.Token) string {
	if d.CanSeeToken(t.Name) {
		return t.Name
	}
	return "NAME"
}

// checkIssuerCouldGrant returns an error if a grant would reach somebody who knows the secret of t, and who is
// not allowed to give its role. The secret of t predates the grants to named users, so nothing has checked that.
func (d *proposedChange) checkIssuerCouldGrant(t *record.Token, parts []record.Grant) error {
	var issuer record.Principal
	if i := slices.IndexFunc(t.Creators, func(p record.Principal) bool { return p != t.Principal }); i >= 0 {
		issuer = t.Creators[i]
	}
	isStatic := !fsm.PassesRestrictions(issuer) || slices.Contains(d.resolver.Names.Standing, issuer)
	if isStatic || issuer == d.Caller.Principal {
		return nil
	}
	caller, err := d.storedCaller(issuer)
	if err != nil {
		return err
	}
	rights := d.policy.Of(&caller)
	exceeds := func(part record.Grant) bool { return !d.policy.MayGive(rights, part.Held()) }
	if !slices.ContainsFunc(parts, exceeds) {
		return nil
	}
	return fault.New(fault.Conflict, "cannot grant the role %s to %s: the creator of %s may know its secret, and is not allowed to give that role", parts[0].Role, t.Principal, d.tokenCalled(t)).
		WithHint("replace the secret with: mcpraft token rotate %s; if you trust the creator, run this with the bootstrap token instead: mcpraft token adopt %[1]s", d.tokenWord(t))
}

// storedCaller returns a creator of a token as last seen. An unknown creator has no roles for the admin API.
func (d *proposedChange) storedCaller(id record.Principal) (exchange.Caller, error) {
	if id.Issuer == record.TokenIssuer {
		return simulateTokens(d.resolver, id)
	}
	caller := exchange.Caller{Principal: id, Method: auth.MethodJWT}
	err := d.resolver.Bind(&caller)
	return caller, err
}
