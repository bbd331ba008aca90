package useraccount

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// An idToken is the part of secrets that holds a user's verified ID token. It is zero if an older release
// has stored the tokens, and for a connection to an upstream.
type idToken struct {
	ID      string         `cbor:"3,keyasint,omitempty"`
	IDUntil record.LogTime `cbor:"4,keyasint,omitempty"` // when to stop sending ID
	NoID    bool           `cbor:"5,keyasint,omitempty"` // the sign-in had no ID token that could be stored
}

// after returns the ID token to store for a successful response that was requested at asked. OpenID Connect
// does not require a new ID token at a refresh, so the old token remains until it expires.
func (old idToken) after(token oauth.Token, asked time.Time) idToken {
	if life := token.IDLifetime(asked); life > 0 {
		return idToken{ID: token.ID, IDUntil: record.LogTimeAt(asked.Add(life - min(life/5, 30*time.Second)))}
	}
	if !old.valid(asked) {
		return idToken{IDUntil: record.LogTimeAt(asked), NoID: old.NoID}
	}
	return old
}

func (t idToken) valid(now time.Time) bool { return t.ID != "" && now.Before(t.IDUntil.Time()) }

// renewable reports whether a refresh of c may return an ID token. It is false after a refresh that returned
// none although one was due, so that calls do not repeat that refresh.
func (t idToken) renewable(c *record.Connection) bool {
	return c.Tokens.Refreshable && (t.IDUntil == 0 || c.Tokens.Issued < t.IDUntil || c.Refresh.Failures > 0)
}

// SignedIn reports whether c, a user's connection to the identity provider, can serve the credential of t
// without a new sign-in.
func (m *Manager) SignedIn(t *Target, c *record.Connection) bool {
	if c.Login == 0 || c.NeedsLogin || !t.Credential.UsesIDJAG() {
		return c.Login != 0 && !Unusable(c)
	}
	s, err := m.open(c)
	return err == nil && (s.valid(time.Now()) || s.renewable(c))
}

// currentIDToken returns the user's ID token. If the token is missing or has expired, it waits for the
// cluster's refresh. rejected is "", or a token that the provider has rejected. That token is returned again
// if no other is available.
func (a *Account) currentIDToken(ctx context.Context, alias, rejected string) (string, error) {
	const maxWaits = 2 // the first wait can join a refresh of earlier tokens
	for waits := 0; ; waits++ {
		s, err := a.current(alias)
		if err != nil {
			return "", err
		}
		valid := s.id.valid(time.Now())
		forced := valid && s.id.ID == rejected && waits == 0 && s.rec.Tokens.Refreshable && !s.justForced()
		switch {
		case forced:
		case valid:
			return s.id.ID, nil
		case s.id.NoID && !s.id.renewable(&s.rec):
			return "", exchange.Login{}.Required("upstream %q needs your ID token, but the identity provider issued none, or its tokens exceed %d KiB", alias, maxSecrets>>10).
				WithHint("ask an administrator to put fewer claims in the tokens, or to use --login personal for this upstream")
		case !s.id.renewable(&s.rec):
			return "", a.m.accountError(alias, s, false, "needs a new sign-in at the identity provider")
		case waits == maxWaits:
			return "", refreshError(alias, "the identity provider returned no usable ID token")
		}
		if err := a.awaitRefresh(ctx, alias, s, forced); err != nil {
			return "", err
		}
	}
}
