package check

import (
	"slices"

	"github.com/mcpraft/mcpraft/jepsen/history"
)

// bystanders checks that a process that uses up a resource fails no call of another user. The
// history does not contain the calls of that process's user.
func (c *checker) bystanders() {
	for i := range c.faults {
		if history.IsTenantFault(c.faults[i].Name) {
			c.bystandersOf(&c.faults[i])
		}
	}
}

func (c *checker) bystandersOf(f *history.Fault) {
	called := make(map[string]bool) // by workload
	for i := range c.ops {
		o := &c.ops[i]
		isToolCall := o.Do == history.Call || o.Do == history.Stream || o.Do == history.Append
		if !isToolCall || !overlaps(f, o) {
			continue
		}
		called[o.Workload] = true
		if o.End != history.OK && !c.hasOtherCause(o) {
			c.find("bystander", "%s; the only fault was %s (%s)", brief(o), f.Name, f.Detail)
		}
	}
	for _, workload := range []string{history.HTTPBystander, history.StdioBystander, history.NewBystander} {
		if !called[workload] {
			c.find("bystander", "no %s called during %s at %v, so nothing was checked", workload, f.Name, at(f.Began))
		}
	}
}

// hasOtherCause reports whether the client or a fault of another kind can explain the failure of o.
func (c *checker) hasOtherCause(o *history.Operation) bool {
	if o.GaveUp || c.usedMisdatedToken(o) {
		return true
	}
	return slices.ContainsFunc(c.faults, func(f history.Fault) bool {
		return !history.IsTenantFault(f.Name) && overlaps(&f, o)
	})
}

// overlaps reports whether o ran between the start of f and the cluster's recovery.
func overlaps(f *history.Fault, o *history.Operation) bool {
	recovered := f.Whole != 0 && f.Whole <= o.Call
	return f.Began < o.Ended && !recovered
}
