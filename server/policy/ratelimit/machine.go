package ratelimit

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
)

// Capacity limits and timeouts.
const (
	maxCounts        = 500_000                // counts or leases per node; then handled as if leaderless
	leaderless       = time.Second            // how long a call waits for the leader
	leaseDuration    = 5 * time.Second        // how long a node can use a lease
	returnGrace      = 2 * sweepPeriod        // how long a token bucket waits for the return of an expired lease
	drift            = 1000                   // clock rates can differ by 1 part in this many
	leaseIdleTimeout = 2 * time.Second        // idle time after which a lease is returned
	leaseRetention   = 8 * time.Second        // idle time after which a lease is evicted; its return can need settling until then
	recallTimeout    = 250 * time.Millisecond // how long the leader waits for responses to a recall
	maxRetryDelay    = time.Second            // maximum retry delay after a rejection; calls can be refunded
	minRetryDelay    = 100 * time.Microsecond // minimum retry delay after a rejection
	maxConfirmed     = 10                     // rejections per lease and maxRetryDelay that the leader confirms
	joinWait         = 50 * time.Millisecond  // how long a new leader waits for nodes beyond a majority
	retryEvery       = 250 * time.Millisecond
	sweepPeriod      = time.Second // time for one full sweep of each table
	maxSwept         = 10_000      // entries for one tick, which holds the lock
)

// A machine is one node's state machine for the quota leasing protocol. It is deterministic and
// does no I/O: events arrive through its methods, the time through now and wall, and messages leave
// through send. It is not safe for concurrent use.
//
// The leader tracks the counts in memory and leases batches of calls (leases) to nodes, which
// admit those calls locally. Five rules keep the counts exact; removing any of them made a
// simulation fail.
//   - Each node has one ordered message stream to each other node. If a stream breaks, messages in
//     flight are discarded and the leader asks the node to report its leases again.
//   - A lease request that arrives during a recall waits for the result of the recall.
//   - The leader reports a count as exhausted only if no reachable node, including the requester,
//     holds a lease on it.
//   - Leased calls still occupy a token bucket, so they are not refilled. The bucket is advanced to
//     the current time before a node's report is applied.
//   - A lease, even to the leader's own node, takes effect only after a majority of voters has
//     stored it. The next leader queries a majority and so learns of every lease, whichever node
//     failed. A leader without a majority cannot grant leases.
//
// A refund can make an exhausted count available again. The leader therefore confirms each
// rejection, and a node caches rejections only beyond maxConfirmed. Confirmation takes a recall,
// because each node's response follows the node's earlier refunds in the stream.
type machine struct {
	self      string
	now, wall time.Duration // monotonic time; time since the Unix epoch
	capacity  int           // capacity of counts and of leases; 0 means maxCounts
	rules     map[string]*rule
	voters    []string
	members   []string // includes the voters
	send      func(to string, m message)
	log       func(what string, args ...any)

	term          uint64 // highest term seen
	round         uint64
	leader        string // leader of term; "" if none
	leaderRefunds bool   // the leader announced message.Refunds
	counts        table[*count]
	leases        table[*lease]
	queues        map[string]queue // by count ID; has no empty queue
	lead          *lessor          // nil unless this node is the leader
	obsoleteUsage []fsm.UsageID    // persisted usage records to delete

	serial  uint64 // of the latest lease; starts at a random number
	reports uint64 // messages sent by report
	synced  uint64 // value of reports that msgSynced has confirmed

	leaderContact time.Duration  // when the leader last responded
	leaderless    bool           // the leader is unresponsive, so shares are used
	waiting       []*acquisition // oldest first
	inbox         []message      // messages from this node to itself
	busy          bool           // inbox is being drained
}

// sendTo sends msg to a node, which can be this node.
func (m *machine) sendTo(to string, msg message) {
	if to != m.self {
		m.send(to, msg)
		return
	}
	m.thenHandleInbox(func() { m.inbox = append(m.inbox, msg) })
}

// thenHandleInbox calls f, and only afterward handles the messages that this node has sent to itself.
func (m *machine) thenHandleInbox(f func()) {
	if m.busy {
		f()
		return
	}
	m.busy = true
	f()
	for i := 0; i < len(m.inbox); i++ {
		m.handle(m.self, &m.inbox[i])
	}
	m.inbox, m.busy = m.inbox[:0], false
}

// receive handles a batch of messages from another node in order, and acknowledges any copies.
func (m *machine) receive(from string, list []message) {
	known := uint64(0)
	for i := range list {
		m.handle(from, &list[i])
		if msg := &list[i]; msg.Kind == msgCount && msg.Term == m.term && from == m.leader {
			known = max(known, msg.Number)
		}
	}
	if known != 0 {
		m.sendTo(from, message{Kind: msgAck, Term: m.term, Round: m.round, Number: known})
	}
}

func (m *machine) handle(from string, msg *message) {
	if msg.Kind >= msgRequest {
		if m.lead != nil && msg.Term == m.lead.term {
			m.lead.handle(from, msg)
		}
		return
	}
	if msg.Term < m.term || msg.Term == m.term && m.leader != from && msg.Kind != msgLead {
		return // from a deposed leader
	}
	switch msg.Kind {
	case msgLead:
		m.follow(from, msg)
	case msgCount:
		m.storeCopy(msg)
	case msgGrant, msgReject, msgRecall:
		if msg.Round == m.round {
			m.handleLeaderMessage(msg)
		}
	case msgSynced:
		m.synced = max(m.synced, msg.Number)
	}
}

// follow handles msgLead. It reports this node's state to the leader and starts a new round.
func (m *machine) follow(leader string, msg *message) {
	m.term, m.round, m.leader, m.leaderRefunds = msg.Term, msg.Round, leader, msg.Refunds
	m.leaderless, m.leaderContact = false, m.now // calls admitted without the leader are reported below
	if m.lead != nil && m.lead.term < m.term {
		m.lead = nil
	}
	if msg.Copies && leader != m.self {
		for _, c := range m.counts.list {
			m.report(message{Kind: msgCopy, ID: c.id, Count: c.copied(m.now)})
		}
	}
	for _, a := range m.leases.list {
		if a.share != nil && a.share.spent != 0 {
			m.report(message{Kind: msgLeaderless, ID: a.id, N: a.share.spent, Window: a.share.window})
			a.share.reported = a.share.spent // the message can be lost, so the next round repeats it
		}
		a.requesting, a.rejectUntil = false, 0
		holds := m.has(a)
		a.giveUp(a.expired)
		a.unreported, a.expired = 0, 0
		if m.report(a.balance(msgSettle)); holds {
			m.report(message{Kind: msgHolds, ID: a.id, N: a.n, Window: a.window, For: uint64((a.ends - m.now).Microseconds())})
		}
	}
	m.report(message{Kind: msgJoined})
	for _, a := range m.leases.list {
		// Only a response ends a share. Otherwise a node that cannot send would get a share in each round.
		if len(a.line) > 0 || a.share != nil {
			m.requestLease(a)
		}
	}
}

// storeCopy stores a copy of a count from the leader.
func (m *machine) storeCopy(msg *message) {
	if m.lead != nil {
		return // the leader has the authoritative count
	}
	c := countOfCopy(msg.ID, msg.Count, m.now)
	if old := m.counts.byID[c.id]; old != nil {
		c.at = old.at
		*old = *c
	} else {
		m.counts.add(c)
	}
}

// isUrgent reports whether a timeout can be due within milliseconds: a call or a recall waits, or the leader
// waits for a node.
func (m *machine) isUrgent() bool {
	l := m.lead
	return len(m.waiting) > 0 || l != nil && (len(l.calls) > 0 || len(m.rules) > 0 && (!l.ready ||
		slices.ContainsFunc(m.members, func(node string) bool { return l.peers[node] == nil || !l.peers[node].joined })))
}

// nextTick returns how long tick can wait, unless the machine becomes urgent in the meantime.
func (m *machine) nextTick() time.Duration {
	if m.isUrgent() {
		return tickEvery
	}
	sweeps := 1 + (len(m.counts.list)+len(m.leases.list))/maxSwept
	if len(m.leases.list) > 0 { // a late sweep must still return a lease within returnGrace
		sweeps = max(sweeps, 4)
	}
	return max(sweepPeriod/time.Duration(sweeps), tickEvery)
}

// tick handles timeouts and eviction. See nextTick for when to call it.
func (m *machine) tick(since time.Duration) {
	for len(m.waiting) > 0 {
		w := m.waiting[0]
		waits, silent := m.now-w.since, m.now-m.leaderContact
		if !w.ended && (waits < leaderless || silent < leaderless && waits < leaderless+recallTimeout) {
			break
		}
		m.waiting = m.waiting[1:]
		if w.ended {
			continue
		}
		// A leader that responds to other requests is only slow: later calls wait for it again.
		m.leaderless = m.leaderless || silent >= leaderless
		w.timedOut = true
		m.dequeue(w)
		m.decide(w)
	}
	m.sweep(since)
	if m.lead != nil {
		m.lead.tick()
	}
}

// sweep evicts idle leases and expired counts. It scans a fraction of each table proportional
// to since.
func (m *machine) sweep(since time.Duration) {
	share := func(n int) int { return int(int64(n)*int64(since)/int64(sweepPeriod)) + 1 }
	m.leases.sweep(share(len(m.leases.list)), m.isIdle)
	m.counts.sweep(share(len(m.counts.list)), func(c *count) bool {
		r := m.rules[nameOf(c.id)]
		if r != nil && (c.rule != r || !r.fixed()) {
			c.advance(r, m.now, m.wall)
		}
		over := c.call == nil && (r == nil || c.evictable(m.now))
		if over && c.persisted != (persistedUsage{}) && m.lead != nil {
			name, key, _ := strings.Cut(c.id, " ")
			m.obsoleteUsage = append(m.obsoleteUsage, fsm.UsageID{Limit: name, Key: key})
		}
		return over
	})
}

// streamReset handles the failure of the stream to node, or the start of a new stream from node.
func (m *machine) streamReset(node string) {
	if m.lead != nil && node != m.self {
		m.lead.streamBroken(node)
	}
}

// configure sets the current limits and cluster membership.
func (m *machine) configure(rules map[string]*rule, voters, members []string) {
	previous := m.voters
	m.rules, m.voters, m.members = rules, voters, members
	if l := m.lead; l != nil {
		l.votersChanged(previous)
		l.announce()
	}
}

// isFull reports whether a table with n counts or leases is at capacity.
func (m *machine) isFull(n int) bool { return n >= cmp.Or(m.capacity, maxCounts) }

// majority returns the highest value that more than half of the voters have reached, given each
// voter's value in known.
func majority(voters int, known []uint64) uint64 {
	slices.SortFunc(known, func(a, b uint64) int { return cmp.Compare(b, a) })
	if n := voters / 2; n < len(known) {
		return known[n]
	}
	return 0
}
