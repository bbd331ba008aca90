package useraccount

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"golang.org/x/oauth2"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

// A provider that rejects the client or a parameter often does not send the browser back, and its
// responses have no fixed form. The gateway therefore compares them with the responses to an alternative.

const (
	checkTimeout = 7 * time.Second // for checkProvider; the CLI waits 10 seconds

	maxUnfinished    = 2 // consecutive logins of a user that can fail before the gateway acts without evidence
	maxRegistrations = 4 // by logins, for each credential, node and hour
	maxTested        = 8 // accounts that one login refreshes
)

// A difference describes how a provider treats the current client, although it accepts a new client.
type difference int

const (
	noDifference difference = iota
	loginsFail              // the client may still refresh tokens
	tokensRejected
)

// checkProvider runs before a login. It replaces a dynamic client that may no longer work, unless an account
// works with it, and then reloads the credential of t. It raises an alarm for a problem that it cannot repair.
// unfinished is the number of the user's previous logins that have not finished.
func (m *Manager) checkProvider(ctx context.Context, t *Target, unfinished int) error {
	probing, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	c := &t.Credential
	at, err := m.endpointOf(c, t.Upstream.Alias)
	if err != nil {
		return err
	}
	plain := *c
	plain.Resource = ""
	if c.Resource != "" && (unfinished > 0 || !m.hasAccount(probing, c)) && prefers(probing, at, &plain, c) {
		m.reportRejectedResource(c, t.Upstream.Alias, false)
		return nil
	}
	if c.Login.Registration == record.RegistrationDynamic {
		client, err := m.chooseClient(probing, t, at, unfinished)
		if err != nil {
			return err
		}
		if client != at.Client {
			return m.replaceClient(ctx, c, client)
		}
	}
	if unfinished >= maxUnfinished {
		m.reportUnfinished(t)
	}
	return nil
}

// chooseClient returns the dynamic client for a login, which is either the client of at or a new client.
func (m *Manager) chooseClient(ctx context.Context, t *Target, at oauth.Endpoint, unfinished int) (oauth.Client, error) {
	c := &t.Credential
	response := m.prober.Check(ctx, at)
	suspect := c.Login.ClientRejected != 0 || unfinished >= maxUnfinished
	if oauth.ClientAccepted(response) && c.Login.ClientRejected == 0 {
		if unfinished == 0 {
			return at.Client, nil
		}
		if _, rejected := probeAuthorization(ctx, at, c); !rejected && (!suspect || m.mayHaveWorkingAccount(ctx, t, noDifference)) {
			return at.Client, nil
		}
	}
	if !m.registrations.take(c.Name, maxRegistrations, time.Hour) {
		return at.Client, nil
	}
	fresh, err := oauth.Register(ctx, at, c.Login.RegisterURL, registrationMethods(at.Client), c.Scopes)
	if err != nil && oauth.ClientRejected(response) {
		m.reportRejectedClient(t, clientHint(t.Upstream.Alias, c))
		return at.Client, err
	} else if err != nil {
		return at.Client, nil //nolint:nilerr // the current client may work
	}
	found := m.compareClients(ctx, c, at, fresh)
	if (found != noDifference || suspect) && !m.mayHaveWorkingAccount(ctx, t, found) {
		return fresh, nil
	}
	if found != noDifference {
		m.reportRejectedClient(t, registerHint(t.Upstream.Alias, c))
	}
	return at.Client, nil
}

// registrationMethods returns the authentication methods to request for a client that replaces old.
func registrationMethods(old oauth.Client) []string {
	if old.AuthMethod == oauth.AuthNone {
		return []string{oauth.AuthNone, oauth.AuthBasic}
	}
	return []string{old.AuthMethod, oauth.AuthNone}
}

// compareClients probes the provider of c with the client of at, and with fresh. The current client is probed
// before and after the new client, so that the start or the end of an outage makes no difference.
func (m *Manager) compareClients(ctx context.Context, c *record.Credential, at oauth.Endpoint, fresh oauth.Client) difference {
	with := at
	with.Client = fresh
	if before := m.prober.Check(ctx, at); !oauth.ClientAccepted(before) && oauth.ClientAccepted(m.prober.Check(ctx, with)) {
		switch after := m.prober.Check(ctx, at); {
		case oauth.ClientAccepted(after) || ctx.Err() != nil:
		case oauth.Decided(before) && oauth.Decided(after):
			return tokensRejected
		default: // such as a rate limit for one client
			return loginsFail
		}
	}
	current, other := *c, *c
	current.ClientID, other.ClientID = at.Client.ID, fresh.ID
	if prefers(ctx, at, &other, &current) {
		return loginsFail
	}
	return noDifference
}

// prefers reports whether the provider accepts the authorization request of other, and rejects that of c.
func prefers(ctx context.Context, at oauth.Endpoint, other, c *record.Credential) bool {
	if _, rejected := probeAuthorization(ctx, at, c); !rejected {
		return false
	}
	if accepted, _ := probeAuthorization(ctx, at, other); !accepted {
		return false
	}
	_, rejected := probeAuthorization(ctx, at, c)
	return rejected
}

func probeAuthorization(ctx context.Context, at oauth.Endpoint, c *record.Credential) (accepted, rejected bool) {
	return oauth.ProbeAuthorization(ctx, at.HTTP, authorizationURL(c, &Attempt{State: rand.Text(), Verifier: oauth2.GenerateVerifier(), Scopes: c.Scopes}))
}

// eachAccount calls f for the connections of c that need no new login, until f returns false.
func (m *Manager) eachAccount(ctx context.Context, c *record.Credential, f func(*record.Connection) bool) error {
	return m.read(ctx, raftnode.Linearizable, func(view *fsm.View) error {
		for account, err := range view.Connections(0, c.Name, nil) {
			if err != nil || account.ValidFor(c) && !Unusable(&account) && !f(&account) {
				return err
			}
		}
		return nil
	})
}

func (m *Manager) hasAccount(ctx context.Context, c *record.Credential) (found bool) {
	err := m.eachAccount(ctx, c, func(*record.Connection) bool { found = true; return false })
	return found || err != nil
}

// mayHaveWorkingAccount reports whether a new client could end an account that works. An account works unless
// the provider rejects its refresh. If the client is known to fail, the user's own account does not count,
// because the login replaces it. Neither does an access token that outlasts the client, and is never refreshed.
func (m *Manager) mayHaveWorkingAccount(ctx context.Context, t *Target, found difference) bool {
	var newest []*record.Connection
	works, untested := false, false
	err := m.eachAccount(ctx, &t.Credential, func(c *record.Connection) bool {
		if found != noDifference && (c.Key == t.Key() || !c.Tokens.Refreshable) {
			return true
		}
		unexpired := c.Tokens.Expires == 0 || time.Now().Before(c.Tokens.Expires.Time())
		works = !c.Tokens.Refreshable || unexpired && found == noDifference
		newest = append(newest, c)
		slices.SortFunc(newest, func(a, b *record.Connection) int { return cmp.Compare(b.Tokens.Issued, a.Tokens.Issued) })
		if len(newest) > maxTested {
			newest, untested = newest[:maxTested], true
		}
		return !works
	})
	if err != nil || works || slices.ContainsFunc(newest, func(c *record.Connection) bool { return !m.refreshFails(ctx, c, found) }) {
		return true
	}
	return untested && found != tokensRejected // otherwise the provider would reject their refreshes too
}

// refreshFails refreshes an account, and reports whether the provider has certainly rejected it.
func (m *Manager) refreshFails(ctx context.Context, c *record.Connection, found difference) bool {
	if c.Refresh.Failures > 0 && found == tokensRejected {
		return true
	}
	due := raftnode.ClockOffsets(ctx, m.node).Date(fsm.RefreshDue(&c.Refresh))
	if delay := time.Until(due.Time()); delay > checkTimeout/2 || wait.Sleep(ctx, delay) != nil {
		return false
	}
	e, _ := m.hold(c.Key)
	defer m.release(e)
	r := m.startRefresh(e, c.Version, refreshTest)
	select {
	case <-r.done:
		return oauth.GrantRejected(r.response) || found == tokensRejected && oauth.Decided(r.response)
	case <-ctx.Done():
		return false
	}
}

// replaceClient stores a new client in c, and reloads c. Its connections remain.
func (m *Manager) replaceClient(ctx context.Context, c *record.Credential, client oauth.Client) error {
	err := m.setClient(c, client)
	if err == nil {
		err = m.propose(ctx, &fsm.PutCredential{Credential: *c, IfRevision: c.Revision})
	}
	if err != nil && fault.Of(err) != fault.Precondition { // otherwise another login registered first
		return err
	}
	return m.read(ctx, raftnode.Linearizable, func(view *fsm.View) (err error) {
		*c, err = view.Credential(0, c.Name)
		return err
	})
}

// An attemptCounter counts the consecutive logins that began at this node, and have finished at no node.
type attemptCounter struct {
	mu    sync.Mutex          // never held while blocking
	byKey map[string]attempts // by ConnectionKey.Encode; a full map is cleared
}

type attempts struct {
	revision, replaces uint64 // of the credential, and Connection.Login, when the logins began
	count              int
	last               time.Time
}

// begin counts a login that replaces another, and returns the number of unfinished logins before it.
func (a *attemptCounter) begin(t *Target, replaces uint64) (unfinished int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byKey == nil || len(a.byKey) >= fsm.MaxConnections {
		a.byKey = make(map[string]attempts)
	}
	key := t.Key().Encode()
	if old := a.byKey[key]; old.revision == t.Credential.Revision && old.replaces == replaces && time.Since(old.last) < suspicionAge {
		unfinished = old.count
	}
	a.byKey[key] = attempts{t.Credential.Revision, replaces, unfinished + 1, time.Now()}
	return unfinished
}

// changed records that a connection has changed. If it did not exist, a login has finished. A logout would
// otherwise hide that.
func (a *attemptCounter) changed(key string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byKey[key].replaces == 0 {
		delete(a.byKey, key)
	}
}
