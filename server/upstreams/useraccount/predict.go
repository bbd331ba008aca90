package useraccount

import (
	"cmp"
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
)

// Undiscovered stands for a URL that only the provider can supply.
const Undiscovered = "https://discovered.invalid"

// Predict is like Configure, but contacts no server. It returns the settings of old if s asks for
// nothing else, and otherwise a credential that shows what s changes. The result is for comparison
// and must not be stored.
func (m *Manager) Predict(s Setup, old *record.Credential) (record.Credential, error) {
	if s.IDJAG {
		return m.configureIDJAG(context.Background(), s, old, false)
	}
	c := record.Credential{Name: s.Name, Kind: record.CredentialLogin, TokenURL: Undiscovered, ClientID: Undiscovered, Login: record.Login{
		Issuer: Undiscovered, AuthorizeURL: Undiscovered, RegisterURL: Undiscovered, Registration: record.RegistrationDynamic, AuthMethod: oauth.AuthNone,
	}}
	if old.Kind == record.CredentialLogin && !old.Login.Explicit && (s.Client.ID != "") == (old.Login.Registration == record.RegistrationManual) {
		c = *old
	}
	l := &c.Login
	if len(s.Scopes) > 0 && !sameExcept(s.Scopes, c.Scopes, "offline_access") {
		gainsScopes := len(union(c.Scopes, s.Scopes)) > len(c.Scopes)
		if gainsScopes && l.Registration == record.RegistrationDynamic { // a client is registered for its scopes
			c.ClientID = Undiscovered
			l.Generation = 0 // it is not a renewal, which would retain the accounts
		}
		c.Scopes = union(s.Scopes)
	}
	if !sameExcept(s.Params, l.Params, "prompt=consent", "access_type=offline") {
		l.Params = s.Params
	}
	if s.Client.ID != "" {
		c.ClientID, l.Registration = s.Client.ID, record.RegistrationManual
	}
	c.Resource, l.Issuer, l.RedirectURL = cmp.Or(s.Resource, c.Resource), cmp.Or(s.Issuer, l.Issuer), m.CallbackURL(s.Alias)
	if l.OmitResource = s.OmitResource; l.OmitResource {
		c.Resource = ""
	}
	l.Registration, l.AuthMethod = cmp.Or(s.Registration, l.Registration), cmp.Or(s.Client.AuthMethod, l.AuthMethod)
	if l.Registration == record.RegistrationDynamic {
		l.RegisterURL = cmp.Or(l.RegisterURL, Undiscovered)
	}
	err := CheckParams(s.Params)
	if err == nil && s.Client.Secret != "" {
		err = m.setClient(&c, oauth.Client{ID: c.ClientID, Secret: s.Client.Secret, AuthMethod: l.AuthMethod})
	}
	return c, err
}

// sameExcept reports whether two sets are equal apart from the values that discovery adds or removes.
func sameExcept(x, y []string, discovered ...string) bool {
	x, y = union(x, discovered), union(y, discovered)
	return len(x) == len(y) && len(union(x, y)) == len(x)
}
