package upstream

import (
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
)

// Some load balancers renew their cookie in every response. The first change of a session's cookies
// is saved at once, and later changes no more often than these intervals allow.
const (
	saveAddedAfter   = time.Second // a cookie was added or deleted
	saveRenewedAfter = time.Minute // or after half the remaining life of a saved cookie, if sooner
)

// A cookieSaver writes the changed cookies of an upstream session to the session record, so that
// other nodes can continue the session. Calls never wait for it.
type cookieSaver struct {
	session *session
	site    *site
	wake    chan struct{}

	mu      sync.Mutex
	saved   time.Time
	expires time.Time // of the first saved cookie to expire
	pending bool      // a goroutine is waiting to save
	urgent  bool
}

// shareCookies saves later changes to the cookies of st, if other nodes can continue st.
func (s *session) shareCookies(st *sessionState) {
	if s.key.exclusive() && st.id != "" && st.channel == nil && st.site.jar != nil {
		st.site.jar.OnChange((&cookieSaver{session: s, site: st.site, wake: make(chan struct{}, 1)}).changed)
	}
}

func (c *cookieSaver) changed(urgent bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.urgent = c.urgent || urgent
	if !c.pending {
		c.pending = c.session.up.ups.spawn(c.run)
	} else if urgent {
		wait.Wake(c.wake)
	}
}

// untilNextSave returns how long to wait before the next save. If it is time, untilNextSave starts
// a new interval.
func (c *cookieSaver) untilNextSave() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	interval := saveRenewedAfter
	if c.urgent {
		interval = saveAddedAfter
	} else if !c.expires.IsZero() {
		interval = max(saveAddedAfter, min(interval, c.expires.Sub(c.saved)/2))
	}
	wait := time.Until(c.saved.Add(interval))
	if wait <= 0 {
		_, c.expires = c.site.jar.Encode(c.site.origin)
		c.saved, c.pending, c.urgent = time.Now(), false, false
	}
	return wait
}

func (c *cookieSaver) run() {
	s := c.session
	for delay := c.untilNextSave(); delay > 0; delay = c.untilNextSave() {
		if wait.SleepOr(s.up.ctx, delay, c.wake) != nil {
			return
		}
	}
	s.up.mu.Lock()
	open := s.up.sessions[s.key] == s
	s.up.mu.Unlock()
	s.mu.Lock()
	st := s.state
	s.mu.Unlock()
	if open && st != nil && st.site == c.site {
		s.up.ups.sessions.Attach(s.key.session, s.attachment(st), nil)
	}
}

// cookies returns the cookies that another node needs to continue st.
func (st *sessionState) cookies() []byte {
	if st.id == "" || st.channel != nil {
		return nil
	}
	data, _ := st.site.jar.Encode(st.site.origin)
	return data
}
