package ratelimit

import (
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// minLeaseRequest is the minimum number of calls that a node requests in a lease. The leader grants
// fewer if there are not enough for all nodes.
const minLeaseRequest = 4

// A lease holds the calls of one count that a node can admit without contacting the
// leader.
type lease struct {
	id         string
	at         int    // index in its table
	serial     uint64 // distinguishes the node's leases on one count, also across restarts
	rule       *rule
	removed    bool // removed from its table
	requesting bool // a request to the leader is in flight
	hadCalls   bool // n was not 0 when that request was sent
	confirming bool // that request has message.Confirm
	outdated   bool // the rule has changed since that request was sent
	full       bool // the leader has no capacity for this count

	n            uint64
	net          uint64 // calls received in window, minus those given up; see settle.go
	expired      uint64 // unused calls that can only be returned
	unreported   uint64 // used calls that the leader still counts as leased
	window       uint64
	windowSeenAt time.Duration // when this node first saw the window
	ends         time.Duration // when n expires
	requestedAt  time.Duration
	used         time.Duration  // time of last use
	size         uint64         // number of calls to request next
	dry          time.Duration  // do not prefetch before this time
	rejectUntil  time.Duration  // reject calls until this time
	line         []*acquisition // calls waiting for a lease

	confirmed      int           // rejections that the leader confirmed in the current period
	confirmedUntil time.Duration // end of that period

	remaining uint64        // remaining calls, as last reported by the leader
	reset     time.Duration // reset time, as last reported by the leader
	share     *share        // fallback without a leader; nil until needed
}

// A share is the fraction of a count that a node admits locally while the leader is unavailable.
type share struct {
	count
	spent    uint64 // calls admitted in the current window
	reported uint64 // the part of spent that this node has reported in the current round
}

func (a *lease) key() string      { return a.id }
func (a *lease) tableIndex() *int { return &a.at }

// An acquisition is one call's attempt to take one unit from each of its leases. It takes from all
// of them or from none.
type acquisition struct {
	from       []*lease
	since      time.Duration // start time, or end time once ended
	wake       func()        // called when a call that had to wait ends
	waiter     *waiter       // nil unless the call is in Limits.Wait
	rejectedBy *lease        // lease that rejected the call; nil if admitted
	ended      bool
	leaderless bool // decided without the leader
	timedOut   bool // timed out waiting for the leader
}

// leaseFor returns the lease for a count, creating it if necessary. It returns nil if the
// table is full.
func (m *machine) leaseFor(r *rule, id string) *lease {
	a := m.leases.byID[id]
	if a == nil {
		if m.isFull(len(m.leases.list)) {
			return nil
		}
		m.serial++
		a = &lease{id: id, serial: m.serial, size: minLeaseRequest, used: m.now}
		m.leases.add(a)
	}
	if a.rule != r { // the rule changed: return the old lease
		m.returnUnused(a)
		a.rule, a.rejectUntil, a.dry, a.share, a.outdated = r, 0, 0, nil, true
	}
	return a
}

// present returns the table's entry for a's count. If a was evicted and not replaced, present adds
// it back.
func (m *machine) present(a *lease) *lease {
	if !a.removed {
		return a
	}
	if now := m.leases.byID[a.id]; now != nil {
		return now
	}
	a.removed = false
	m.leases.add(a)
	return a
}

func (m *machine) has(a *lease) bool {
	if a.n > 0 && m.now >= a.ends {
		if m.leaderRefunds {
			a.expired += a.n
		}
		a.n = 0
	}
	return a.n > 0
}

// take tries to admit w and reports whether w has ended. If not, w.wake is called when it ends.
func (m *machine) take(w *acquisition) bool {
	w.since = m.now
	if m.decide(w) {
		return true
	}
	m.waiting = append(m.waiting, w)
	return false
}

// decide admits or rejects w if it can do so now, and reports whether w has ended. Otherwise it
// queues w on the first empty lease.
func (m *machine) decide(w *acquisition) bool {
	for i := range w.from {
		a := m.present(w.from[i])
		w.from[i] = a
		switch {
		case a.rule.Wait > 0 && m.queues[a.id].ahead(w.waiter) > 0:
			return m.end(w, a)
		case m.has(a):
		case m.now < a.rejectUntil:
			return m.end(w, a)
		case m.leaderless || a.full || w.timedOut:
			if m.now >= a.dry {
				m.requestLease(a) // the leader could be reachable again
			}
			if m.has(a) { // this node is the leader and responded synchronously
				continue
			}
			if w.leaderless = true; !m.hasShare(a) {
				return m.end(w, a)
			}
		default:
			a.line = append(a.line, w)
			m.requestLease(a)
			return w.ended // true if this node is the leader and responded synchronously
		}
	}
	for _, a := range w.from {
		if a.n == 0 && a.share == nil { // another call drained a while a different lease was requested
			return m.decide(w)
		}
	}
	for _, a := range w.from {
		m.spend(a)
	}
	return m.end(w, nil)
}

func (m *machine) end(w *acquisition, no *lease) bool {
	w.ended, w.rejectedBy, w.since = true, no, m.now
	if w.wake != nil {
		w.wake()
	}
	return true
}

func (m *machine) spend(a *lease) {
	a.used = m.now
	if a.n == 0 {
		a.share.remaining--
		a.share.spent++
		return
	}
	a.n--
	a.unreported++
	if a.n <= a.size/2 && !a.requesting && m.now >= a.dry {
		m.requestLease(a)
	}
}

// requestLease requests a lease from the leader, sized for roughly the next second of traffic.
func (m *machine) requestLease(a *lease) {
	if a.requesting || m.leader == "" {
		return
	}
	if !m.has(a) && a.expired > 0 {
		m.returnUnused(a)
	}
	switch since := m.now - a.requestedAt; {
	case a.remaining == 0 && m.now < a.confirmedUntil: // rejected calls need no larger lease
	case since < 50*time.Millisecond:
		a.size = min(8*a.size, 1<<20)
	case since < 200*time.Millisecond:
		a.size = min(2*a.size, 1<<20)
	case since > 2*time.Second:
		a.size = max(a.size/2, minLeaseRequest)
	}
	a.requesting, a.outdated, a.hadCalls, a.requestedAt = true, false, m.has(a), m.now
	a.confirming, a.unreported = len(a.line) > 0 && !m.cachesRejections(a), 0
	request := a.balance(msgRequest)
	request.N, request.Confirm = a.size+uint64(len(a.line)), a.confirming
	m.report(request)
}

// handleLeaderMessage handles a lease, rejection or recall from the leader.
func (m *machine) handleLeaderMessage(msg *message) {
	a := m.leases.byID[msg.ID]
	if msg.Kind == msgRecall {
		n, window := uint64(0), uint64(0)
		if a != nil {
			n, window = m.drain(a), a.window
		}
		m.report(message{Kind: msgRecalled, ID: msg.ID, N: n, Window: window})
		return
	}
	if a == nil || !a.requesting {
		return
	}
	m.leaderless, m.leaderContact = false, m.now
	if a.share != nil && !msg.Full { // the leader counts again, including what the share admitted
		spent := message{Kind: msgLeaderless, ID: a.id, N: a.share.spent - a.share.reported, Window: a.share.window}
		if a.share = nil; spent.N > 0 {
			m.report(spent)
		}
	}
	a.requesting, a.full, a.remaining, a.reset = false, msg.Full, msg.Left, m.now+time.Duration(msg.Reset)*time.Microsecond
	lasts := time.Duration(msg.For) * time.Microsecond
	switch {
	case msg.Kind == msgGrant:
		a.n, a.expired = a.n+a.expired, 0 // the grant renews the calls that the request reported
		if a.window != msg.Window {
			m.drain(a)
			a.net, a.windowSeenAt = 0, m.now
		}
		a.net += msg.N
		a.size = max(min(a.size, msg.N), minLeaseRequest)                  // leave scarce quota for other nodes
		a.n, a.window, a.ends = a.n+msg.N, msg.Window, a.requestedAt+lasts // conservative: the leader's timer starts later
		if a.outdated {
			m.returnUnused(a) // the count of the new rule may not include the grant
		}
	case a.hadCalls || a.full: // a prefetch triggers no recall, so other nodes could still hold quota
		a.dry = m.now + lasts
	case m.cachesRejections(a):
		a.rejectUntil = m.now + lasts
	case a.confirming:
		m.rejectConfirmed(a)
	}
	m.serve(a)
}

// cachesRejections reports whether a rejects too many calls for the leader to confirm each.
func (m *machine) cachesRejections(a *lease) bool {
	return a.confirmed >= maxConfirmed && m.now < a.confirmedUntil
}

// rejectConfirmed rejects the calls that began before a's request. A later call could follow a
// refund that the leader had not received.
func (m *machine) rejectConfirmed(a *lease) {
	if m.now >= a.confirmedUntil {
		a.confirmed, a.confirmedUntil = 0, m.now+maxRetryDelay
	}
	for _, w := range a.line {
		if !w.ended && w.since <= a.requestedAt {
			a.confirmed++
			m.end(w, a)
		}
	}
	a.line = slices.DeleteFunc(a.line, func(w *acquisition) bool { return w.ended })
}

// serve retries the calls that are waiting for a.
func (m *machine) serve(a *lease) {
	line := a.line
	a.line = nil
	for i, w := range line {
		if !m.has(a) && m.now >= a.rejectUntil && !m.leaderless && !a.full {
			a.line = append(a.line, line[i:]...)
			m.requestLease(a)
			return
		}
		if !w.ended {
			m.decide(w)
		}
	}
}

// refund refunds w, a call that was admitted but never made.
func (m *machine) refund(w *acquisition) {
	for _, a := range w.from {
		switch {
		case w.leaderless, a.windowSeenAt > w.since: // admitted without the leader, or the window has ended
		case !a.rule.fixed() && float64(m.now-w.since)*a.rule.rate() >= 1: // the bucket has already refilled
		case m.leaderRefunds && a.unreported == 0: // the leader would not recall the call from a
			a.rejectUntil = 0
			if a.rule.fixed() { // the current lease settles the refund if the message is lost
				if current := m.present(a); current.window == a.window {
					current.used = m.now
					current.giveUp(1)
				}
			}
			m.report(message{Kind: msgRefund, ID: a.id, Window: a.window})
		case m.leaderRefunds, !a.removed && m.now < a.ends:
			a.n++
			a.unreported -= min(a.unreported, 1)
			a.rejectUntil = 0
			m.serve(a)
		case a.rule.fixed() && m.leader != "":
			a.rejectUntil = 0
			a.giveUp(1)
			m.report(message{Kind: msgReturn, ID: a.id, N: 1, Window: a.window})
		}
	}
}

// drain empties a and returns the number of calls to return to the leader.
func (m *machine) drain(a *lease) (n uint64) {
	if m.has(a) {
		n = a.n
	}
	n += a.expired
	a.n, a.expired, a.unreported = 0, 0, 0
	a.giveUp(n)
	return n
}

// returnUnused returns the unused part of a to the leader. It also reports a lease that is used up,
// so that a token bucket can refill.
func (m *machine) returnUnused(a *lease) {
	report := m.leaderRefunds && a.unreported > 0 && !a.requesting
	if n := m.drain(a); (n > 0 || report) && m.leader != "" {
		m.report(message{Kind: msgReturn, ID: a.id, N: n, Window: a.window})
	}
}

// isIdle reports whether a can be evicted. It returns an idle or expired lease to the leader.
func (m *machine) isIdle(a *lease) bool {
	a.line = slices.DeleteFunc(a.line, func(w *acquisition) bool { return w.ended })
	idle := m.now-a.used >= leaseIdleTimeout
	if a.requesting || len(a.line) > 0 || !idle && m.has(a) {
		return false
	}
	m.returnUnused(a)
	sharing := a.share != nil && m.rules[nameOf(a.id)] != nil // the leader never ends the share of a removed limit
	a.removed = m.now >= max(a.used+leaseRetention, a.rejectUntil, a.confirmedUntil) && !sharing
	return a.removed
}

// hasShare reports whether this node can admit a call without the leader. Its share is the last
// known remainder of the count divided by the number of voters. Refills and new windows are divided
// in the same way.
func (m *machine) hasShare(a *lease) bool {
	if a.rule.Refuse {
		return false
	}
	if a.share == nil {
		a.share = &share{id: a.id, filled: m.now}
		a.share.advance(a.rule, m.now, m.wall)
		if c := m.counts.byID[a.id]; c != nil {
			c.advance(a.rule, m.now, m.wall)
			a.share.remaining, a.share.window, a.share.ends = c.remaining, c.window, c.ends
		}
		a.share.remaining /= float64(max(len(m.voters), 1))
	}
	s := a.share
	window, left := s.window, s.remaining
	s.advance(a.rule, m.now, m.wall)
	if n := float64(max(len(m.voters), 1)); s.window != window {
		s.remaining, s.spent, s.reported = s.capacity/n, 0, 0
	} else if !a.rule.fixed() {
		s.remaining = min(left+(s.remaining-left)/n, s.capacity/n)
	}
	return s.remaining >= 1
}

// state returns this node's view of the limit behind a.
func (m *machine) state(a *lease) exchange.Limit {
	s := exchange.Limit{Name: a.rule.Name, Limit: a.rule.Limit.Limit, Window: a.rule.length(), Left: a.remaining + a.n, Reset: a.reset - m.now}
	if a.share != nil {
		s.Left, s.Reset = uint64(max(a.share.remaining, 0)), a.share.reset(m.now)
	}
	s.Reset = max(s.Reset, time.Millisecond)
	return s
}

// nearest returns the state of the lease with the smallest fraction of its limit remaining.
func (m *machine) nearest(from []*lease) exchange.Limit {
	s := m.state(from[0])
	for _, a := range from[1:] {
		if t := m.state(a); t.Left*s.Limit < s.Left*t.Limit {
			s = t
		}
	}
	return s
}

// dequeue removes w from the queues that it is waiting in.
func (m *machine) dequeue(w *acquisition) {
	for _, a := range w.from {
		a.line = slices.DeleteFunc(a.line, func(other *acquisition) bool { return other == w })
	}
}
