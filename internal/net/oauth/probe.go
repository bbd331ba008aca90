package oauth

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"net/url"
	"sync"
	"time"
)

const (
	baselineAge  = time.Minute
	maxBaselines = 1024 // a full cache is cleared

	authorizationTimeout = 2 * time.Second // a user's login waits for the probe

	// maxTemporary is how long a provider that serves other users can call one user's failure temporary.
	maxTemporary = 15 * time.Minute
)

// An Endpoint is a token endpoint together with the gateway's client there.
type Endpoint struct {
	HTTP     *http.Client
	URL      string
	Client   Client
	Redirect string // a redirect URI of the client
}

// A Prober determines whether a provider rejects the gateway's client or only a grant. Many responses
// do not say: Glewlwyd sends HTTP 400 without a code for both.
//
// It redeems a code that does not exist, once as the client and once with wrong credentials. The
// provider accepts the client if the responses differ. The zero value is ready for concurrent use.
type Prober struct {
	history refreshHistory

	mu        sync.Mutex // never held while blocking
	baselines map[[3]string]baseline
}

// A baseline is an endpoint's response to wrong credentials. It is cached, because anyone can submit a
// code, and a provider can lock a client after repeated failures.
type baseline struct {
	response Error
	at       time.Time
}

// RequestToken is like the function RequestToken, but probes the client after an unclear rejection.
func (p *Prober) RequestToken(ctx context.Context, at Endpoint, form url.Values) (Token, error) {
	sent, refreshToken := time.Now(), form.Get("refresh_token")
	token, err := RequestToken(ctx, at.HTTP, at.URL, at.Client, form)
	switch e, ok := errors.AsType[*Error](err); {
	case err == nil && refreshToken != "":
		p.history.accept(at, refreshToken, sent)
	case !ok || e.cause != causeUnclear:
	case refreshToken == "":
		e.cause = p.explain(ctx, at, e, at.probe(ctx, at.Client), baselineAge)
	default: // the result can end a login, so it uses no cached baseline
		e.cause = p.explain(ctx, at, e, at.probe(ctx, at.Client), 0)
	}
	if e, ok := errors.AsType[*Error](err); ok && refreshToken != "" && token.Refresh == "" && e.evidenceNeeded() > 0 {
		if r := p.history.reject(at, refreshToken, e.Status); r.served >= e.evidenceNeeded() && (!e.temporary || r.at.Sub(r.first) >= maxTemporary) {
			e.cause = causeGrant
		}
	}
	return token, err
}

// evidenceNeeded returns how often the provider must serve another user between two responses like e,
// before e counts as a rejection of the grant. It returns 0 if no such evidence changes the cause. An
// overloaded provider also fails at random, and ending a login cannot be undone.
func (e *Error) evidenceNeeded() int {
	switch {
	case e.cause == causeClient && codeCauses[e.Code] != causeClient:
		return 1
	case e.likelyCause() != causeOutage, e.Status == http.StatusTooManyRequests, e.Code == "slow_down", e.Code == "ratelimited": // a limit can apply to one user
		return 0
	case IsOutageStatus(e.Status) || codeCauses[e.Code] == causeOutage:
		return 3
	}
	return 2
}

// Check returns the provider's response to a code that does not exist. Pass the result to
// ClientRejected or ClientAccepted.
func (p *Prober) Check(ctx context.Context, at Endpoint) error {
	err := at.probe(ctx, at.Client)
	if e, ok := errors.AsType[*Error](err); ok && e.cause == causeUnclear {
		e.cause = p.explain(ctx, at, e, e, baselineAge)
	}
	return err
}

// Inconclusive reports whether the result of Check only suggests that the provider rejects the client. Gitea
// responds to an unknown code as Keycloak does to a wrong secret.
func Inconclusive(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && ClientRejected(err) && codeCauses[e.Code] != causeClient
}

// DetailInconclusive is the detail of a fault that reports an Inconclusive result.
const DetailInconclusive = "inconclusive"

// explain returns the cause of the unclear rejection e. response is the result of the client's probe.
func (p *Prober) explain(ctx context.Context, at Endpoint, e *Error, response error, maxAge time.Duration) cause {
	probed, ok := errors.AsType[*Error](response)
	switch {
	case !ok:
		return causeOutage
	case probed.cause == causeOutage, probed.cause == causeClient:
		return probed.cause
	case e.Code == "unsupported_grant_type", e.Code == "unauthorized_client" && e.described == causeClient: // a new login would not help
		return causeClient
	}
	switch wrong, ok := p.baselineOf(ctx, at, maxAge); {
	case !ok:
		return causeOutage
	case probed.suggestsClient() && (probed.described == causeClient || e.Code == probed.Code && e.described != causeGrant),
		probed.cause == causeUnclear && probed.described == causeEither:
		return causeClient // an expired secret can differ from a wrong secret
	case wrong.Status != probed.Status || wrong.Code != probed.Code || wrong.described == causeClient && probed.described == causeGrant:
		return causeGrant
	case e.described == causeEither: // ending a login cannot be undone, so refreshHistory decides
		return causeClient
	case probed.cause == causeGrant: // the provider checks the code before the client
		return cmp.Or(e.described, e.likelyCause())
	case probed.likelyCause() == causeOutage:
		return causeOutage
	}
	return causeClient
}

// suggestsClient reports whether an unclear response to a probe points to the client. RFC 6749 defines
// unauthorized_client that way, but Atlassian sends it with HTTP 403 for a dead refresh token.
func (e *Error) suggestsClient() bool {
	return e.cause == causeUnclear &&
		(e.described == causeClient || e.described != causeGrant && e.Code == "unauthorized_client" && isOAuthStatus(e.Status))
}

func (at Endpoint) probe(ctx context.Context, as Client) error {
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	_, err := RequestToken(ctx, at.HTTP, at.URL, as, CodeGrant("mcpraft-probe", rand.Text()+rand.Text(), at.Redirect))
	return err
}

// ProbeAuthorization sends an authorization request without a user. Both results are false if the endpoint
// does not respond. Some providers show errors with HTTP 200, so only a difference between two requests
// proves anything.
func ProbeAuthorization(ctx context.Context, client *http.Client, address string) (accepted, rejected bool) {
	ctx, cancel := context.WithTimeout(ctx, authorizationTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return false, false
	}
	req.Header.Set("User-Agent", "mcpraft")
	res, err := client.Do(req)
	if err != nil {
		return false, false
	}
	defer res.Body.Close()
	to, err := res.Location()
	rejected = res.StatusCode >= 400 || err == nil && to.Query().Has("error")
	return !rejected, rejected && res.StatusCode != http.StatusTooManyRequests
}

// baselineOf returns the response of an endpoint to wrong credentials. ok is false during an outage.
func (p *Prober) baselineOf(ctx context.Context, at Endpoint, maxAge time.Duration) (response Error, ok bool) {
	key := [3]string{at.URL, at.Client.ID, at.Client.AuthMethod}
	p.mu.Lock()
	known := p.baselines[key]
	p.mu.Unlock()
	if time.Since(known.at) < maxAge {
		return known.response, true
	}
	wrong := at.Client
	switch {
	case wrong.Asserter != nil:
		wrong.Asserter = wrongSignature{wrong.Asserter}
	case wrong.Secret == "":
		wrong.ID = rand.Text()
	default:
		wrong.Secret = rand.Text()
	}
	e, ok := errors.AsType[*Error](at.probe(ctx, wrong))
	if !ok || e.cause == causeOutage {
		return response, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.baselines == nil || len(p.baselines) >= maxBaselines {
		p.baselines = make(map[[3]string]baseline)
	}
	p.baselines[key] = baseline{*e, time.Now()}
	return *e, true
}
