package access

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// Changes records whose permissions a series of Policies can have changed. The zero value has no
// changes. Its size is limited by the number of subjects and roles in those Policies.
type Changes struct {
	steps    int
	ends     [2]*Policy // the first and the last
	everyone stepRange
	subjects map[string]stepRange
	roles    map[string]stepRange
}

// A stepRange holds the numbers of the first and the last step that changed a rule. Steps start at 1.
type stepRange struct{ first, last int }

func (r stepRange) union(other stepRange) stepRange {
	if r.first == 0 || other.first == 0 {
		return stepRange{r.first + other.first, r.last + other.last}
	}
	return stepRange{min(r.first, other.first), max(r.last, other.last)}
}

// Add records the step from old to now.
func (c *Changes) Add(old, now *Policy) {
	if c.steps == 0 {
		c.ends[0], c.subjects, c.roles = old, make(map[string]stepRange), make(map[string]stepRange)
	}
	c.steps, c.ends[1] = c.steps+1, now
	step := stepRange{c.steps, c.steps}
	if old.Settings.Mode != now.Settings.Mode {
		c.everyone = c.everyone.union(step)
	}
	addChanged(c.roles, step, old.roles, now.roles, func(was, is *role) bool { return was.Revision == is.Revision })
	addChanged(c.subjects, step, old.grants, now.grants, func(was, is []*record.Grant) bool {
		return slices.EqualFunc(was, is, func(was, is *record.Grant) bool {
			return was.Role == is.Role && was.Revision == is.Revision && old.expired(was.Expires) == now.expired(is.Expires)
		})
	})
}

// addChanged adds step to the entries of changed whose keys have different values in old and now.
func addChanged[V any](changed map[string]stepRange, step stepRange, old, now map[string]V, same func(was, is V) bool) {
	common := 0
	for key, is := range now {
		was, ok := old[key]
		if ok {
			common++
		}
		if !ok || !same(was, is) {
			changed[key] = changed[key].union(step)
		}
	}
	if common == len(old) {
		return
	}
	for key := range old {
		if _, ok := now[key]; !ok {
			changed[key] = changed[key].union(step)
		}
	}
}

// Empty reports whether all callers have the same permissions in all Policies.
func (c *Changes) Empty() bool { return c.everyone.first == 0 && len(c.subjects)+len(c.roles) == 0 }

// Count returns the number of steps that can have changed the permissions of a caller. It returns 2 for
// more than one. It is much cheaper than Policy.Of.
func (c *Changes) Count(caller *exchange.Caller) int {
	if c.Empty() {
		return 0
	}
	steps := c.everyone
	if caller.Method != methodJWT {
		for _, h := range record.TokenRoles(caller.Roles, caller.Admin) {
			steps = steps.union(c.roles[h.Role])
		}
	}
	if caller.Limited {
		caller = caller.TokenUser()
	}
	if caller.Method == methodJWT {
		for s := range caller.Subjects() {
			steps = steps.union(c.ofSubject(s.String()))
		}
	}
	for subject := range subjectsOfToken(caller) {
		steps = steps.union(c.ofSubject(subject))
	}
	switch steps.first {
	case 0:
		return 0
	case steps.last:
		return 1
	}
	return 2
}

// ofSubject returns the steps that changed the grants of a subject, or their roles.
func (c *Changes) ofSubject(subject string) stepRange {
	steps := c.subjects[subject]
	for _, p := range c.ends { // a grant that is in neither has changed twice
		for _, g := range p.grants[subject] {
			steps = steps.union(c.roles[g.Role])
		}
	}
	return steps
}
