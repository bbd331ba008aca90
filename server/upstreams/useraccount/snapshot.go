package useraccount

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/raftnode"
)

// A snapshot is a connection and its credential at one point in time. It is immutable.
type snapshot struct {
	credential *record.Credential
	rec        record.Connection // zero if there is no valid connection
	account    *Account          // nil if the user has to log in
	value      string            // the header value or API key; "" if a refresh must come first
	id         idToken
	offsets    record.ClockOffsets // convert the log times of rec and credential
}

// snapshot returns the current state of a connection on this replica.
func (m *Manager) snapshot(key record.ConnectionKey) (*snapshot, error) {
	m.mu.RLock()
	e := m.entries[key.Encode()]
	m.mu.RUnlock()
	if e != nil {
		if s := e.loaded.Load(); s != nil {
			return s, nil
		}
	}
	e, changed := m.hold(key)
	defer m.release(e)
	for {
		s, err := m.load(key)
		if err != nil {
			return nil, err
		}
		var current bool
		if changed, current = m.install(e, s, changed); current {
			return s, nil
		}
	}
}

// load reads and decrypts a connection. The result has no account yet.
func (m *Manager) load(key record.ConnectionKey) (s *snapshot, err error) {
	s = new(snapshot)
	if s.credential, err = m.credential(key.Credential); err != nil {
		return nil, err
	}
	err = m.read(context.Background(), raftnode.Any, func(view *fsm.View) (err error) {
		s.offsets = view.Meta().ClockOffsets
		s.rec, err = view.Connection(0, key)
		return err
	})
	if fault.Of(err) == fault.NotFound || err == nil && !s.rec.ValidFor(s.credential) {
		return &snapshot{credential: s.credential}, nil
	}
	if err != nil {
		return nil, err
	}
	secrets, err := m.open(&s.rec)
	if err != nil && fault.Of(err) != fault.Unavailable {
		m.c.Logger.Error("cannot decrypt a connection; its user has to log in again", "credential", key.Credential, "error", err)
		s.rec.NeedsLogin, err = true, nil
	}
	s.value, s.id = headerValue(s.credential, secrets.Access), secrets.idToken
	return s, err
}

// install caches s, unless the connection has changed since the signal was taken. In that case it
// returns the signal for the next attempt.
func (m *Manager) install(e *entry, s *snapshot, signal <-chan struct{}) (next <-chan struct{}, current bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e.changed != signal {
		return e.changed, false
	}
	usable := s.rec.Login != 0 && !s.rec.NeedsLogin
	if a := e.account; a != nil && (!usable || a.login != s.rec.Login || a.created != s.rec.Created) {
		a.end()
		e.account = nil
	}
	if usable {
		if e.account == nil {
			e.account = newAccount(m, e, &s.rec)
		}
		s.account = e.account
		e.loaded.Store(s)
	}
	return nil, true
}

// headerValue returns what the upstream receives for an access token or API key.
func headerValue(c *record.Credential, secret string) string {
	if c.Basic && secret != "" {
		return c.BasicValue(secret)
	}
	bare := c.Kind == record.CredentialKey && (!strings.EqualFold(c.Header, "Authorization") || strings.Contains(secret, " "))
	if bare || secret == "" {
		return secret
	}
	return "Bearer " + secret
}

// refreshWindow returns when the access token enters the last fifth of its life, and when to stop
// sending it. Both are zero if the expiry is unknown.
func (s *snapshot) refreshWindow() (from, until time.Time) {
	t := &s.rec.Tokens
	if t.Expires == 0 {
		return from, until
	}
	expires := t.Expires.Time()
	life := expires.Sub(t.Issued.Time())
	return expires.Add(-life / 5), expires.Add(-min(life/20, 10*time.Second)) // it must survive the trip
}

// expired reports whether the access token is missing, or too old to be sent.
func (s *snapshot) expired(now time.Time) bool {
	_, until := s.refreshWindow()
	return s.value == "" || !until.IsZero() && now.After(until)
}

// mayPredateClient reports whether the tokens may belong to a dynamic client that has been replaced.
func (s *snapshot) mayPredateClient() bool {
	return s.credential.Login.Registration == record.RegistrationDynamic && s.rec.Tokens.Issued < s.offsets.Date(s.credential.Updated)
}

// secrets is the plaintext of record.Tokens.Sealed (docs/format/connections.md).
type secrets struct {
	Access  string `cbor:"1,keyasint,omitempty"` // the access token or API key
	Refresh string `cbor:"2,keyasint,omitempty"`
	idToken
	history
}

// A history is the part of secrets that outlasts a refresh.
type history struct {
	Replaced []string `cbor:"20,keyasint,omitempty"` // tokens of earlier logins, oldest first; see withReplaced
	Extra    []string `cbor:"21,keyasint,omitempty"` // granted scopes that the credential did not list
	Denied   []string `cbor:"22,keyasint,omitempty"` // scopes that the provider has denied since the login
}

const (
	secretsVersion = 1
	maxSecrets     = 2 * oauth.MaxTokenBytes // beyond this size, the optional parts are dropped
)

func encodeSecrets(s secrets) ([]byte, error) {
	data, err := record.Encode(s)
	return append([]byte{secretsVersion}, data...), err
}

func decodeSecrets(plain []byte) (s secrets, err error) {
	if len(plain) == 0 || plain[0] != secretsVersion || record.DecodeMessage(plain[1:], &s) != nil {
		return secrets{}, errors.New("the tokens are in an unknown format")
	}
	return s, nil
}

func (m *Manager) seal(key record.ConnectionKey, s secrets) ([]byte, error) {
	plain, err := encodeSecrets(s)
	if len(plain) > maxSecrets { // the current tokens must always fit in the record
		s.history = history{}
		plain, err = encodeSecrets(s)
	}
	if len(plain) > maxSecrets && s.ID != "" {
		s.idToken = idToken{IDUntil: 1, NoID: true} // a time in the past, because a refresh would not help
		plain, err = encodeSecrets(s)
	}
	if err != nil {
		return nil, err
	}
	return m.keys.Seal(record.PurposeConnection, []byte(key.Encode()), plain)
}

func (m *Manager) open(c *record.Connection) (secrets, error) {
	plain, err := m.keys.Open(record.PurposeConnection, []byte(c.Key.Encode()), c.Tokens.Sealed)
	if err != nil {
		return secrets{}, err
	}
	return decodeSecrets(plain)
}
