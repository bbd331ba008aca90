package auth

import (
	"cmp"
	"context"
	"crypto/sha256"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

// This file reads users' names and email addresses from claims.

const (
	emailClaim = "email"
	namesWait  = 2 * time.Second // for a userinfo request that only adds names
)

// verificationClaims report whether the claim email is verified. Entra ID uses the second.
var verificationClaims = []string{"email_verified", "xms_edov"}

// PrincipalIssuer returns the issuer in the IDs of i's users.
func (i *Issuer) PrincipalIssuer() string { return cmp.Or(i.ID, i.Issuer) }

// identity returns the claims that describe the user of a valid token. It omits invalid values.
func (v *verifier) identity(c claims) *record.Identity {
	i := &record.Identity{
		Name:     cleanName(c.textAt(cmp.Or(v.c.NameClaim, "name"))),
		Username: cleanName(cmp.Or(c.textAt("preferred_username"), c.textAt("login"))),
		Issued:   record.Undated,
	}
	if issued, _ := c.GetIssuedAt(); issued != nil && issued.Unix() > 0 {
		i.Issued = v.logTimeAt(issued.Time)
	}
	email := c.textAt(cmp.Or(v.c.EmailClaim, emailClaim))
	if !record.IsEmail(email) || safetext.Escape(email) != email || strings.ContainsFunc(email, safetext.Blank) {
		return i
	}
	if i.Email = record.FoldASCII(email); i.Email == record.FoldASCII(c.textAt(emailClaim)) {
		i.Status = c.emailStatus()
	}
	if v.c.TrustEmail {
		i.Status = cmp.Or(i.Status, record.EmailVerified)
	}
	return i
}

// textAt returns the string at a claim's name or path, or "".
func (c claims) textAt(path string) string {
	raw, _ := c.find(path)
	text, _ := claims{path: raw}.text(path)
	return text
}

// emailStatus returns what the issuer reports about the claim email. Some issuers quote the value.
func (c claims) emailStatus() (status record.EmailStatus) {
	for _, name := range verificationClaims {
		switch strings.ToLower(strings.Trim(string(c[name]), `"`)) {
		case "", "null":
		case "true", "1":
			status = record.EmailVerified
		default:
			return record.EmailUnverified
		}
	}
	return status
}

// cleanName returns a name that a user has chosen as one line of visible characters.
func cleanName(name string) string {
	name = strings.Join(strings.Fields(strings.Map(func(r rune) rune {
		if safetext.Blank(r) {
			return -1
		}
		return r
	}, name)), " ")
	return strings.TrimSpace(safetext.Truncate(name, record.MaxUserName, ""))
}

// subjectIsEmail reports whether users are identified by an address, which providers reassign.
func (v *verifier) subjectIsEmail() bool {
	return v.c.Subject == emailClaim || v.c.Subject == v.c.EmailClaim
}

// checkSubject rejects a subject that is an unverified address.
func (v *verifier) checkSubject(subject, email string, status record.EmailStatus) error {
	if v.subjectIsEmail() && record.FoldASCII(subject) == record.FoldASCII(email) && status == record.EmailUnverified {
		return fault.New(fault.Unauthenticated, "cannot identify the user: %s has not verified the email address", v.c.Name).
			WithHint("verify the address at %s, and sign in again", v.c.Name)
	}
	return nil
}

// accountOf returns the account of a token if the subject does not identify it. An empty client means
// the gateway's client.
func (v *verifier) accountOf(c claims, client string) record.Account {
	sub := c.textAt("sub")
	if !v.subjectIsEmail() || sub == "" {
		return record.Account{}
	}
	return record.Account{Client: sha256.Sum256([]byte(cmp.Or(client, v.c.Login.ClientID))), Sub: sha256.Sum256([]byte(sub))}
}

// separateEmails removes the claims that would verify one document's address once info is merged
// into c, whose claims take precedence.
func separateEmails(c, info claims) {
	discard := info
	if _, has := c[emailClaim]; !has {
		discard = c
	} else if record.FoldASCII(c.textAt(emailClaim)) == record.FoldASCII(info.textAt(emailClaim)) {
		return
	}
	for _, name := range verificationClaims {
		delete(discard, name)
	}
}

// withNames returns the identity in an ID token's claims, and adds a missing name or address from the
// userinfo endpoint. It ignores failures, and changes no claim that authorizes the user.
func (v *verifier) withNames(ctx context.Context, c claims, accessToken string) *record.Identity {
	own := v.identity(c)
	unconfirmed := v.subjectIsEmail() && c.emailStatus() == record.EmailUnknown // even with trust_email
	if own.Name+own.Username != "" && own.Status != record.EmailUnknown && !unconfirmed || oauth.HasCompleteIDTokens(v.c.Issuer) {
		return own
	}
	ctx, cancel := context.WithTimeout(ctx, namesWait)
	defer cancel()
	server, err := v.metadata(ctx)
	if err != nil || server.UserInfoURL == "" {
		return own
	}
	var info claims
	if _, err := oauth.GetAs(ctx, v.idp.http, server.UserInfoURL, accessToken, &info); err != nil || info.textAt("sub") != c.textAt("sub") {
		return own
	}
	more := record.User{Identity: *v.identity(info)}
	more.Identity.Issued = 0
	merged := more.IdentityWith(*own)
	merged.Issued = own.Issued
	if c.emailStatus() == record.EmailUnknown && merged.Email == more.Identity.Email && more.Identity.Status == record.EmailUnverified {
		merged.Status = record.EmailUnverified
	}
	return &merged
}
