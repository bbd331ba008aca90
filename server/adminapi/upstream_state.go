package adminapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

// States of an upstream.
const (
	UpstreamDisabled = "disabled"
	UpstreamStarting = "starting" // its process has not responded yet
	UpstreamFailing  = "failing"
	UpstreamFallback = "on a fallback" // one URL is failing and another is in use
	UpstreamDegraded = "degraded"      // a replica is failing and others are in use
	UpstreamPartly   = "listed in part"
	UpstreamListed   = "listed" // healthy, unless it is idle or has errors
	UpstreamUnknown  = "not listed yet"

	UpstreamNeedsLogin = "needs login"     // an administrator has to connect an account
	UpstreamInClients  = "runs in clients" // each client has its own process, whose health the cluster does not know
)

// StateOf returns a short description of the state of u, and the time when that state began, if
// known.
func (u *Upstream) StateOf() (state string, since Time) {
	part, failing := u.FailingPart()
	c := u.Catalogue
	switch {
	case u.Disabled:
		return UpstreamDisabled, 0
	case u.Transport == record.TransportClient:
		return UpstreamInClients, 0
	case u.NeedsLogin():
		return UpstreamNeedsLogin, 0
	case u.Start() != "":
		return UpstreamStarting, u.starting().Starting
	case failing && (part.InUse || !u.hasAlternatives()):
		return UpstreamFailing, part.Since
	case failing && u.Balance != "":
		return UpstreamDegraded, 0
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

// IsRecent reports whether a response at the given time still shows that u is healthy. It does for a minute,
// or for two intervals of a slower health check.
func (u *Upstream) IsRecent(response Time) bool {
	return time.Since(response.Time()) < max(time.Minute, 2*u.HealthCheck.Interval.Duration())
}

// NeedsLogin reports whether u lacks its shared account, or cannot be listed without an account.
func (u *Upstream) NeedsLogin() bool {
	l, c := u.Login, u.Catalogue
	switch {
	case l == nil || l.Connected:
		return false
	case l.Mode == LoginShared:
		return true
	case c == nil || c.Error == "" || c.Partly():
		return false
	}
	// A process does not report why it exits.
	return u.Transport == record.TransportStdio || callcause.Join(c.Cause, c.Subcause) == callcause.CredentialMissing
}

// Start describes the startup progress of an upstream that is not yet usable because its process is
// starting or restarting. Otherwise it returns "".
func (u *Upstream) Start() string {
	if c := u.Catalogue; c != nil && c.Listed != 0 && c.Error == "" {
		return ""
	}
	if _, failing := u.FailingPart(); failing {
		return "" // the process fails repeatedly
	}
	return u.StartingNow()
}

// StartingNow describes the progress of a starting process of u. It returns "" if no process is
// starting.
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

// StartedFor returns a progress message with the number of seconds since a start began.
func StartedFor(since Time) string {
	return fmt.Sprintf("still starting, %d s", max(0, int(time.Since(since.Time()).Seconds())))
}

// Down reports whether u is unusable for clients, and why. An upstream that is starting or
// needs a login is not down.
func (u *Upstream) Down() (reason string, down bool) {
	if u.Start() != "" || u.NeedsLogin() {
		return "", false
	}
	if part, failing := u.FailingPart(); failing && (part.InUse || !u.hasAlternatives()) {
		return part.Reason, true
	}
	if c := u.Catalogue; c != nil && c.Error != "" && !c.Partly() {
		return c.Error, true
	}
	return "", false
}

// FailingPart returns a failing URL or process of u, if any. It prefers one that is in use.
func (u *Upstream) FailingPart() (part UpstreamHealth, ok bool) {
	for _, h := range u.Health {
		if h.Failing && (!ok || h.InUse) {
			part, ok = h, true
		}
	}
	return part, ok
}

// Partly reports whether only some of the upstream's lists failed, so that the others are usable.
func (c *Catalogue) Partly() bool { return c.Partial }

// AddUpstreams adds upstreams and their problems to s.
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
		s.Notices = append(s.Notices, u.replicaNotices()...)
		if u.OpenAPI != nil && len(u.OpenAPI.Set) > 0 && !u.OpenAPI.FixedFields {
			s.Notices = append(s.Notices, fmt.Sprintf("the constants of upstream %s can miss fields and other spellings; run: mcpraft upstreams set %[1]s --openapi FILE", u.Alias))
		}
		if len(u.UndecidedSlashes) > 0 {
			s.Notices = append(s.Notices, fmt.Sprintf("upstream %s needs a decision: it rejects a slash in the path arguments %s, because the API's other routes are unknown; "+
				"run: mcpraft upstreams set %[1]s --openapi FILE, or --slashes NAME=encoded, literal or none", u.Alias, strings.Join(u.UndecidedSlashes, ", ")))
		}
		if start := u.Start(); start != "" && !u.NeedsLogin() {
			s.Starting = append(s.Starting, fmt.Sprintf("upstream %s is %s", u.Alias, start))
		}
		if u.Idle {
			s.Idle = append(s.Idle, u.Alias)
		}
		down := u.DownText(len(s.Members))
		if down != "" {
			s.Failing = append(s.Failing, u.Alias)
		}
		for _, p := range u.Attention {
			if p.Kind == ProblemUpstreamDown {
				p.Text = down
				p.Detail = u.DownReason(len(s.Members))
			}
			s.Attention = append(s.Attention, p)
		}
	}
	s.Summarize()
}

// DownText describes why u is unusable in a cluster with the given number of members. It returns "" unless
// u is [Upstream.Down].
func (u *Upstream) DownText(members int) string {
	reason := u.DownReason(members)
	if reason == "" {
		return ""
	}
	return UpstreamProblem(u.Alias, "is failing", reason).Text
}

// DownReason returns the part of [Upstream.DownText] that follows the upstream's name and state.
func (u *Upstream) DownReason(members int) string {
	reason, down := u.Down()
	if !down {
		return ""
	}
	if rest, named := strings.CutPrefix(reason, fmt.Sprintf("upstream %q cannot ", u.Alias)); named {
		reason = "it cannot " + rest
	}
	return cmp.Or(reason, "no reason given") + u.seenOn(members)
}

// seenOn names the nodes on which the URL of u is failing, unless all members agree.
func (u *Upstream) seenOn(members int) string {
	var nodes []string
	for _, h := range u.Health {
		if h.Failing && h.InUse && u.URL != "" && !slices.Contains(nodes, h.Node) {
			nodes = append(nodes, h.Node)
		}
	}
	if slices.Sort(nodes); len(nodes) == 0 || len(nodes) >= members {
		return ""
	}
	return " (seen on " + strings.Join(nodes, ", ") + ")"
}
