package auth

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/MicahParks/jwkset"
	"golang.org/x/sync/singleflight"
	"golang.org/x/time/rate"

	"github.com/mcpraft/mcpraft/internal/oauth"
	"github.com/mcpraft/mcpraft/internal/outbound"
	"github.com/mcpraft/mcpraft/internal/redact"
)

const (
	fetchTimeout       = 5 * time.Second
	minRefreshInterval = time.Minute      // between fetches for unknown key IDs, which anyone can send
	refreshRetry       = 10 * time.Second // initial delay after a failed fetch
	maxStaleKeys       = 24 * time.Hour   // how long keys are trusted without a successful refresh
)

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

	discover func(context.Context) (*oauth.Server, error) // finds the URL if url is empty

	fetched atomic.Int64 // time of the last successful fetch in Unix ns; 0 if none
	flight  singleflight.Group
	unknown *rate.Limiter
}

func newRemoteKeys(i Issuer, client *http.Client, log *slog.Logger) (*remoteKeys, error) {
	set, err := newKeySet(nil)
	return &remoteKeys{
		keySet: set, issuer: i.Name, url: i.JWKS, client: client, log: log,
		changed: func() {}, seen: func(time.Time) {},
		unknown: rate.NewLimiter(rate.Every(minRefreshInterval), 1),
	}, err
}

// KeyRead returns the key with the given ID. An unknown ID could belong to a new key, so KeyRead
// then refetches the set, at most once a minute. Concurrent callers share the fetch.
func (r *remoteKeys) KeyRead(ctx context.Context, kid string) (jwkset.JWK, error) {
	if k, err := r.keySet.KeyRead(ctx, kid); err == nil {
		return k, r.stale()
	}
	_, err, _ := r.flight.Do("", func() (any, error) {
		if !r.unknown.Allow() {
			return nil, jwkset.ErrKeyNotFound
		}
		return nil, r.fetch(context.WithoutCancel(ctx)) // other callers share this fetch
	})
	if r.fetched.Load() == 0 {
		return jwkset.JWK{}, errKeysUnknown
	}
	if err != nil {
		return jwkset.JWK{}, err
	}
	return r.keySet.KeyRead(ctx, kid)
}

// stale returns an error if the last successful fetch is older than maxStaleKeys, because the
// issuer could have withdrawn the keys.
func (r *remoteKeys) stale() error {
	if time.Since(time.Unix(0, r.fetched.Load())) > maxStaleKeys {
		return errKeysUnknown
	}
	return nil
}

// run refreshes the key set periodically until ctx is done.
func (r *remoteKeys) run(ctx context.Context, every time.Duration) {
	retry := refreshRetry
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
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

func (r *remoteKeys) fetch(ctx context.Context) error {
	address := r.url
	if address == "" {
		server, err := r.discover(ctx)
		if err != nil {
			return err
		}
		if err := CheckURL(server.KeysURL); err != nil {
			return fmt.Errorf("invalid jwks_uri: %w", err)
		}
		address = server.KeysURL
	}
	text, err := get(ctx, r.client, address)
	if err != nil {
		return err
	}
	keys, err := parseJWKs(text)
	if err != nil {
		return err
	}
	before, err := r.KeyReadAll(ctx)
	if err != nil {
		return err
	}
	if err := r.KeyReplaceAll(ctx, keys); err != nil {
		return err
	}
	now := time.Now()
	r.fetched.Store(now.UnixNano())
	r.seen(now)
	if slices.ContainsFunc(before, func(old jwkset.JWK) bool { return !containsKey(keys, old) }) {
		r.changed()
	}
	return nil
}

// containsKey reports whether keys contains k under the same key ID.
func containsKey(keys []jwkset.JWK, k jwkset.JWK) bool {
	a := k.Marshal()
	return slices.ContainsFunc(keys, func(other jwkset.JWK) bool {
		b := other.Marshal()
		return a.KID == b.KID && a.KTY == b.KTY && a.ALG == b.ALG && a.CRV == b.CRV && a.X == b.X && a.Y == b.Y && a.N == b.N && a.E == b.E
	})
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

// get fetches a document of at most maxKeySetBytes within fetchTimeout.
func get(ctx context.Context, client *http.Client, url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	q.Header.Set("Accept", "application/json")
	q.Header.Set("User-Agent", "mcpraft")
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
