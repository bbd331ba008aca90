package upstream

import (
	"bytes"
	"context"
	"crypto/tls"
	"sync/atomic"
)

// A clientCertificate tracks the certificate that an upstream's connections have presented. A busy
// connection never closes, so replacing the credential would otherwise have no effect on it.
type clientCertificate struct {
	first    atomic.Pointer[tls.Certificate] // presented in the first handshake
	changes  atomic.Uint64                   // counts writes of the credential
	compared atomic.Uint64                   // the value of changes at the last comparison
	replaced atomic.Bool                     // the credential's certificate differs from first
}

// handshakeHeaders tracks the fixed headers that an upstream's WebSockets have sent when they opened.
type handshakeHeaders struct {
	first    atomic.Pointer[credential]
	changes  atomic.Uint64 // counts writes of the credential
	compared atomic.Uint64 // the value of changes at the last comparison
}

// CredentialChanged reconnects the upstreams that send the named credential only when they connect, as
// their client certificate or their fixed headers, if it has changed. An empty name means any credential.
// It does not block.
func (u *Upstreams) CredentialChanged(name string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for alias, up := range u.byAlias {
		if used := up.rec.ClientCredential; used != "" && (name == "" || name == used) {
			up.certificate.changes.Add(1)
			u.Changed(alias)
		}
		if used := up.rec.HeaderCredential; used != "" && up.piped() && (name == "" || name == used) {
			up.dialedHeaders.changes.Add(1)
			u.Changed(alias)
		}
	}
}

// headersReplaced is like certificateReplaced, for the fixed headers of a WebSocket.
func (up *upstream) headersReplaced() bool {
	h := &up.dialedHeaders
	first, changes := h.first.Load(), h.changes.Load()
	if first == nil || changes == h.compared.Load() {
		return false
	}
	ctx, cancel := context.WithTimeout(up.ctx, probeTimeout)
	defer cancel()
	if now, err := up.fixedHeaders(ctx); err == nil && !now.equal(first) {
		return true
	}
	h.compared.Store(changes)
	return false
}

// loadCertificate returns the client certificate for a handshake.
func (up *upstream) loadCertificate(ctx context.Context) (*tls.Certificate, error) {
	pair, err := up.ups.credentials.Certificate(ctx, up.rec.ClientCredential)
	if err == nil && up.certificate.first.CompareAndSwap(nil, pair) {
		up.certificate.changes.Add(1) // it may have been replaced while it was loaded
	}
	return pair, err
}

// certificateReplaced reports whether the connections of up may hold an outdated certificate. Key
// rotation also writes the credential, and must not close them.
func (up *upstream) certificateReplaced() bool {
	c := &up.certificate
	if first, changes := c.first.Load(), c.changes.Load(); first != nil && changes != c.compared.Load() {
		ctx, cancel := context.WithTimeout(up.ctx, probeTimeout)
		defer cancel()
		pair, err := up.ups.credentials.Certificate(ctx, up.rec.ClientCredential)
		if err == nil && !bytes.Equal(pair.Certificate[0], first.Certificate[0]) {
			c.replaced.Store(true)
		}
		c.compared.Store(changes)
	}
	return c.replaced.Load()
}
