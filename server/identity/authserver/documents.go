package authserver

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
)

const (
	documentTimeout = 5 * time.Second
	documentAge     = 15 * time.Minute // until a cached document is fetched again
	documentMaxAge  = 24 * time.Hour   // how long it is used while it cannot be fetched
	maxDocuments    = 1024             // cached; a full cache evicts the least used

	fetchesPerSecond = 5
	fetchBurst       = 20
)

// documents fetches and caches client ID metadata documents.
type documents struct {
	http    *http.Client
	fetches *rate.Limiter
	log     *slog.Logger

	mu    sync.Mutex // never held while blocking
	byURL map[string]document
}

type document struct {
	client
	fetched, used time.Time
}

func newDocuments(transport http.RoundTripper, log *slog.Logger) *documents {
	return &documents{http: oauth.NewHTTPClient(transport), fetches: rate.NewLimiter(fetchesPerSecond, fetchBurst), log: log, byURL: make(map[string]document)}
}

// isDocumentURL reports whether id can be the URL of a document.
func isDocumentURL(id string) bool {
	u, err := url.Parse(id)
	return err == nil && u.Scheme == "https" && len(id) <= record.MaxClientID && oauth.CheckRedirectURI(id) == nil &&
		len(u.Path) > 1 && path.Clean(u.Path) == strings.TrimSuffix(u.Path, "/")
}

// get returns the client that the document at id describes. An error reveals nothing about the
// response, so that the gateway cannot be used to probe other servers.
func (d *documents) get(ctx context.Context, id string) (client, error) {
	if !isDocumentURL(id) {
		return client{}, oauthError(invalidClient, "invalid client ID: must be an HTTPS URL with a path, and have at most %d bytes", record.MaxClientID)
	}
	d.mu.Lock()
	cached, known := d.byURL[id]
	if cached.used = time.Now(); known {
		d.byURL[id] = cached
	}
	d.mu.Unlock()
	age := time.Since(cached.fetched)
	if age < documentAge {
		return cached.client, nil
	}
	err := oauthError(unavailable, "too many clients are signing in; try again in a few seconds")
	if d.fetches.Allow() {
		c, definite, cause := d.fetch(ctx, id)
		if cause == nil {
			d.store(id, c)
			return c, nil
		}
		d.log.Warn("cannot get the metadata document of a client", "client", id, "error", cause, "cached", !definite && age < documentMaxAge)
		err = oauthError(invalidClient, "cannot get a valid metadata document for the client %s; an administrator can declare the client in auth.sign_in.clients, or set auth.sign_in.cimd to false", id)
		if !definite {
			err.Code = unavailable
		} else {
			d.mu.Lock()
			delete(d.byURL, id)
			d.mu.Unlock()
			return client{}, err
		}
	}
	if age < documentMaxAge {
		return cached.client, nil
	}
	return client{}, err
}

// fetch requests a document. definite reports that a failure is not an outage. HTTP 403 is an outage,
// because claude.ai sends it to some cloud addresses.
func (d *documents) fetch(ctx context.Context, id string) (c client, definite bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, documentTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, id, nil)
	if err != nil {
		return c, true, err
	}
	req.Header = http.Header{"Accept": {"application/json"}, "User-Agent": {"mcpraft"}}
	res, err := d.http.Do(req)
	if err != nil {
		return c, false, oauth.Reason(err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return c, !oauth.IsOutageStatus(res.StatusCode) && res.StatusCode != http.StatusForbidden, fmt.Errorf("it responded with HTTP %d", res.StatusCode)
	}
	m, ok := readMetadata(res.Body)
	public := m.AuthMethod == "" || m.AuthMethod == oauth.AuthNone || slices.Contains(m.AuthMethods, oauth.AuthNone) // ChatGPT prefers private_key_jwt
	switch {
	case !ok: // such as the page of a firewall
		return c, false, fmt.Errorf("the response is not a JSON object of at most %d bytes", maxBody)
	case m.ID != id || !public || len(m.RedirectURIs) > maxRedirectURIs:
		return c, true, fmt.Errorf("it must describe a public client with that ID and at most %d redirect URIs", maxRedirectURIs)
	}
	return client{Name: cleanName(m.Name), RedirectURIs: m.RedirectURIs}, true, nil
}

func (d *documents) store(id string, c client) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, known := d.byURL[id]; !known && len(d.byURL) >= maxDocuments {
		var oldest string
		for other, doc := range d.byURL {
			if oldest == "" || doc.used.Before(d.byURL[oldest].used) {
				oldest = other
			}
		}
		delete(d.byURL, oldest)
	}
	d.byURL[strings.Clone(id)] = document{c, time.Now(), time.Now()}
}
