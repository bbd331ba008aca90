package credential

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/singleflight"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

const (
	maxKnown      = fsm.MaxCredentials
	renewLimit    = 20 * time.Second // total time that a caller waits for an access token
	rejectedPause = 10 * time.Second // minimum time between fetches caused by upstream rejections
	minFetchPause = time.Second      // delay after a failed fetch; doubles with each failure
	maxFetchPause = 30 * time.Second
)

// Sealing purposes. The credential's name is the additional authenticated data.
const (
	secretPurpose = record.PurposeCredential
	tokenPurpose  = record.PurposeAccessToken
)

// A Sealer encrypts secrets for the replicated state. *keyring.KeyRing implements it.
type Sealer interface {
	Seal(purpose string, aad, plaintext []byte) ([]byte, error)
	Open(purpose string, aad, sealed []byte) ([]byte, error)
	// Current reports whether sealed was sealed with the current key.
	Current(sealed []byte) bool
	// Ready waits until the keys are loaded.
	Ready(ctx context.Context) error
}

// Config holds the options of a Credentials.
type Config struct {
	Actor   record.Principal // this node
	Node    string
	Process record.ID

	Assertions Assertions // the token files of credentials

	Registerer prometheus.Registerer // nil disables metrics
	Logger     *slog.Logger          // nil discards logs
}

// A Header holds the headers to add to an upstream request. If there are several, Name is
// comma-separated and Value has one line per header. record.QueryPrefix marks a query parameter.
type Header struct{ Name, Value string }

// Credentials gives one node access to the cluster's upstream credentials. It is safe for
// concurrent use.
type Credentials struct {
	replica   raftnode.Replica
	sealer    Sealer
	transport http.RoundTripper

	c       Config
	claims  raftnode.Claims // one lock per credential, held while fetching a token
	metrics *metrics
	renewal singleflight.Group
	styles  styles

	upstreamChanged chan struct{} // capacity 1; wakes SealURLs

	mu         sync.Mutex
	known      map[string]decryptedCredential
	generation uint64                   // counts changes, so that stale reads are not cached
	rejected   map[string]rejectedToken // last token that an upstream rejected, by credential
	failed     map[string]failure       // last failed fetch; cleared on success
}

// A decryptedCredential holds a credential's plaintext in memory.
type decryptedCredential struct {
	header Header
	ends   time.Time // zero if it never expires
}

// rejectedToken records the last access token that an upstream rejected.
type rejectedToken struct {
	value string // "" if the endpoint then issued the same token again
	at    time.Time
}

// failure records a failed fetch and its backoff.
type failure struct {
	err   error
	pause time.Duration
	until time.Time
}

// New returns the Credentials for c.
//
// transport sends requests to token endpoints. It must reject addresses that this node is not allowed to
// connect to.
func New(replica raftnode.Replica, sealer Sealer, transport http.RoundTripper, c Config) *Credentials {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return &Credentials{
		replica: replica, sealer: sealer, transport: transport,
		c: c, metrics: newMetrics(c.Registerer), styles: newStyles(), upstreamChanged: make(chan struct{}, 1),
		claims: raftnode.Claims{Replica: replica, Actor: c.Actor, Node: c.Node, Process: c.Process},
		known:  make(map[string]decryptedCredential), rejected: make(map[string]rejectedToken), failed: make(map[string]failure),
	}
}

// Changed processes state changes from this replica (see raftnode.Node.Watch).
func (c *Credentials) Changed(list []fsm.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, change := range list {
		switch change.Kind {
		case fsm.ChangedCredential:
			delete(c.known, change.Key)
			delete(c.failed, change.Key)
			c.generation++
		case fsm.ChangedUpstream:
			wait.Wake(c.upstreamChanged)
		case fsm.ChangedAll:
			clear(c.known)
			clear(c.failed)
			c.generation++
		}
	}
}

// Get returns the header for the named credential. It is normally a map lookup. If an access token
// must be fetched, Get waits for up to renewLimit. It returns fault.Unavailable if the credential
// does not exist, this node cannot decrypt it, or the token endpoint issues no token.
func (c *Credentials) Get(ctx context.Context, name string) (Header, error) {
	c.mu.Lock()
	k, ok := c.known[name]
	ok = ok && c.usable(name, k, time.Now())
	c.mu.Unlock()
	if ok {
		return k.header, nil
	}
	defer trace.Wait(ctx, "the credential of the server").End()
	done := c.renewal.DoChan(name, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), renewLimit)
		defer cancel()
		return c.renew(ctx, name)
	})
	select {
	case r := <-done:
		if r.Err != nil {
			return Header{}, r.Err
		}
		return r.Val.(Header), nil
	case <-ctx.Done():
		return Header{}, ctx.Err()
	}
}

// Refused records that an upstream rejected h, a header from Get. The next Get fetches a new access
// token, unless another rejection caused a fetch within rejectedPause. Refused reports whether Get
// could now return a different header.
func (c *Credentials) Refused(name string, h Header) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	k, ok := c.known[name]
	switch {
	case ok && k.header != h:
		return true // the header was already replaced
	case ok && k.ends.IsZero(), time.Since(c.rejected[name].at) < rejectedPause:
		return false
	}
	c.rejected[name] = rejectedToken{value: h.Value, at: time.Now()}
	return true
}

// usable reports whether k can be sent upstream: it is static, or neither expired nor rejected.
// c.mu must be held.
func (c *Credentials) usable(name string, k decryptedCredential, now time.Time) bool {
	return k.ends.IsZero() || now.Before(k.ends) && c.rejected[name].value != k.header.Value
}

// renew loads the credential from this replica, and fetches an access token if the stored token is
// not usable.
func (c *Credentials) renew(ctx context.Context, name string) (Header, error) {
	k, ok, err := c.load(ctx, name, raftnode.Any)
	if fault.Of(err) == fault.NotFound { // it could be newer than this replica
		k, ok, err = c.load(ctx, name, raftnode.Linearizable)
	}
	if err != nil {
		return Header{}, unusable(name, err)
	}
	if ok {
		return k.header, nil
	}
	if err := c.backoffError(name); err != nil {
		return Header{}, err
	}
	k, err = c.fetch(ctx, name)
	c.fetched(ctx, name, k, err)
	if err != nil {
		return Header{}, unusable(name, err)
	}
	return k.header, nil
}

// load reads and decrypts the credential, and reports whether it is usable.
func (c *Credentials) load(ctx context.Context, name string, mode raftnode.ReadMode) (decryptedCredential, bool, error) {
	c.mu.Lock()
	generation := c.generation
	c.mu.Unlock()
	view, _, err := c.replica.Read(ctx, raftnode.ReadOptions{Mode: mode})
	if err != nil {
		return decryptedCredential{}, false, err
	}
	defer view.Close()
	rec, err := view.Credential(0, name)
	if err != nil {
		return decryptedCredential{}, false, err
	}
	k, err := c.open(&rec)
	if err != nil {
		return decryptedCredential{}, false, err
	}
	return k, c.store(name, k, generation), nil
}

// store caches k, unless a credential changed while k was being read. It reports whether k is
// usable.
func (c *Credentials) store(name string, k decryptedCredential, generation uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.generation == generation && len(c.known) < maxKnown {
		c.known[name] = k
	}
	return c.usable(name, k, time.Now())
}

// open decrypts rec and builds its header. A credential that has no access token yet is returned as
// expired.
func (c *Credentials) open(rec *record.Credential) (decryptedCredential, error) {
	if rec.Kind == record.CredentialCertificate {
		return decryptedCredential{}, fault.New(fault.Invalid, "it is a client certificate, which cannot be sent in a header")
	}
	if rec.Kind == record.CredentialVariables {
		return decryptedCredential{}, fault.New(fault.Invalid, "it has the variables of a package, which cannot be sent in a header")
	}
	if rec.HasConnections() {
		return decryptedCredential{}, fault.New(fault.Invalid, "it needs a user's connection")
	}
	name := rec.SentIn()
	if rec.Kind != record.CredentialOAuth {
		value, err := c.sealer.Open(secretPurpose, []byte(rec.Name), rec.Secret)
		if rec.Kind == record.CredentialBasic {
			value = []byte(rec.BasicValue(string(value)))
		}
		return decryptedCredential{header: Header{name, string(value)}}, err
	}
	k := decryptedCredential{header: Header{Name: name}, ends: rec.TokenExpires.Time()}
	if len(rec.Token) == 0 {
		return k, nil
	}
	token, err := c.sealer.Open(tokenPurpose, []byte(rec.Name), rec.Token)
	if err != nil {
		c.c.Logger.Warn("cannot decrypt a credential's access token; fetching a new token", "credential", rec.Name, "err", err)
		return decryptedCredential{header: k.header, ends: time.Unix(0, 0)}, nil
	}
	k.header.Value = "Bearer " + string(token)
	return k, nil
}

// Seal encrypts the secret of the named credential for PutCredential.
func (c *Credentials) Seal(name string, secret []byte) ([]byte, error) {
	return c.sealer.Seal(secretPurpose, []byte(name), secret)
}

// backoffError returns the error from the last fetch if its backoff has not elapsed.
func (c *Credentials) backoffError(name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f, ok := c.failed[name]; ok && time.Now().Before(f.until) {
		return unusable(name, f.err)
	}
	return nil
}

// fetched records the result of a fetch.
func (c *Credentials) fetched(ctx context.Context, name string, k decryptedCredential, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		delete(c.failed, name)
		if r := c.rejected[name]; r.value == k.header.Value { // the endpoint reissued the rejected token, so use it
			c.rejected[name] = rejectedToken{at: r.at}
		}
		return
	}
	pause := min(max(2*c.failed[name].pause, minFetchPause), maxFetchPause)
	c.failed[name] = failure{err: err, pause: pause, until: time.Now().Add(pause)}
	c.c.Logger.WarnContext(ctx, "cannot fetch an access token for a credential", "credential", name, "err", err, "again_in", pause)
}

func unusable(name string, err error) error {
	return whyUnusable(name, err).WithDetail(callcause.Detail, callcause.CredentialUnusable)
}

func whyUnusable(name string, err error) *fault.Error {
	if fault.Of(err) == fault.NotFound {
		return fault.New(fault.Unavailable, "credential %q not found", name).
			WithHint("list credentials with mcpraft credentials ls, or add a credential with mcpraft credentials add NAME")
	}
	if why, ok := errors.AsType[*fault.Error](err); ok { // this message is safe to show to the client
		e := fault.New(fault.Unavailable, "cannot use credential %q: %s", name, why.Message)
		e.Hint, e.Cause = why.Hint, why.Cause
		return e
	}
	return fault.New(fault.Unavailable, "cannot use credential %q: %w", name, err)
}
