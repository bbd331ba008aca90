package capacity

import "slices"

// A share is the part of the node's memory budget that one kind of message uses. Streams and messages divide that
// budget: messages never lower the limit on streams, and get the memory that the open streams leave.
type share struct {
	*Limiter
	most   int64 // Bounds.Common while memory is plentiful
	copies int64 // bytes of memory for each byte of a message
}

// minShare is the fraction of its common part that a kind of message always has. It fits in the memory that the
// limit on streams leaves to the collector.
const minShare = 4

// Budget makes l, which counts the bytes of messages, a part of the memory budget, and returns l. The node holds the
// given number of copies of each message. n can be nil.
func (n *Node) Budget(l *Limiter, copies int64) *Limiter {
	if n != nil {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.shares = append(n.shares, share{l, l.c.Common, copies})
	}
	return l
}

// Separate returns limits for results that never wait for those of n, within the budget of n.
func (n *Node) Separate() *Node {
	other := NewNode(Resources{Memory: n.memory})
	n.Budget(other.MediumResults, 1)
	n.Budget(other.LargeResults, 1)
	return other
}

func (n *Node) listShares() []share {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.shares)
}

// divide gives each kind of message the part of spare bytes that the other kinds do not use.
func (n *Node) divide(spare int64) {
	shares := n.listShares()
	used := make([]int64, len(shares))
	for i, s := range shares {
		used[i], _ = s.Counts()
		spare -= used[i] * s.copies
	}
	for i, s := range shares {
		s.mu.Lock()
		s.c.Common = min(max(used[i]+spare/s.copies, s.most/minShare), s.most)
		s.unlock()
	}
}

// peakMessageMemory returns the most memory that messages have used since the previous call.
func (n *Node) peakMessageMemory() (bytes int64) {
	for _, s := range n.listShares() {
		s.mu.Lock()
		bytes, s.peak = bytes+s.peak*s.copies, s.used[common]+s.used[reserve]+s.used[reclaimed]
		s.mu.Unlock()
	}
	return bytes
}
