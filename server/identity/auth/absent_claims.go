package auth

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// ClaimSettings names the settings with which providers add a claim.
const ClaimSettings = "Keycloak: a mapper with Add to ID token and Add to access token; Entra ID: Token configuration; " +
	"Okta: the claims under Sign On or of the authorization server; Auth0: a post-login Action"

// ExpectedClaims returns the claims that i should send for its users, apart from the subject. Many providers lack
// the default claims for groups and addresses, so these count only if one of rules needs them.
func (i *Issuer) ExpectedClaims(rules []fsm.RuleSubject) (names []string) {
	isNamed := func(kind record.SubjectKind) bool {
		return slices.ContainsFunc(rules, func(r fsm.RuleSubject) bool {
			return r.Kind == kind && r.Issuer == i.PrincipalIssuer() && !i.IsClaimValue(r.Name)
		})
	}
	if i.Groups != "" && !i.HasDirectoryGroups() && !i.IsGitHub() && (i.Groups != "groups" || isNamed(record.SubjectGroup)) {
		names = append(names, i.Groups)
	}
	if i.EmailClaim != "" || isNamed(record.SubjectEmail) {
		names = append(names, cmp.Or(i.EmailClaim, emailClaim))
	}
	return append(names, i.Claims...)
}

// ArrivedClaims returns the claims that had a value when a user was last seen. It can repeat a claim.
func (i *Issuer) ArrivedClaims(u *record.User, seen *record.Presence) (names []string) {
	if u.Identity.Email != "" || len(u.Addresses) > 0 {
		names = append(names, cmp.Or(i.EmailClaim, emailClaim))
	}
	for _, group := range namesIn(seen.Groups) {
		if claim, _, _ := strings.Cut(group, "="); i.IsClaimValue(group) {
			names = append(names, claim)
		} else {
			names = append(names, i.Groups)
		}
	}
	return names
}
