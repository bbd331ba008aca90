package upstream

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/upstream/internal/peerproto"
)

// This file records who uses an upstream session that does not belong to one client.

const (
	recordRetry = time.Minute // between attempts for one gateway session, because each can wait for a leader
	maxRecorded = 256         // attempts that a session remembers
)

// unrecorded reports whether the gateway session of c, whose key is k, has yet to record that it uses its
// user's session or process. It listens and notifies only where it has such a record.
func (p *path) unrecorded(c *Caller, k sessionKey) bool {
	if k.mode != modePerPrincipal || c.Session == "" || p.state.id == "" && p.state.channel == nil {
		return false
	}
	return c.Attachment == nil || c.Attachment.Protocol != string(p.state.version)
}

// recordInSession records the upstream and its protocol version in the gateway session of c.
func (p *path) recordInSession(c *Caller) {
	s := p.session
	s.mu.Lock()
	due := time.Since(s.recorded[c.Session]) > recordRetry
	if due {
		if s.recorded == nil || len(s.recorded) >= maxRecorded {
			s.recorded = make(map[string]time.Time)
		}
		s.recorded[c.Session] = time.Now()
	}
	s.mu.Unlock()
	if due {
		p.up.ups.config.Sessions.Attach(c.Session, record.Attachment{Alias: p.up.rec.Alias, Protocol: string(p.state.version)}, nil)
	}
}

// recordUser records that user is about to use a session that all users share.
func (s *session) recordUser(user record.Principal) {
	if user == record.Catalogue || user == (record.Principal{}) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.otherUsers = s.otherUsers || s.user != user && s.user != record.Principal{}
	s.user = user
}

// usedOnlyBy reports whether this node has seen no other user in s, which can be nil.
func (s *session) usedOnlyBy(user record.Principal) bool {
	if s == nil {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.otherUsers && (s.user == user || s.user == record.Principal{})
}

// hasSoleUser reports whether every node confirms that only the user of p has used its common session.
// Only then does a message outside a response stream have a known recipient.
func (p *path) hasSoleUser(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	sole := p.session.usedOnlyBy(p.reopener.Principal)
	for _, node := range p.up.ups.otherNodes() {
		if sole {
			confirmed, err := peerproto.OpSoleUser.Call(ctx, p.up.ups.forwarder.endpoint, node, p.commonOperation(0))
			sole = confirmed && err == nil
		}
	}
	return sole
}

func (r *forwarder) serveSoleUser(_ context.Context, _ peer.From, q *peerproto.Operation) (bool, error) {
	s, err := r.findCommon(q)
	return err == nil && s.usedOnlyBy(q.Caller.Principal), err
}
