package check

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/jepsen/history"
)

// arrivals returns the times at which the upstream received calls of a tool, by key, in order.
func (c *checker) arrivals(tool string) map[string][]int64 {
	times := make(map[string][]int64)
	for i := range c.ops {
		if o := &c.ops[i]; o.Do == history.Arrived && o.Value == tool {
			times[o.Key] = append(times[o.Key], o.Call)
		}
	}
	for _, list := range times {
		slices.Sort(list)
	}
	return times
}

// ran reports whether the history has an operation of the workload.
func (c *checker) ran(workload string) bool {
	return slices.ContainsFunc(c.ops, func(o history.Operation) bool { return o.Workload == workload })
}

// approvals checks that the nth arrival of some arguments follows n distinct approvals of them. An
// approval counts from the start of a decision that may have allowed it.
func (c *checker) approvals() {
	allows := make(map[string][]*history.Operation) // by key
	for i := range c.ops {
		if o := &c.ops[i]; o.Do == history.Allow && o.End != history.Rejected && o.End != history.Refused {
			allows[o.Key] = append(allows[o.Key], o)
		}
	}
	arrivals := c.arrivals(history.Refund)
	for key, times := range arrivals {
		for i, arrived := range times {
			allowed := make(map[string]bool)
			for _, o := range allows[key] {
				if o.Call < arrived {
					allowed[o.Approval] = true
				}
			}
			if len(allowed) <= i {
				c.find("approval", "call %d with the key %s reached the upstream at %v, after at most %d approvals", i+1, key, at(arrived), len(allowed))
				break
			}
		}
	}
	if len(arrivals) == 0 && c.ran(history.Approvals) {
		c.find("approval", "nothing was checked: no approved call reached the upstream")
	}
}

// storedApprovals checks that a read shows every request and decision that was acknowledged before
// the read began.
func (c *checker) storedApprovals() {
	acknowledged := make(map[string][]*history.Operation) // by approval
	for i := range c.ops {
		if o := &c.ops[i]; o.Approval != "" && (o.End == history.OK || o.Do == history.Refund) {
			acknowledged[o.Approval] = append(acknowledged[o.Approval], o)
		}
	}
	for i := range c.ops {
		read := &c.ops[i]
		missing := read.Error == fault.NotFound.String() && !c.clockShifted(read.Ended) // a jump can purge an approval
		if read.Do != history.ShowApproval || read.End != history.OK && !missing {
			continue
		}
		for _, o := range acknowledged[read.Approval] {
			decided := o.Do == history.Allow || o.Do == history.Deny
			if o.Ended < read.Call && (missing || read.Key != o.Key || decided && read.Result != o.Do) {
				c.find("approval", "%s; approval %s has the decision %q, and has lost the %s", brief(read), read.Approval, read.Result, brief(o))
				break
			}
		}
	}
}

// clockShifted reports whether a clock fault began before a time.
func (c *checker) clockShifted(before int64) bool {
	return slices.ContainsFunc(c.faults, func(f history.Fault) bool { return strings.HasPrefix(f.Name, "clock-") && f.Began < before })
}

// taints checks that no forbidden call arrives if it began after its caller had received content.
func (c *checker) taints() {
	tainted := make(map[string]int64) // by round
	for i := range c.ops {
		if o := &c.ops[i]; o.Do == history.Fetch && o.End == history.OK {
			tainted[o.Value] = o.Ended
		}
	}
	arrivals := c.arrivals(history.Send)
	permitted, blocked := 0, 0
	for i := range c.ops {
		o := &c.ops[i]
		since, known := tainted[o.Value]
		switch forbidden, arrived := known && since < o.Call, len(arrivals[o.Key]) > 0; {
		case o.Do != history.Send:
		case forbidden && arrived:
			c.find("taint", "%s; the call reached the upstream, although its caller received untrusted content at %v", brief(o), at(since))
		case arrived:
			permitted++
		case forbidden && o.Error == fault.Precondition.String():
			blocked++
		}
	}
	if min(permitted, blocked) == 0 && c.ran(history.Taints) {
		c.find("taint", "nothing was checked: %d permitted calls reached the upstream, and %d forbidden calls were blocked", permitted, blocked)
	}
}
