package useraccount

import (
	"cmp"
	"context"
	"crypto/x509"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/capacity"
)

const (
	upkeepInterval = 10 * time.Second
	idleTimeout    = 15 * time.Minute // how long unused tokens stay decrypted in memory
)

// Keys gives access to the cluster's key ring. *keyring.KeyRing implements it.
type Keys interface {
	Seal(purpose string, aad, plaintext []byte) ([]byte, error)
	Open(purpose string, aad, sealed []byte) ([]byte, error)
	Current(sealed []byte) bool
	MAC(purpose string, parts ...[]byte) []byte
	Verify(purpose string, mac []byte, parts ...[]byte) bool
	Ready(ctx context.Context) error
}

// A Node provides the replicated state and alarms. *raftnode.Node implements it.
type Node interface {
	raftnode.Replica
	Raise(name, message string)
	Clear(name string)
}

// An Observer receives the result of each login, token exchange and refresh at an upstream. failure is ""
// for a success. own is set if the failure can be specific to the user.
type Observer func(alias string, user record.Principal, refresh bool, failure string, own bool)

// Config holds the options of a Manager.
type Config struct {
	Actor     record.Principal // this node
	Node      string
	Process   record.ID
	PublicURL string         // of the MCP port
	Capacity  *capacity.Node // for the overload alarm; can be nil

	Registerer prometheus.Registerer // nil disables metrics
	Logger     *slog.Logger          // nil discards logs
}

// A Manager gives one node access to the cluster's connections. It is safe for concurrent use.
type Manager struct {
	node          Node
	keys          Keys
	issuers       Issuers
	transport     http.RoundTripper
	transportWith func(roots *x509.CertPool) http.RoundTripper
	observer      Observer

	c       Config
	http    *http.Client
	newest  *raftnode.PacedReader
	metrics *metrics
	changes windowLimiter[record.Principal]
	alarm   loginAlarms
	prober  oauth.Prober
	pinned  sync.Map // pins by upstream alias; see checkPinned

	attempts      attemptCounter
	registrations windowLimiter[string] // by credential name

	slots      *capacity.Limiter // limits the refreshes in flight
	refreshing sync.WaitGroup
	stopping   context.Context // ends when Run no longer starts refreshes
	stop       context.CancelFunc

	wake  chan struct{} // capacity 1; outdated is not empty
	sweep chan struct{} // capacity 1; a credential has changed

	rejections sync.Map      // *fsm.FinishRefresh by record.ConnectionKey; see queueRejection
	rejected   chan struct{} // capacity 1; rejections is not empty

	mu          sync.RWMutex // never held while blocking
	credentials map[string]*record.Credential
	generation  uint64            // counts changes to credentials, so that stale reads are not cached
	entries     map[string]*entry // by ConnectionKey.Encode; only connections that exist or are awaited
	outdated    map[*entry]bool
	stopped     bool
}

// An entry is this node's view of one connection.
type entry struct {
	key      record.ConnectionKey
	loaded   atomic.Pointer[snapshot] // nil after a change, and when idle
	lastUse  atomic.Int64             // Unix seconds
	rejected atomic.Uint64            // Connection.Version of the tokens that the upstream rejected

	// userChanges counts the changes to the user's record, such as a block or new groups, for a connection
	// to the identity provider. Each change ends the exchanged tokens.
	userChanges atomic.Uint64

	// Guarded by Manager.mu.
	account *Account      // of the current login; nil if there is none
	changed chan struct{} // closed and replaced by each change to the record or its credential
	holders int           // goroutines that need the entry to stay in Manager.entries
	refresh *refresh      // in progress on this node, or nil
	retryAt time.Time     // no background refresh starts before then
}

// New returns a Manager. It starts no goroutines.
//
// transport sends requests to providers. It must reject addresses that this node is not allowed to connect to.
// transportWith returns a similar transport that trusts only roots.
func New(
	node Node, keys Keys, issuers Issuers,
	transport http.RoundTripper, transportWith func(roots *x509.CertPool) http.RoundTripper, observer Observer, c Config,
) *Manager {
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	stopping, stop := context.WithCancel(context.Background())
	return &Manager{
		node: node, keys: keys, issuers: issuers, transport: transport, transportWith: transportWith, observer: observer,
		c: c, http: oauth.NewHTTPClient(transport), newest: raftnode.NewPacedReader(node), metrics: newMetrics(c.Registerer),
		alarm:    loginAlarms{problems: make(map[string]problem), shown: make(map[string]bool)},
		slots:    c.Capacity.NewLimiter(capacity.Bounds{Limit: capacity.Refreshes, Common: maxRefreshes, Reserve: maxRefreshes / 4, Wait: capacity.NoTimeout}),
		stopping: stopping, stop: stop, wake: make(chan struct{}, 1), sweep: make(chan struct{}, 1), rejected: make(chan struct{}, 1),
		credentials: make(map[string]*record.Credential), entries: make(map[string]*entry), outdated: make(map[*entry]bool),
	}
}

// Changed processes state changes from this replica (see raftnode.Node.Watch). Every later lookup
// reflects them.
func (m *Manager) Changed(list []fsm.Change) {
	for _, c := range list {
		switch c.Kind {
		case fsm.ChangedConnection:
			m.invalidate(c.Key)
			m.attempts.changed(c.Key)
		case fsm.ChangedCredential:
			m.invalidateCredential(c.Key)
			m.clearProblem(c.Key, true)
		case fsm.ChangedUser:
			m.userChanged(c.Key)
		case fsm.ChangedAll:
			m.invalidateCredential("")
		}
	}
}

func (m *Manager) invalidate(key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.entries[key]; e != nil {
		m.invalidateLocked(e)
	}
}

// userChanged ends the exchanged tokens of the user with the given fsm.UserKey.
func (m *Manager) userChanged(key string) {
	issuer, subject, _ := strings.Cut(key, "\x00")
	m.mu.RLock()
	defer m.mu.RUnlock()
	if e := m.entries[record.IssuerKey(record.Principal{Issuer: issuer, Subject: subject}).Encode()]; e != nil {
		e.userChanges.Add(1)
	}
}

// invalidateCredential invalidates a credential and its connections. An empty name means all.
func (m *Manager) invalidateCredential(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.generation++
	wait.Wake(m.sweep)
	old := m.credentials[name]
	if delete(m.credentials, name); name == "" {
		clear(m.credentials)
		m.pinned.Clear()
	} else if old != nil && !old.HasConnections() {
		return
	}
	for key, e := range m.entries {
		if name == "" || strings.HasPrefix(key, name+"\x00") {
			e.userChanges.Add(1) // a new state can hide a change to the user
			m.invalidateLocked(e)
		}
	}
}

func (m *Manager) invalidateLocked(e *entry) {
	e.loaded.Store(nil)
	close(e.changed)
	e.changed = make(chan struct{})
	if e.account != nil {
		m.outdated[e] = true
		wait.Wake(m.wake)
	}
}

// Run ends the accounts of removed connections and records their use, until ctx is done. It then
// waits for the refreshes in flight, whose results would otherwise be lost. Call it once.
func (m *Manager) Run(ctx context.Context) {
	var upkeep sync.WaitGroup
	upkeep.Go(func() { m.commitRejections(ctx) })
	upkeep.Go(func() {
		for wait.Sleep(ctx, upkeepInterval) == nil {
			m.recordUse(ctx)
			m.expireProblems()
		}
	})
	for ctx.Err() == nil {
		select {
		case <-m.wake:
			m.reloadOutdated()
		case <-ctx.Done():
		}
	}
	m.mu.Lock()
	m.stopped = true
	m.mu.Unlock()
	m.stop()
	m.refreshing.Wait()
	upkeep.Wait()
	m.http.CloseIdleConnections()
}

// reloadOutdated reloads the changed connections, so that an account ends even if nothing uses it.
func (m *Manager) reloadOutdated() {
	m.mu.Lock()
	outdated := m.outdated
	m.outdated = make(map[*entry]bool)
	m.mu.Unlock()
	for e := range outdated {
		if _, err := m.snapshot(e.key); err != nil {
			m.c.Logger.Debug("cannot reload a connection", "credential", e.key.Credential, "error", err)
		}
	}
}

// recordUse drops idle tokens from memory, and updates the day of last use of the others.
func (m *Manager) recordUse(ctx context.Context) {
	var updates []fsm.ConnectionUpdate
	m.mu.RLock()
	for _, e := range m.entries {
		s, lastUse := e.loaded.Load(), time.Unix(e.lastUse.Load(), 0)
		switch {
		case s == nil:
		case lastUse.Sub(s.offsets.Date(s.rec.Used).Time()) > 24*time.Hour:
			if len(updates) < fsm.MaxConnectionBatch {
				updates = append(updates, fsm.ConnectionUpdate{Key: e.key, Used: true})
			}
		case time.Since(lastUse) > idleTimeout:
			e.loaded.Store(nil)
			s.account.dropExchangedTokens()
		}
	}
	m.mu.RUnlock()
	if len(updates) == 0 {
		return
	}
	if err := m.propose(ctx, &fsm.UpdateConnections{Updates: updates}); err != nil {
		m.c.Logger.Debug("cannot record the use of connections; will retry", "error", err)
	}
}

// propose proposes a command on behalf of this node.
func (m *Manager) propose(ctx context.Context, c fsm.Command) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	_, err := m.node.Propose(ctx, raftnode.Request{Actor: m.c.Actor, Command: c})
	return err
}

// read calls f with a view of this replica.
func (m *Manager) read(ctx context.Context, mode raftnode.ReadMode, f func(*fsm.View) error) error {
	view, _, err := m.node.Read(ctx, raftnode.ReadOptions{Mode: mode})
	if err != nil {
		return err
	}
	defer view.Close()
	return f(view)
}

// credential returns the named credential, which must not be modified. A credential that does not
// exist is returned as an empty record.
func (m *Manager) credential(name string) (*record.Credential, error) {
	if name == record.IssuerCredential {
		return issuerCredential, nil
	}
	m.mu.RLock()
	c, generation := m.credentials[name], m.generation
	m.mu.RUnlock()
	if c != nil {
		return c, nil
	}
	var rec record.Credential
	err := m.read(context.Background(), raftnode.Any, func(view *fsm.View) (err error) {
		rec, err = view.Credential(0, name)
		return err
	})
	if fault.Of(err) == fault.NotFound {
		return &rec, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil && m.generation == generation {
		m.credentials[name] = &rec
	}
	return &rec, err
}

// hold returns the entry for key and its change signal. The caller must call release.
func (m *Manager) hold(key record.ConnectionKey) (*entry, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[key.Encode()]
	if e == nil {
		e = &entry{key: key, changed: make(chan struct{})}
		m.entries[key.Encode()] = e
	}
	e.holders++
	return e, e.changed
}

func (m *Manager) release(e *entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e.holders--; e.holders == 0 && e.account == nil {
		delete(m.entries, e.key.Encode())
	}
}
