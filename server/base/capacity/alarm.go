package capacity

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
)

// Alarm is raised while a node has been at a limit for alarmAfter.
const Alarm = "overload"

const (
	alarmAfter = 10 * time.Second
	clearAfter = 3 * time.Second // with room, which a limit under load also has for moments
	maxNamed   = 4               // limits in the alarm's message
)

// Alarms raises and clears the alarms of a node.
type Alarms interface {
	Raise(name, message string)
	Clear(name string)
}

type episodeKey struct {
	limit Limit
	of    string
}

// An episode is a period at a limit. It starts when a demand does not fit in the common part, so a small pool
// that is merely in use has none.
type episode struct {
	since, last time.Time
	limiter     *Limiter // nil for Processes
	who         Holder   // who and n are the latest such demand
	n           int64
}

func (l *Limiter) reportFull(a *account, n int64) {
	l.node.extend(episodeKey{l.c.Limit, l.c.Of}, episode{limiter: l, who: a.Holder, n: n})
}

// ReportFull records a rejection at a limit that has no Limiter. largest is zero if it is unknown.
func (n *Node) ReportFull(limit Limit, of string, largest User) {
	n.extend(episodeKey{limit, of}, episode{who: Holder{User: largest}})
}

func (n *Node) extend(key episodeKey, e episode) {
	if n == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if e.since, e.last = n.episodes[key].since, time.Now(); e.since.IsZero() {
		e.since = e.last
		wait.Wake(n.began)
	}
	n.episodes[key] = e
}

// Run maintains the alarm and the memory budget until ctx is done.
func (n *Node) Run(ctx context.Context, alarms Alarms) error {
	for {
		if s := n.streams.Load(); s != nil {
			s.divide()
		}
		problems, active := n.check()
		if len(problems) > maxNamed {
			problems = append(problems[:maxNamed], fmt.Sprintf("%d more limits are reached", len(problems)-maxNamed))
		}
		if len(problems) == 0 {
			alarms.Clear(Alarm)
		} else {
			alarms.Raise(Alarm, strings.Join(problems, "; ")+"; to see the rejected calls, run: mcpraft calls ls --cause overloaded")
		}
		pause := time.Second
		if !active {
			pause = aligned.Next(pause)
		}
		select {
		case <-time.After(pause):
		case <-n.began:
		case <-ctx.Done():
			return nil
		}
	}
}

// check ends the episodes that are over, and describes those that have lasted for alarmAfter.
func (n *Node) check() (problems []string, active bool) {
	n.mu.Lock()
	maps.DeleteFunc(n.episodes, func(_ episodeKey, e episode) bool { return time.Since(e.last) >= clearAfter })
	episodes := maps.Clone(n.episodes)
	n.mu.Unlock()
	for key, e := range episodes {
		largest, advice := []string(nil), ""
		if e.limiter != nil {
			advice, largest = e.limiter.advise(), e.limiter.inspect(e.who, e.n)
		} else if e.who != (Holder{}) {
			largest = []string{n.name(e.who) + " holds half"}
		}
		if e.last.Sub(e.since) < alarmAfter-time.Second || time.Since(e.since) < alarmAfter {
			continue
		}
		problem := "the limit on " + string(key.limit)
		if key.of != "" {
			problem += " of " + key.of
		}
		if problem += " is reached"; largest != nil {
			problem += " (" + strings.Join(largest, ", ") + ")"
		}
		problems = append(problems, problem+advice)
	}
	slices.Sort(problems)
	return problems, len(episodes) > 0
}

// inspect extends the episode if its demand still does not fit. It describes the user and the upstream that
// hold most.
func (l *Limiter) inspect(who Holder, n int64) (largest []string) {
	l.mu.Lock()
	defer l.unlock()
	if a := l.accounts.of(who); !l.commonHasRoom(n) || l.exceedsUserMaximum(new(Hold), a, n) {
		l.reportFull(a, n)
	}
	for _, isUser := range []bool{true, false} {
		name, most := "", int64(0)
		for of, t := range l.accounts.totals {
			if isUser == (of.Upstream == "") && (t.held > most || t.held == most && l.node.name(of) < name) {
				name, most = l.node.name(of), t.held
			}
		}
		if most > 0 {
			largest = append(largest, name+" holds "+l.c.Limit.amount(most))
		}
	}
	return largest
}

// name identifies a user only by ID, because names require the permission users.read and alarms do not.
func (n *Node) name(h Holder) string {
	if h.Upstream == listUpstream {
		return "the catalog"
	}
	if h.Upstream != "" {
		return fmt.Sprintf("upstream %.64q", h.Upstream)
	}
	if n.UserID != nil {
		return safetext.Escape(n.UserID(h.User))
	}
	return "user " + safetext.Escape(h.User.Issuer+"#"+h.User.Subject)
}
