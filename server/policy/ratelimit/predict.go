package ratelimit

// Forbids returns the name of a limit of 0 calls that applies to c, or "". It counts nothing.
func (l *Limits) Forbids(c *Call) string {
	for _, n := range l.plans.Load().of(c, l.listed) {
		if n.rule.Limit.Limit == 0 {
			return n.rule.Name
		}
	}
	return ""
}
