package auth

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/MicahParks/jwkset"
	"golang.org/x/sync/singleflight"
	"golang.org/x/time/rate"

	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	fetchTimeout       = 5 * time.Second
	minRefreshInterval = time.Minute      // between fetches for unknown key IDs, which anyone can send
	refreshRetry       = 10 * time.Second // initial delay after a failed fetch
	minCheckInterval   = 5 * time.Second  // between fetches for announced withdrawals, about which nodes can keep disagreeing
	maxStaleKeys       = 24 * time.Hour   // how long keys are trusted without a successful refresh
)

// alarmIssuerKeys is raised while this node cannot fetch or store the keys of an issuer.
const alarmIssuerKeys = "issuer_keys"

// remoteKeys is a key set fetched from a JWKS URL. It replaces the client in keyfunc, which starts
// a goroutine that cannot be awaited, reads bodies of unlimited size, and blocks requests on its
// rate limiter.
type remoteKeys struct {
	keySet
	issuer  string
	url     string
	client  *http.Client
	log     *slog.Logger
	changed func() // called when a key is removed from the set
	seen    func(time.Time)
	alarm   *issuerAlarm

	tokenFile, caFile string // see Issuer.JWKSTokenFile

	discover func(context.Context) (*oauth.Server, error) // finds the URL if url is empty

	flight   singleflight.Group
	unknown  *rate.Limiter
	failures atomic.Int64 // consecutive failed fetches

	loaded    latch // the file has been read, or takes too long
	attempted latch // a fetch has ended
	confirmed latch // the issuer or the other nodes have had the chance to replace the stored keys

	retry, unsaved, updated wakeup // for run, keyStore.save and keyStore.share

	mu         sync.Mutex // guards the fields below and changes of keySet; never held while blocking
	latest     *keyRecord
	active     *keyRecord // the record in keySet; see install
	expires    time.Time  // of active, on the monotonic clock
	announced  *keyRecord // from another node, with withdrawals that the next fetch checks; otherwise nil
	stored     bool       // active is from the file of an earlier process
	hasFetched bool       // this process has received keys from the issuer
}

func newRemoteKeys(i Issuer, client *http.Client, log *slog.Logger) (*remoteKeys, error) {
	set, err := newKeySet(nil)
	none := &keyRecord{Source: hashOf(i.Issuer, i.JWKS)}
	r := &remoteKeys{
		keySet: set, issuer: i.Name, url: i.JWKS, client: client, log: log, tokenFile: i.JWKSTokenFile, caFile: i.JWKSCAFile,
		changed: func() {}, seen: func(time.Time) {}, alarm: &issuerAlarm{},
		unknown: rate.NewLimiter(rate.Every(minRefreshInterval), 1),
		loaded:  newLatch(), attempted: newLatch(), confirmed: newLatch(),
		retry: make(wakeup, 1), unsaved: make(wakeup, 1), updated: make(wakeup, 1),
		latest: none, active: none,
	}
	r.loaded.open() // newKeyStore resets both
	r.confirmed.open()
	return r, err
}

// KeyRead returns the key with the given ID. An unknown ID could belong to a new key, so KeyRead
// then refetches the set, at most once a minute. Concurrent callers share the fetch.
func (r *remoteKeys) KeyRead(ctx context.Context, kid string) (jwkset.JWK, error) {
	r.confirmed.wait(ctx, fetchTimeout)
	if k, err := r.lookup(ctx, kid); err == nil {
		return k, nil
	}
	_, _, _ = r.flight.Do("", func() (any, error) { // lookup reflects the outcome
		if !r.unknown.Allow() {
			return nil, jwkset.ErrKeyNotFound
		}
		err := r.fetch(context.WithoutCancel(ctx)) // other callers share this fetch
		if r.failures.Load() == 1 {
			r.retry.send()
		}
		return nil, err
	})
	return r.lookup(ctx, kid)
}

// lookup is like KeyRead, without a fetch.
func (r *remoteKeys) lookup(ctx context.Context, kid string) (jwkset.JWK, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.confirmed.isOpen() || !r.usable() {
		return jwkset.JWK{}, errKeysUnknown
	}
	return r.keySet.KeyRead(ctx, kid)
}

// usable reports whether there are keys that are at most maxStaleKeys old. The issuer could have
// withdrawn older keys. Both clocks count, because the wall clock can be set back, and the monotonic
// clock stops while the machine sleeps. The caller holds mu.
func (r *remoteKeys) usable() bool {
	if len(r.active.keys) == 0 || r.stored && r.active.inFuture() {
		return false
	}
	return r.active.age() <= maxStaleKeys && time.Now().Before(r.expires)
}

// run refreshes the key set periodically until ctx is done.
func (r *remoteKeys) run(ctx context.Context, every time.Duration) {
	r.loaded.wait(ctx, loadTimeout) // the first fetch must see which stored keys were withdrawn
	r.loaded.open()
	retry, checks := refreshRetry, rate.NewLimiter(rate.Every(minCheckInterval), 3)
	for ctx.Err() == nil {
		_, err, _ := r.flight.Do("", func() (any, error) { return nil, r.fetch(ctx) })
		pause := every
		if err != nil && ctx.Err() == nil {
			r.log.Warn("cannot fetch issuer keys", "issuer", r.issuer, "url", redact.URL(r.url), "err", err)
			pause = min(retry, every)
			retry = 2 * pause
		} else {
			retry = refreshRetry
		}
		if r.unchecked() == nil {
			_ = wait.SleepOr(ctx, pause, r.retry)
		}
		if r.unchecked() != nil {
			_ = checks.Wait(ctx)
		}
	}
}

// fetch replaces the keys with those that the issuer publishes, and updates the alarm.
func (r *remoteKeys) fetch(ctx context.Context) error {
	defer r.attempted.open()
	defer r.updated.send()
	before, announced := r.record(), r.unchecked()
	next := &keyRecord{Source: before.Source, Fetched: time.Now().UnixMilli()}
	var err error
	if next.Keys, err = r.download(ctx); err == nil {
		next.keys, err = parseJWKs(next.Keys)
	}
	if errors.Is(err, errEmptySet) {
		next.Keys = nil
	}
	r.update(func(own *keyRecord) (merged *keyRecord) {
		if r.announced != nil && err != nil { // a withdrawal stands unless the issuer contradicts it
			merged = own.merge(r.announced, r.stored)
		}
		if r.announced == announced || err != nil {
			r.announced = nil
		}
		return merged
	})
	if err == nil || errors.Is(err, errEmptySet) {
		r.update(func(own *keyRecord) *keyRecord {
			r.hasFetched = r.hasFetched || err == nil
			if own != before && own.Fetched > next.Fetched && !own.inFuture() && !r.stored {
				if len(next.missingFrom(own)) > 0 {
					r.retry.send() // either response can be outdated
				}
				return nil // another node has fetched the keys in the meantime
			}
			return next.succeeding(own)
		})
		r.confirmed.open()
	}
	if err == nil {
		r.failures.Store(0)
		r.alarm.set(r.issuer, "")
	} else if r.failures.Add(1) > 1 && ctx.Err() == nil {
		r.alarm.set(r.issuer, fmt.Sprintf("cannot fetch the keys of issuer %s: %.300s; %s; check the provider and auth.issuers.%[1]s",
			r.issuer, strings.ReplaceAll(err.Error(), "\n", ", "), r.outlook()))
	}
	return err
}

// outlook describes the effect of failing fetches.
func (r *remoteKeys) outlook() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.usable() {
		return "its tokens are rejected"
	}
	return "its known keys expire at " + time.UnixMilli(r.active.Fetched).Add(maxStaleKeys).UTC().Format(time.RFC3339)
}

func (r *remoteKeys) download(ctx context.Context) (_ []byte, err error) {
	address, client, token := r.url, r.client, ""
	if r.tokenFile != "" {
		if token, err = oauth.TokenFile(r.tokenFile).Read(); err != nil {
			return nil, fmt.Errorf("jwks_token_file: %w", err)
		}
	}
	if r.caFile != "" {
		roots := x509.NewCertPool()
		if err := savedfile.Trust(roots, r.caFile); err != nil {
			return nil, fmt.Errorf("jwks_ca_file: %w", err)
		}
		client = oauth.NewHTTPClient(outbound.NewTransport(nil).WithRoots(roots))
	}
	if address == "" {
		server, err := r.discover(ctx)
		if err != nil {
			return nil, err
		}
		if err := CheckURL(server.KeysURL); err != nil {
			return nil, fmt.Errorf("invalid jwks_uri: %w", err)
		}
		address = server.KeysURL
	}
	return get(ctx, client, address, token)
}

// record returns the latest record, which is never modified.
func (r *remoteKeys) record() *keyRecord {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.latest
}

// unchecked returns r.announced.
func (r *remoteKeys) unchecked() *keyRecord {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.announced
}

// update replaces the latest record with the result of choose, unless that is nil. choose runs while
// mu is held.
func (r *remoteKeys) update(choose func(own *keyRecord) *keyRecord) {
	r.mu.Lock()
	before := r.active
	if next := choose(r.latest); next != nil {
		r.install(next)
	}
	removed := len(before.missingFrom(r.active)) > 0
	r.mu.Unlock()
	if removed {
		r.changed()
	}
}

// install makes next the latest record. An empty set is usually a fault of the provider, so a process
// that has fetched keys continues to use them. It no longer stores or shares them. The caller holds mu.
func (r *remoteKeys) install(next *keyRecord) {
	r.latest = next
	r.unsaved.send()
	if len(next.Keys) == 0 && r.hasFetched {
		return
	}
	if next.Fetched != r.active.Fetched {
		r.expires, r.stored = time.Now().Add(maxStaleKeys-max(next.age(), 0)), false
		r.seen(time.UnixMilli(next.Fetched))
	}
	r.active = next
	_ = r.KeyReplaceAll(context.Background(), next.keys) // cannot fail in memory
}

// newClient returns the HTTP client that fetches issuer keys and metadata. It does not follow
// redirects: the operator controls the issuer URLs and any proxy in the environment, but not the
// redirect targets.
func newClient() *http.Client {
	return &http.Client{
		Transport:     outbound.NewTransport(nil),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// get fetches a document of at most maxKeySetBytes within fetchTimeout. token can be empty.
func get(ctx context.Context, client *http.Client, url, token string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	q.Header.Set("Accept", "application/json, application/jwk-set+json")
	q.Header.Set("User-Agent", "mcpraft")
	if token != "" {
		q.Header.Set("Authorization", "Bearer "+token)
	}
	answer, err := client.Do(q)
	if err != nil {
		return nil, outbound.Cause(err)
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s responded with %s", redact.URL(url), answer.Status)
	}
	text, err := io.ReadAll(io.LimitReader(answer.Body, maxKeySetBytes+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxKeySetBytes {
		return nil, fmt.Errorf("the response from %s exceeds %d bytes", redact.URL(url), maxKeySetBytes)
	}
	return text, nil
}
