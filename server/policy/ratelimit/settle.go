package ratelimit

import "time"

// This file ensures that a planned change loses no leased quota:
//
//   - A change of leader, or a broken stream, loses the grants and returns in flight. The node and the
//     leader therefore both track the net number of calls that each lease has received. The node reports its
//     number in each new round, and the leader credits the difference. A repeated report credits nothing.
//   - A node that stops returns its leases, and waits until a majority of voters has stored the returns.

// report sends msg to the leader in the current round, and counts it for release.
func (m *machine) report(msg message) {
	m.reports++
	msg.Term, msg.Round = m.term, m.round
	m.sendTo(m.leader, msg)
}

// balance returns a message that describes a to the leader. No grant for a can be in flight, unless it
// belongs to an earlier round, which this node ignores.
func (a *lease) balance(k kind) message {
	return message{Kind: k, ID: a.id, Has: a.n, Window: a.window, Serial: a.serial, Net: a.net}
}

// giveUp records that a no longer has n of the calls that it has received.
func (a *lease) giveUp(n uint64) { a.net -= min(a.net, n) }

// netIn returns the Net of a message from lease.balance, for the current window of c.
func (c *count) netIn(msg *message) uint64 {
	if msg.Window != c.window {
		return 0
	}
	return msg.Net
}

// track updates a node's loan from a message from lease.balance. It starts to track a new lease.
func (c *count) track(node string, msg *message, now time.Duration) {
	loan := c.of(node)
	if loan.Serial != msg.Serial {
		loan.Serial, loan.Net = msg.Serial, c.netIn(msg)
	}
	loan.N, loan.Ends = msg.Has, max(loan.Ends, now.Microseconds()) // otherwise advance removes a new loan
}

// settle handles a msgSettle. It credits the calls that c counts as leased to the node, but that the node has
// not received or has given up. It reports whether there were any.
func (c *count) settle(node string, msg *message, now time.Duration) (credited bool) {
	loan, net := c.of(node), c.netIn(msg)
	var lost uint64
	if msg.Serial == loan.Serial && loan.Net > net {
		if lost = loan.Net - net; c.rule.fixed() {
			lost = min(lost, loan.Got)
		} else { // the bucket can have refilled the calls that no longer occupy it
			lost = min(lost, loan.N-min(loan.N, msg.Has))
		}
		c.credit(loan, lost)
		loan.Net = net
	}
	c.track(node, msg, now)
	return lost > 0
}

// credit makes n leased calls available again.
func (c *count) credit(loan *grantedLease, n uint64) {
	c.remaining = min(c.remaining+float64(n), c.capacity)
	loan.Got -= min(loan.Got, n)
	loan.Net -= min(loan.Net, n)
}

// release returns this node's unused calls, and reports whether a majority of voters has stored all
// returns. Call it repeatedly until then.
func (m *machine) release() (done bool) {
	requesting := false
	for _, a := range m.leases.list {
		if a.requesting {
			requesting = true
		} else {
			m.returnUnused(a)
		}
	}
	if len(m.leases.list) == 0 || m.leader == "" {
		return true
	}
	if !requesting && m.synced != m.reports {
		m.sendTo(m.leader, message{Kind: msgSync, Term: m.term, Round: m.round, Number: m.reports})
	}
	return !requesting && m.synced == m.reports
}
