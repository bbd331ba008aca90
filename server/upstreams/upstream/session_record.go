package upstream

import (
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

const (
	recordRetry = time.Minute // between attempts for one gateway session, because each can wait for a leader
	maxRecorded = 256         // attempts that a session remembers
)

// unrecorded reports whether the gateway session of c, whose key is k, has yet to record that it uses its
// user's session or process. It listens and notifies only where it has such a record. A modern process needs none.
func (p *path) unrecorded(c *Caller, k sessionKey) bool {
	if k.mode != modePerPrincipal || c.Session == "" || p.modern() || p.state.id == "" && p.state.channel == nil {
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
		p.up.ups.sessions.Attach(c.Session, record.Attachment{Alias: p.up.rec.Alias, Protocol: string(p.state.version)}, nil)
	}
}
