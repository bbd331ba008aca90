package ratelimit

import (
	"slices"
	"time"
)

// A lessor is the leader's side of the leasing protocol.
type lessor struct {
	m         *machine
	term      uint64
	rounds    uint64
	peers     map[string]*follower // by node name, including this node
	startedAt time.Duration
	ready     bool      // a majority of voters has reported its state
	early     []message // messages received before ready, except copies
	from      []string  // senders of early
	number    uint64    // sequence number of the latest copy
	pending   []pending // messages held until a majority has stored the copy
	calls     []*count  // counts with a recall in progress
}

// A follower is the leader's state for one node.
type follower struct {
	round  uint64 // round of the latest msgLead
	asked  time.Duration
	joined bool
	known  uint64 // highest copy number that the node has acknowledged
}

type pending struct {
	number uint64
	to     string
	round  uint64
	msg    message
}

// becomeLeader makes this node the leader for term.
func (m *machine) becomeLeader(term uint64) {
	if term < m.term {
		return
	}
	m.lead = &lessor{m: m, term: term, startedAt: m.now, peers: make(map[string]*follower)}
	for _, c := range m.counts.list {
		c.call = nil
	}
	m.lead.announce()
}

// stop ends this node's leadership of term.
func (m *machine) stop(term uint64) {
	if m.lead != nil && m.lead.term == term {
		m.lead = nil
	}
}

// announce sends msgLead to each node that has not joined yet, asking it to report its leases.
func (l *lessor) announce() {
	for _, node := range l.m.members {
		p := l.peers[node]
		if p == nil {
			p = new(follower)
			l.peers[node] = p
		}
		if p.joined || p.round != 0 && l.m.now-p.asked < retryEvery {
			continue
		}
		l.rounds++
		p.round, p.asked, p.known = l.rounds, l.m.now, 0
		l.m.sendTo(node, message{Kind: msgLead, Term: l.term, Round: p.round, Copies: !l.ready, Refunds: true})
		if l.m.lead != l {
			return
		}
	}
}

// streamBroken handles a broken stream to or from node. The node's leases count as used until it
// reports them again.
func (l *lessor) streamBroken(node string) {
	p := l.peers[node]
	if p == nil {
		return
	}
	p.joined, p.known = false, 0
	l.pending = slices.DeleteFunc(l.pending, func(w pending) bool { return w.to == node })
	for _, c := range slices.Clone(l.calls) {
		l.recallDone(c, node)
	}
}

func (l *lessor) tick() {
	l.announce()
	if !l.ready {
		l.open()
		return
	}
	for _, c := range slices.Clone(l.calls) {
		if l.m.now >= c.call.until {
			for _, o := range slices.Clone(c.call.from) {
				l.recallDone(c, o.node)
			}
		}
	}
}

func (l *lessor) handle(from string, msg *message) {
	p := l.peers[from]
	if p == nil || msg.Round != p.round {
		return // sent before the stream broke
	}
	switch msg.Kind {
	case msgAck:
		p.known = max(p.known, msg.Number)
		l.release()
		return
	case msgCopy:
		l.mergeCount(msg)
		return
	case msgJoined:
		l.join(from, p)
		return
	}
	if !l.ready {
		l.early, l.from = append(l.early, *msg), append(l.from, from)
		return
	}
	switch msg.Kind {
	case msgHolds, msgLeaderless:
		l.recordReport(from, msg)
	case msgReturn, msgRecalled:
		l.handleReturn(from, msg)
	case msgRefund:
		l.handleRefund(from, msg)
	case msgSettle:
		if c := l.count(msg.ID, false); c != nil && c.settle(from, msg, l.m.now) {
			l.copy(c)
		}
	case msgSync:
		if p.joined { // otherwise earlier messages can have been lost
			l.sendWhenReplicated(from, message{Kind: msgSynced, Number: msg.Number})
		}
	case msgRequest:
		c := l.count(msg.ID, true)
		if c == nil {
			l.reject(from, msg.ID, nil)
			return
		}
		c.track(from, msg, l.m.now)
		l.grant(c, leaseRequest{from, p.round, msg.N, l.m.now, msg.Confirm}, msg.Has > 0)
	}
}

// count returns the count for id, advanced to now. It returns nil if the limit is unknown, or if
// the count does not exist and create is false or the table is full.
func (l *lessor) count(id string, create bool) *count {
	r := l.m.rules[nameOf(id)]
	if r == nil {
		return nil
	}
	c := l.m.counts.byID[id]
	if c == nil {
		if !create || l.m.isFull(len(l.m.counts.list)) {
			return nil
		}
		c = &count{id: id, filled: l.m.now}
		l.m.counts.add(c)
	}
	c.advance(r, l.m.now, l.m.wall)
	return c
}

// mergeCount adopts a voter's copy of a count if the copy is newer.
func (l *lessor) mergeCount(msg *message) {
	c := countOfCopy(msg.ID, msg.Count, l.m.now)
	old := l.m.counts.byID[c.id]
	switch {
	case l.ready: // a majority has already reported
	case old == nil:
		l.m.counts.add(c)
	case old.term < c.term || old.term == c.term && old.number < c.number:
		c.at, c.persisted = old.at, old.persisted
		*old = *c
	}
}

// recordReport records a node's report of a lease that it holds or of calls that it admitted
// without the leader.
func (l *lessor) recordReport(from string, msg *message) {
	c := l.count(msg.ID, true)
	if c == nil || c.rule.fixed() && c.window != msg.Window {
		return
	}
	if msg.Kind == msgLeaderless {
		c.remaining -= float64(msg.N)
		l.copy(c)
		return
	}
	loan := c.of(from)
	loan.N, loan.Ends = msg.N, (l.m.now + time.Duration(msg.For)*time.Microsecond + leaseDuration/drift).Microseconds()
	loan.Got = max(loan.Got, msg.N)
}

// join marks node as eligible for leases after it has finished reporting its state.
func (l *lessor) join(node string, p *follower) {
	p.joined = true
	if l.ready {
		l.syncVoter(node)
		return
	}
	l.open()
}

// open starts granting leases once a majority of voters has joined, and either all other members
// have joined or joinWait has passed.
func (l *lessor) open() {
	var known []uint64
	all := true
	for _, node := range l.m.members {
		switch p := l.peers[node]; {
		case p == nil || !p.joined:
			all = false
		case slices.Contains(l.m.voters, node):
			known = append(known, 1)
		}
	}
	if majority(len(l.m.voters), known) == 0 || !all && l.m.now-l.startedAt < joinWait {
		return
	}
	l.ready = true
	for _, node := range l.m.members {
		l.syncVoter(node)
	}
	early, from := l.early, l.from
	l.early, l.from = nil, nil
	l.m.thenHandleInbox(func() { // otherwise this node's new messages would overtake its early messages
		for i := range early {
			l.handle(from[i], &early[i])
		}
	})
}

// votersChanged brings promoted voters up to date. They count toward the majority for held messages, and
// the next leader can depend on their copies.
func (l *lessor) votersChanged(previous []string) {
	if !l.ready {
		return
	}
	for _, node := range l.m.voters {
		if !slices.Contains(previous, node) {
			l.syncVoter(node)
		}
	}
	l.release()
}

// syncVoter sends copies of all counts to node if it is a voter.
func (l *lessor) syncVoter(node string) {
	p := l.peers[node]
	if node == l.m.self || p == nil || !p.joined || !slices.Contains(l.m.voters, node) {
		return
	}
	if len(l.m.counts.list) == 0 {
		p.known = l.number
	}
	for i, c := range l.m.counts.list {
		msg := message{Kind: msgCount, Term: l.term, ID: c.id, Count: c.copied(l.m.now)}
		if i == len(l.m.counts.list)-1 {
			msg.Number = l.number // the last copy brings the node up to date
		}
		l.m.sendTo(node, msg)
	}
}

// grant handles a lease request. It grants part of the remaining calls, recalls unused leases from
// other nodes, or rejects the request.
func (l *lessor) grant(c *count, q leaseRequest, inAdvance bool) {
	c.advance(c.rule, l.m.now, l.m.wall)
	if c.remaining >= 1 {
		n := min(q.want, max(1, uint64(c.remaining)/uint64(len(l.m.members)+1)))
		lasts := leaseDuration
		if c.rule.fixed() {
			lasts = min(lasts, c.ends-l.m.now)
		}
		lasts += l.m.now - q.receivedAt - lasts/drift // the node measures from when it sent the request
		loan := c.of(q.node)
		loan.N, loan.Got, loan.Ends = loan.N+n, loan.Got+n, (l.m.now + leaseDuration + leaseDuration/drift).Microseconds()
		loan.Net += n
		c.remaining -= float64(n)
		if o := c.pendingOf(q.node); o != nil {
			o.leased += n
		}
		l.copy(c)
		l.sendWhenReplicated(q.node, message{
			Kind: msgGrant, ID: c.id, N: n, Window: c.window, For: uint64(lasts.Microseconds()), Left: uint64(c.remaining), Reset: uint64(c.reset(l.m.now).Microseconds()),
		})
		return
	}
	switch {
	case inAdvance:
		l.reject(q.node, c.id, c)
	case c.call != nil:
		c.call.line = append(c.call.line, q)
	default:
		l.recall(c, q)
	}
}

func (l *lessor) reject(node, id string, c *count) {
	msg := message{Kind: msgReject, ID: id, Full: true, For: uint64(maxRetryDelay.Microseconds())}
	if c != nil {
		reset := c.reset(l.m.now)
		msg.Full, msg.Reset, msg.For = false, uint64(reset.Microseconds()), uint64(min(max(reset, minRetryDelay), maxRetryDelay).Microseconds())
	}
	l.sendWhenReplicated(node, msg)
}

// recall requests unused calls of c for q from the other nodes that could have any. It
// rejects q if there is no such node.
func (l *lessor) recall(c *count, q leaseRequest) {
	var from []pendingNode
	for _, node := range l.m.members {
		if p := l.peers[node]; node == q.node || p == nil || !p.joined {
			continue
		}
		// A token bucket does not record which nodes have admitted calls.
		if loan := c.of(node); loan.N > 0 || q.confirm && (loan.Got > 0 || !c.rule.fixed()) {
			from = append(from, pendingNode{node: node})
		}
	}
	if from == nil {
		l.reject(q.node, c.id, c)
		return
	}
	// Queue q first: the leader's own node responds synchronously, which can end the recall.
	q.confirm = false
	c.call = &recall{from: from, until: l.m.now + recallTimeout, line: []leaseRequest{q}}
	l.calls = append(l.calls, c)
	for _, o := range slices.Clone(from) {
		l.sendWhenReplicated(o.node, message{Kind: msgRecall, ID: c.id})
	}
}

// handleReturn credits the unused calls that a node returned.
func (l *lessor) handleReturn(from string, msg *message) {
	c := l.count(msg.ID, false)
	if c == nil {
		return
	}
	loan := c.of(from)
	switch {
	case c.rule.fixed() && c.window != msg.Window: // leased in an earlier window
	case c.rule.fixed() && msg.N > loan.Got, !c.rule.fixed() && msg.N > loan.N:
		l.m.log("a node returned more quota than it leased; ignoring the return", "node", from, "limit", nameOf(c.id), "back", msg.N)
	default:
		c.credit(loan, msg.N)
	}
	o := c.pendingOf(from)
	switch {
	case msg.Kind == msgReturn:
		loan.N = 0
	case o == nil: // the recall timed out, and a later lease could be in flight
		loan.N -= min(loan.N, msg.N)
	default:
		loan.N = o.leased // leases that were still in flight
	}
	if msg.N > 0 {
		l.copy(c)
	}
	if msg.Kind == msgRecalled {
		l.recallDone(c, from)
	}
}

// handleRefund credits one call that a node admitted but never made.
func (l *lessor) handleRefund(from string, msg *message) {
	c := l.count(msg.ID, false)
	if c == nil || c.window != msg.Window {
		return
	}
	if !c.rule.fixed() {
		c.refill(1)
	} else if loan := c.of(from); loan.Got > 0 {
		c.credit(loan, 1)
	}
	l.copy(c)
}

// recallDone stops waiting for node's response to a recall. After the last response, it serves the
// queued requests from the remaining calls.
func (l *lessor) recallDone(c *count, node string) {
	if c.pendingOf(node) == nil {
		return
	}
	c.call.from = slices.DeleteFunc(c.call.from, func(o pendingNode) bool { return o.node == node })
	if len(c.call.from) > 0 {
		return
	}
	line := c.call.line
	c.call = nil
	l.calls = slices.DeleteFunc(l.calls, func(other *count) bool { return other == c })
	for _, q := range line {
		if q.round == l.peers[q.node].round { // otherwise the grant could cross the node's msgSettle
			l.grant(c, q, false)
		}
	}
}

// copy replicates the current state of c to the voters.
func (l *lessor) copy(c *count) {
	l.number++
	c.term, c.number = l.term, l.number
	var copied *wireCount
	for _, v := range l.m.voters {
		if p := l.peers[v]; v != l.m.self && p != nil && p.joined {
			if copied == nil {
				copied = c.copied(l.m.now)
			}
			l.m.sendTo(v, message{Kind: msgCount, Term: l.term, ID: c.id, Number: l.number, Count: copied})
		}
	}
}

// sendWhenReplicated sends msg once a majority of voters has stored the current state of all
// counts. Messages to a node stay in order.
func (l *lessor) sendWhenReplicated(to string, msg message) {
	p := l.peers[to]
	msg.Term, msg.Round = l.term, p.round
	l.pending = append(l.pending, pending{l.number, to, p.round, msg})
	l.release()
}

func (l *lessor) release() {
	known := []uint64{l.number}
	for _, v := range l.m.voters {
		if p := l.peers[v]; v != l.m.self && p != nil && p.joined {
			known = append(known, p.known)
		}
	}
	sure := majority(len(l.m.voters), known)
	for len(l.pending) > 0 && l.pending[0].number <= sure {
		w := l.pending[0]
		l.pending = l.pending[1:]
		l.m.sendTo(w.to, w.msg)
	}
}
