package useraccount

import (
	"errors"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// This file builds the commands with which an administrator repairs a login.

// clientHint returns the command that replaces a client which the token endpoint rejects.
func clientHint(alias string, c *record.Credential) string {
	command := "mcpraft upstreams set " + alias + " --login " + modeOf(c)
	switch c.Login.Registration {
	case record.RegistrationManual:
		command += " --client-secret-file FILE"
	case record.RegistrationDocument: // Configure would reuse the client
		command += " --unset login"
	}
	return command
}

// registerHint returns the command that registers a dynamic client in any case, and retains the other settings.
func registerHint(alias string, c *record.Credential) string {
	command := clientHint(alias, c) + " --unset login --registration dynamic" + flags("issuer", c.Login.Issuer)
	if c.Login.OmitResource {
		command += " --omit-resource"
	} else if c.Resource != "" {
		command += flags("resource", c.Resource)
	}
	return command + flags("scope", c.Scopes...) + flags("auth-param", c.Login.Params...)
}

func resourceHint(alias string) string { return "mcpraft upstreams set " + alias + " --omit-resource" }

// offlineHint returns the command that requests a refresh token, or "" if login has one or has requested one.
func offlineHint(alias string, c *record.Credential, login *record.Connection) string {
	if c.Kind != record.CredentialLogin || login.Tokens.Refreshable || slices.Contains(c.Scopes, oauth.OfflineAccess) || oauth.IsGoogle(c.Login.Issuer) {
		return ""
	}
	return offlineCommand(alias, c, login)
}

func offlineCommand(alias string, c *record.Credential, login *record.Connection) string {
	scopes := c.Scopes
	if len(scopes) == 0 {
		scopes = login.Scopes
	}
	return "mcpraft upstreams set " + alias + flags("scope", union(scopes, []string{oauth.OfflineAccess})...)
}

// explainExpiry adds the cause to the error for an access token that has ended and cannot be refreshed.
func explainExpiry(e *fault.Error, alias string, s *snapshot) *fault.Error {
	if command := offlineHint(alias, s.credential, &s.rec); command != "" {
		e.Hint += "; the login has no refresh token; if the provider supports offline_access, an administrator can run: " + command
	}
	return e
}

// retryHint returns the hint for a login that has failed for reason. Providers reject the parameter resource
// with any code. The gateway never omits it by itself, because it binds a token to one server.
func retryHint(t *Target, reason any) string {
	const retry = "start the login again"
	err, _ := reason.(error)
	denied, _ := errors.AsType[*oauth.DeniedError](err)
	_, responded := errors.AsType[*oauth.Error](err)
	byUser := denied != nil && *denied == oauth.DeniedError{Code: "access_denied"}
	if slices.Contains(t.Credential.Scopes, oauth.OfflineAccess) && oauth.WithholdsOfflineAccess(err) {
		return "have the provider allow the requested scopes; if it withholds only offline_access, connect in the portal, which then omits it"
	}
	if t.Credential.Resource == "" || denied == nil && !responded || byUser {
		return retry
	}
	return retry + "; if the provider rejects the parameter resource, an administrator can run: " + resourceHint(t.Upstream.Alias)
}

// flags returns a flag for each of values, with a leading space.
func flags(name string, values ...string) (text string) {
	for _, value := range values {
		text += " --" + name + " " + shell.Quote(value)
	}
	return text
}
