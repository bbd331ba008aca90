package peer

import (
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// SetRevoked replaces the revocations, which map node names to cutoffs. The Port closes and rejects
// connections, in both directions, whose certificate became valid at or before its node's cutoff.
// The Port takes ownership of cutoffs.
func (p *Port) SetRevoked(cutoffs map[string]time.Time) {
	var revoked []*stream
	p.mu.Lock()
	p.revoked = cutoffs
	for s := range p.streams {
		if p.checkRevokedLocked(s) != nil {
			revoked = append(revoked, s)
		}
	}
	p.mu.Unlock()
	for _, s := range revoked {
		s.abort()
	}
}

// checkRevokedLocked runs under the lock that registers streams, so no handshake can miss a
// revocation. It does not correct for backdating, because other CAs backdate by other amounts.
func (p *Port) checkRevokedLocked(s *stream) error {
	cutoff, ok := p.revoked[s.other.Node]
	if !ok || s.ConnectionState().PeerCertificates[0].NotBefore.After(cutoff) {
		return nil
	}
	return reject(ReasonCertRevoked, fault.Unauthenticated, "certificate of %s was revoked on %s", s.other.Node, day(cutoff)).
		WithHint("to use this node name again, issue a new certificate after %s", cutoff.Add(clockSkew+time.Second).UTC().Format(time.RFC3339))
}
