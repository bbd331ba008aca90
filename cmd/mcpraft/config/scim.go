package config

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// maxSCIMTokens allows the old and the new token during a rotation.
const maxSCIMTokens = 2

// IssuerSCIM lets an issuer provision users and groups.
type IssuerSCIM struct {
	TokenFile string `yaml:"token_file" path:"secret" read:"use" help:"File with the bearer token of the issuer's SCIM client: at least 32 characters, or two such lines during a rotation. Must not be readable by other users. Empty: SCIM is disabled."`
	Groups    string `yaml:"groups" help:"Attribute that names SCIM groups in rules: displayName or externalId. A provisioned user's groups then replace the groups claim. Empty: use the groups claim."`
	Required  bool   `yaml:"required" help:"Deny this issuer's users who are not provisioned. Set it after the first synchronization."`
}

func (l *loader) checkSCIM(issuerAt string, i Issuer) {
	at, s := issuerAt+".scim", i.SCIM
	switch {
	case s == IssuerSCIM{}:
		return
	case s.TokenFile == "":
		l.missing(at+".token_file", at, "generate a token with: openssl rand -hex 32", "the identity provider must authenticate")
	default:
		l.checkPath(at+".token_file", s.TokenFile)
	}
	for _, name := range slices.Sorted(maps.Keys(l.config.Auth.Issuers)) {
		if "auth.issuers."+name < issuerAt && s.TokenFile != "" && l.config.Auth.Issuers[name].SCIM.TokenFile == s.TokenFile {
			l.addProblem(at+".token_file", "generate a token for each issuer with: openssl rand -hex 32", "issuer %s has the same file, so each provider could change the other's users", name)
		}
	}
	if s.Groups != "" && s.Groups != auth.SCIMGroupsByName && s.Groups != auth.SCIMGroupsByExternalID {
		l.addProblem(at+".groups", "use externalId with Entra ID, and displayName with Okta or authentik", "%q is neither displayName nor externalId", s.Groups)
	}
	if oauth.IsEntraTenant(i.Issuer) && i.Claims.Subject != "oid" {
		l.addProblem(at+".token_file", "set "+issuerAt+".claims.subject: oid, and map objectId to externalId",
			"Entra ID cannot send the claim %s through SCIM, so a deactivation would match no user", cmp.Or(i.Claims.Subject, "sub"))
	}
}

func (s IssuerSCIM) options() *auth.SCIM {
	if s.TokenFile == "" {
		return nil
	}
	return &auth.SCIM{Tokens: s.readTokens, Groups: s.Groups, Required: s.Required}
}

func (s IssuerSCIM) readTokens() ([]string, error) {
	if err := checkPrivate(s.TokenFile); err != nil {
		return nil, err
	}
	text, err := savedfile.Value(s.TokenFile, maxSecretBytes)
	if err != nil {
		return nil, fileFault(err)
	}
	var tokens []string
	valid := true
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			tokens = append(tokens, line)
			valid = valid && len(line) >= minSecretBytes && checkPlainText(line) == nil && !strings.ContainsAny(line, " \t")
		}
	}
	if !valid || len(tokens) == 0 || len(tokens) > maxSCIMTokens {
		return nil, fault.New(fault.Invalid, "%s must have one or two lines, each with a token of at least %d characters", s.TokenFile, minSecretBytes).
			WithHint("generate a token with: openssl rand -hex 32")
	}
	return tokens, nil
}
