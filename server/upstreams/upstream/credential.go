package upstream

import (
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// Credentials provides the cluster's credentials, keyed by the name in a record's Credential. All
// methods must be safe for concurrent use.
type Credentials interface {
	// Get returns the header that carries the credential. For several headers, the names are
	// separated by commas and the values by newlines. Get may wait for an access token.
	Get(ctx context.Context, name string) (header, value string, err error)
	// Confirm returns the header that u is to send instead of a result of Get that u has not sent before. It fails
	// if the value is meant for the server that has replaced that of u.
	Confirm(ctx context.Context, u *record.Upstream, name, header, value string) (currentHeader, currentValue string, err error)
	// Refused records that an upstream rejected the value, and reports whether another value may be
	// available.
	Refused(name, header, value string) bool
	// Certificate returns a client certificate. It is called during each TLS handshake in which the server
	// requests a certificate.
	Certificate(ctx context.Context, name string) (*tls.Certificate, error)
}

// A credential is one or more headers; see Credentials.
type credential struct {
	header string
	value  string

	extended bool        // it is a result of with
	main     *credential // if extended, the credential to which headers were added; nil if there is none
}

// with returns c, which may be nil, plus those of the headers that c does not have.
func (c *credential) with(names, values []string) *credential {
	all := &credential{extended: true, main: c.withoutAdditions()}
	var have []string
	if c != nil {
		have = record.HeaderNames(c.header)
		all.header, all.value = strings.Join(have, ",")+",", c.value+"\n"
	}
	for i, name := range names[:min(len(names), len(values))] {
		if !slices.ContainsFunc(have, func(other string) bool { return strings.EqualFold(name, other) }) {
			have = append(have, name)
			all.header, all.value = all.header+name+",", all.value+values[i]+"\n"
		}
	}
	if len(have) == 0 {
		return nil
	}
	all.header, all.value = strings.TrimSuffix(all.header, ","), strings.TrimSuffix(all.value, "\n")
	return all
}

// withoutAdditions returns the part of c that with did not add. Both can be nil.
func (c *credential) withoutAdditions() *credential {
	if c != nil && c.extended {
		return c.main
	}
	return c
}

// mayAuthenticate reports whether c, which may be nil, has anything besides settings such as a tenant.
func (c *credential) mayAuthenticate() bool {
	if c == nil {
		return false
	}
	values := strings.Split(c.value, "\n")
	for i, name := range record.HeaderNames(c.header) {
		value := values[min(i, len(values)-1)]
		if strings.HasPrefix(name, record.QueryPrefix) || redact.IsKey(name, value) {
			return true
		}
	}
	return false
}

func (c *credential) equal(o *credential) bool {
	return c == o || c != nil && o != nil && c.header == o.header && c.value == o.value
}

// credential returns the credential for a request that the gateway sends on its own, or nil if there
// is none.
func (up *upstream) credential(ctx context.Context) (*credential, error) {
	return up.credentialFor(ctx, nil)
}

// credentialFor returns the credential to send with a request of c, which may be nil.
func (up *upstream) credentialFor(ctx context.Context, c *Caller) (*credential, error) {
	cred, err := up.storedCredential(ctx)
	if cred != nil && !up.queryKeys && strings.HasPrefix(cred.header, record.QueryPrefix) { // it was replaced after the upstream was saved
		return nil, fault.New(fault.Unavailable, "upstream %q cannot use credential %q: only a REST upstream sends a query key", up.rec.Alias, up.rec.Credential).
			WithHint("an administrator can replace it with a header: mcpraft credentials add --help")
	}
	if err != nil || !up.rec.IdentifiesCallers() {
		return cred, err
	}
	return up.withSender(cred, c)
}

// storedCredential returns the token of the upstream's account, or else the credential that its
// record names, plus its fixed headers. It retains the value for SentSecrets.
func (up *upstream) storedCredential(ctx context.Context) (*credential, error) {
	cred, err := up.loadCredential(ctx)
	if err == nil && up.rec.HeaderCredential != "" {
		var fixed *credential
		if fixed, err = up.fixedHeaders(ctx); err != nil {
			return nil, err
		}
		cred = cred.with(record.HeaderNames(fixed.header), strings.Split(fixed.value, "\n"))
	}
	if cred != nil {
		up.recent.add(cred.value)
	}
	return cred, err
}

func (up *upstream) loadCredential(ctx context.Context) (*credential, error) {
	if up.signer != nil { // the HTTP client signs each attempt
		if err := up.signer.Ready(ctx); err != nil {
			return nil, up.signingFault(err)
		}
		return nil, checkSignable(&up.rec, fault.Unavailable)
	}
	if up.rec.Credential == "" {
		return up.ups.config.Secrets.get(up.rec.SecretRef)
	}
	if up.account != nil {
		return credentialOf(up.account.Header(ctx, up.rec.Alias))
	}
	if connected, _, err := up.mode(); err != nil || connected {
		return nil, err // a probe or an anonymous listing
	}
	return up.clusterCredential(ctx, up.rec.Credential, &up.lastCredential)
}

// fixedHeaders returns the headers that accompany the upstream's credential. They can restrict what the
// server allows, so no request is sent without them.
func (up *upstream) fixedHeaders(ctx context.Context) (*credential, error) {
	fixed, err := up.clusterCredential(ctx, up.rec.HeaderCredential, &up.lastHeaders)
	if err == nil && strings.HasPrefix(fixed.header, record.QueryPrefix) { // it was replaced after the upstream was saved
		return nil, fault.New(fault.Unavailable, "upstream %q cannot use credential %q for its fixed headers: it is a query key", up.rec.Alias, up.rec.HeaderCredential).
			WithHint("an administrator can replace it with a header: mcpraft credentials add --help")
	}
	if err == nil && up.piped() && up.dialedHeaders.first.CompareAndSwap(nil, fixed) {
		up.dialedHeaders.changes.Add(1) // they may have been replaced while they were loaded
	}
	return fixed, err
}

// clusterCredential returns the value of a credential that is not an account, and stores it in latest.
func (up *upstream) clusterCredential(ctx context.Context, name string, latest *atomic.Pointer[credential]) (*credential, error) {
	cred, err := credentialOf(up.ups.credentials.Get(ctx, name))
	last := latest.Load()
	if err != nil || cred.equal(last) {
		return cred, err
	}
	// After a move, the new value can be meant for the new server.
	if now, err := up.ups.records.Get(up.rec.Alias); last != nil && err == nil && len(up.settings().Compare(&now).Removed) > 0 {
		return last, nil
	}
	cred, err = credentialOf(up.ups.credentials.Confirm(ctx, &up.rec, name, cred.header, cred.value))
	if err != nil && last != nil {
		return last, nil
	}
	if err != nil {
		return nil, err
	}
	latest.Store(cred)
	return cred, nil
}

func credentialOf(header, value string, err error) (*credential, error) {
	if err != nil {
		return nil, err
	}
	return &credential{header: header, value: value}, nil
}

// invalidateCredential invalidates a rejected credential and reports whether to retry with a new
// value.
func (up *upstream) invalidateCredential(cred *credential) bool {
	switch cred = cred.withoutAdditions(); {
	case up.rec.Credential == "":
		up.ups.config.Secrets.invalidate(up.rec.SecretRef)
		return false
	case cred == nil:
		return false
	case up.account != nil:
		return up.account.Refused(cred.value)
	}
	return up.ups.credentials.Refused(up.rec.Credential, cred.header, cred.value)
}

// withCurrentCredential calls send with header and the current credential for c, which may be nil.
// It retries if the credential is rejected and another is available. It is for messages that follow a
// request, whose credential may have expired in the meantime.
func (up *upstream) withCurrentCredential(ctx context.Context, c *call, header http.Header, send func(http.Header) error) error {
	if !up.overHTTP {
		return send(header)
	}
	var caller *Caller
	if c != nil {
		caller = c.caller
	}
	for try := 1; ; try++ {
		cred, err := up.credentialFor(ctx, caller)
		if err != nil {
			return err
		}
		previous := header
		header = maps.Clone(header)
		maps.Copy(header, up.identityHeaders(cred))
		if c != nil && !maps.EqualFunc(header, previous, slices.Equal) {
			c.reportCredential(ctx)
		}
		err = send(header)
		if r, ok := errors.AsType[*rejection](err); !ok || r.status != http.StatusUnauthorized || try == maxAttempts || !up.invalidateCredential(cred) {
			return err
		}
	}
}

// A CredentialObserver is told before a call sends another credential than that of its request. It must be
// safe for concurrent use.
type CredentialObserver interface {
	CredentialChanged(context.Context)
}

// reportCredential notifies the caller's observer. It then repeats the stream position, so that the sink
// can store the new credential for a takeover.
func (c *call) reportCredential(ctx context.Context) {
	if c.caller == nil || c.caller.CredentialObserver == nil {
		return
	}
	c.caller.CredentialObserver.CredentialChanged(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sink != nil && c.reportedEventID != "" {
		c.sink.Progressed(c.reportedEventID, c.path.state.id, c.id)
	}
}
