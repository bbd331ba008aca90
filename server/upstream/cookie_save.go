package upstream

import (
	"sync"
	"time"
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
	at      *site
	wake    chan struct{}

	mu      sync.Mutex
	saved   time.Time
	expires time.Time // of the first saved cookie to expire
	pending bool      // a goroutine is waiting to save
	urgent  bool
}

// shareCookies saves later changes to the cookies of st, if other nodes can continue st.
func (s *session) shareCookies(st *state) {
	if s.key.own() && st.id != "" && st.channel == nil && st.at.jar != nil {
		st.at.jar.OnChange((&cookieSaver{session: s, at: st.at, wake: make(chan struct{}, 1)}).changed)
	}
}

func (c *cookieSaver) changed(urgent bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.urgent = c.urgent || urgent
	if !c.pending {
		c.pending = c.session.up.ups.own(c.run)
	} else if urgent {
		select {
		case c.wake <- struct{}{}:
		default:
		}
	}
}

// due returns how long to wait before the next save. If it is time, due starts a new interval.
func (c *cookieSaver) due() time.Duration {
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
		_, c.expires = c.at.jar.Encode(c.at.origin)
		c.saved, c.pending, c.urgent = time.Now(), false, false
	}
	return wait
}

func (c *cookieSaver) run() {
	s := c.session
	for wait := c.due(); wait > 0; wait = c.due() {
		select {
		case <-time.After(wait):
		case <-c.wake:
		case <-s.up.living.Done():
			return
		}
	}
	s.up.mu.Lock()
	open := s.up.sessions[s.key] == s
	s.up.mu.Unlock()
	s.mu.Lock()
	st := s.state
	s.mu.Unlock()
	if open && st != nil && st.at == c.at {
		s.up.ups.o.Sessions.Attach(s.key.session, s.attachment(st), nil)
	}
}

// cookies returns the cookies that another node needs to continue st.
func (st *state) cookies() []byte {
	if st.id == "" || st.channel != nil {
		return nil
	}
	data, _ := st.at.jar.Encode(st.at.origin)
	return data
}
