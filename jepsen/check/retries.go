package check

import (
	"slices"

	"github.com/mcpraft/mcpraft/jepsen/history"
)

// retries checks that identical calls reach the upstream at most once, and all receive its result.
func (c *checker) retries() {
	arrivals := c.arrivals(history.Pay)
	for key, times := range arrivals {
		if len(times) > 1 && !c.clockJumped(times[0], times[len(times)-1]) {
			c.find("repeat", "the call with the key %s reached the upstream %d times, first at %v and %v", key, len(times), at(times[0]), at(times[1]))
		}
	}
	answered, repeats := make(map[string]bool), 0
	for i := range c.ops {
		switch o := &c.ops[i]; {
		case o.Do != history.Pay || o.End != history.OK:
		case o.Result != o.Key || len(arrivals[o.Key]) == 0:
			c.find("repeat", "%s; the upstream did not return the result %q for this call", brief(o), o.Result)
		case answered[o.Key]:
			repeats++
		default:
			answered[o.Key] = true
		}
	}
	if repeats == 0 && c.ran(history.Retries) {
		c.find("repeat", "nothing was checked: no repeat received a result")
	}
}

// clockJumped reports whether a clock jump, which can skip the whole window, overlaps a period.
func (c *checker) clockJumped(from, to int64) bool {
	return slices.ContainsFunc(c.faults, func(f history.Fault) bool { return f.Name == "clock-jump" && f.Began < to && from < f.Ended })
}
