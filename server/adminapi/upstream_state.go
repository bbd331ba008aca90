package adminapi

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// States of an upstream.
const (
	UpstreamDisabled = "disabled"
	UpstreamStarting = "starting" // its process has not answered yet
	UpstreamFailing  = "failing"
	UpstreamFallback = "on a fallback" // one of its URLs is failing, another one is in use
	UpstreamPartly   = "listed in part"
	UpstreamListed   = "listed" // all is well
	UpstreamUnknown  = "not listed yet"
)

// StateOf is how u stands, in one word or two, and since when where that is known.
func (u *Upstream) StateOf() (state string, since Time) {
	part, failing := u.FailingPart()
	c := u.Catalogue
	switch {
	case u.Disabled:
		return UpstreamDisabled, 0
	case u.Start() != "":
		return UpstreamStarting, u.starting().Starting
	case failing && (part.InUse || len(u.FallbackURLs) == 0):
		return UpstreamFailing, part.Since
	case failing:
		return UpstreamFallback, 0
	case c == nil:
		return UpstreamUnknown, 0
	case c.Error != "" && c.Partly():
		return UpstreamPartly, 0
	case c.Error != "":
		return UpstreamFailing, 0
	case c.Truncated:
		return "truncated", 0
	case c.Hidden > 0:
		return fmt.Sprintf("%d quarantined", c.Hidden), 0
	}
	return UpstreamListed, 0
}

// Start is how far an upstream is that cannot be used yet because its process is being started for
// the first time, or again; "" otherwise.
func (u *Upstream) Start() string {
	if c := u.Catalogue; c != nil && c.Listed != 0 && c.Error == "" {
		return ""
	}
	if _, failing := u.FailingPart(); failing {
		return "" // again and again
	}
	return u.StartingNow()
}

// StartingNow is how far the process of an upstream is that is being started; "": none is.
func (u *Upstream) StartingNow() string {
	h := u.starting()
	if h.Starting == 0 {
		return ""
	}
	if h.Said == "" {
		return StartedFor(h.Starting)
	}
	return StartedFor(h.Starting) + ": " + h.Said
}

func (u *Upstream) starting() UpstreamHealth {
	for _, h := range u.Health {
		if h.Starting != 0 {
			return h
		}
	}
	return UpstreamHealth{}
}

// StartedFor says since when something is being started.
func StartedFor(since Time) string {
	return fmt.Sprintf("still starting, %d s", max(0, int(time.Since(since.Time()).Seconds())))
}

// Down reports whether clients cannot use an upstream, and why. One that is being started is not down.
func (u *Upstream) Down() (reason string, down bool) {
	if u.Start() != "" {
		return "", false
	}
	if part, failing := u.FailingPart(); failing && (part.InUse || len(u.FallbackURLs) == 0) {
		return part.Reason, true
	}
	if c := u.Catalogue; c != nil && c.Error != "" && !c.Partly() {
		return c.Error, true
	}
	return "", false
}

// FailingPart is the part of an upstream that is failing, if there is one: that which is in use
// before others.
func (u *Upstream) FailingPart() (part UpstreamHealth, ok bool) {
	for _, h := range u.Health {
		if h.Failing && (!ok || h.InUse) {
			part, ok = h, true
		}
	}
	return part, ok
}

// Partly reports whether what failed is one list of several: the rest can be used.
func (c *Catalogue) Partly() bool { return strings.Contains(c.Error, "its other lists work") }

// AddUpstreams puts upstreams into the picture, and what is wrong with them.
func (s *ClusterStatus) AddUpstreams(list []Upstream) {
	if s.Upstreams == nil {
		s.Upstreams = []string{}
	}
	for i := range list {
		u := &list[i]
		if u.Disabled {
			s.Disabled = append(s.Disabled, u.Alias)
			continue
		}
		s.Upstreams = append(s.Upstreams, u.Alias)
		if start := u.Start(); start != "" {
			s.Starting = append(s.Starting, fmt.Sprintf("upstream %s is %s", u.Alias, start))
		}
		if reason, down := u.Down(); down {
			s.Failing = append(s.Failing, u.Alias)
			if rest, named := strings.CutPrefix(reason, fmt.Sprintf("upstream %q cannot ", u.Alias)); named {
				reason = "it cannot " + rest
			}
			s.Problems = append(s.Problems, fmt.Sprintf("upstream %s is failing: %s", u.Alias, cmp.Or(reason, "no reason is given")))
		}
	}
	s.Degraded = len(s.Problems) > 0
}
