package policy

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A kind identifies an observation.
type kind string

const (
	called         kind = "client calls"
	clientSent     kind = "client sends"
	clientReceived kind = "client receives"
	gaveUp         kind = "client gives up"
	returned       kind = "call returns"
	hung           kind = "call hangs"

	typed     kind = "user types"
	loggedIn  kind = "user logs in"
	confirmed kind = "user confirms"
	requested kind = "approval pending"
	approved  kind = "approver allows"
	denied    kind = "approval denied"

	started      kind = "TOOL STARTS"
	continued    kind = "tool continues"
	toolReceived kind = "tool receives"
	toolSent     kind = "tool sends"
	toolCanceled kind = "tool is canceled"
	rejected     kind = "upstream rejects"

	eventHappened kind = "EVENT"
	hasTaint      kind = "user has taint"
	taskActive    kind = "task is active"
	probed        kind = "extra call returns"
	audited       kind = "audit log has"
	explained     kind = "call has cause"
	counted       kind = "usage history has"
)

// An entry is one observation.
type entry struct {
	at   time.Duration
	call int // number of the latest call, from 1
	kind kind
	text string
}

// entries is a list in order of time.
type entries []entry

func (l entries) where(keep func(entry) bool) entries {
	return slices.DeleteFunc(slices.Clone(l), func(e entry) bool { return !keep(e) })
}

func (l entries) of(kinds ...kind) entries {
	return l.where(func(e entry) bool { return slices.Contains(kinds, e.kind) })
}

func (l entries) with(text string) entries {
	return l.where(func(e entry) bool { return strings.Contains(e.text, text) })
}

func (l entries) inCall(n int) entries { return l.where(func(e entry) bool { return e.call == n }) }

func (l entries) latestCall() entries { return l.inCall(len(l.of(called))) }

func (l entries) until(t time.Duration) entries {
	return l.where(func(e entry) bool { return e.at <= t })
}

func (l entries) exist() bool { return len(l) > 0 }

// A history is a plan and everything that was observed while it ran.
type history struct {
	*plan
	entries
}

// String omits default choices and repeated polls.
func (h history) String() string {
	var choices []string
	for _, c := range h.choices {
		if c.name != "no" && c.name != "none" {
			choices = append(choices, c.dimension+": "+c.name)
		}
	}
	lines := []string{fmt.Sprintf("seed %d: %s", h.seed, strings.Join(choices, "; "))}
	for i, e := range h.entries {
		repeated := h.entries[max(0, i-2):i].of(e.kind).with(e.text).exist()
		if !repeated || e.kind != clientSent && e.kind != clientReceived {
			lines = append(lines, fmt.Sprintf("%7.2fs  %-18s %.260s", e.at.Seconds(), e.kind, strings.ReplaceAll(e.text, filler, "")))
		}
	}
	return strings.Join(lines, "\n")
}
