package check

import (
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/jepsen/history"
)

const (
	// clockTolerance covers two clocks that are each 10 s from the majority's, and the error of measuring that.
	clockTolerance = int64(22 * time.Second)

	// clocksSettle is the time that nodes take to learn that a majority's clocks are right again.
	clocksSettle = int64(3 * time.Second)
)

// expiry checks that one node's clock neither extends nor shortens the life of a token.
func (c *checker) expiry() {
	issues := make(map[string]*history.Operation)
	for i := range c.ops {
		if o := &c.ops[i]; o.Do == history.IssueExpiring && o.End == history.OK {
			issues[o.Key] = o
		}
	}
	for i := range c.ops {
		o := &c.ops[i]
		issue := issues[o.Key]
		if o.Do != history.PresentExpiring || issue == nil || c.majorityShifted(issue) || c.majorityShifted(o) {
			continue
		}
		life := issue.Limit * int64(time.Millisecond)
		switch {
		case o.End == history.OK && o.Call > issue.Return+life+clockTolerance:
			c.find("expiry", "%s; it had expired by %v", brief(o), at(issue.Return+life))
		case o.Error == fault.NotFound.String() && o.Return < issue.Call+life-clockTolerance:
			c.find("expiry", "%s; it was valid until %v", brief(o), at(issue.Call+life))
		}
	}
}

// expiredBeforeCommit reports whether o was rejected for a token whose life can have ended before its creation
// committed. The node's clock sets the end, and the log time at the commit checks it.
func (c *checker) expiredBeforeCommit(o *history.Operation) bool {
	return o.Do == history.IssueExpiring && o.Error == fault.Invalid.String() &&
		(o.Ended >= o.Call+o.Limit*int64(time.Millisecond)-clockTolerance || c.majorityShifted(o))
}

// majorityShifted reports whether most clocks were wrong during o. Their time is then the cluster's time.
func (c *checker) majorityShifted(o *history.Operation) bool {
	shifted := make(map[string]bool)
	for _, f := range c.faults {
		if f.Began < o.Ended && o.Call < max(f.Ended, f.Whole)+clocksSettle {
			for _, node := range f.Shifted {
				shifted[node] = true
			}
		}
	}
	return len(shifted) > len(c.run.Nodes)/2
}
