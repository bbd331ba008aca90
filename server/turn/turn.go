package turn

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Where the entries lie in the registry; docs/format/turn.md describes them.
const (
	entryType = record.TypeResource
	key       = "mcpraft://turn"
	missed    = key + "/missed/" // and a node that gave up waiting
)

const (
	// renewal is how often the entry is written again while the command runs, and abandoned is
	// for how long it must have stayed the same before nobody is taken to be behind it.
	renewal   = 3 * time.Second
	abandoned = 10 * time.Second

	// overdue is when a turn that tells of no problem is one: most machines reboot in less.
	overdue = 5 * time.Minute

	// maxEntries bounds how many are looked at: there is one turn, and at most one missed for each member.
	maxEntries = 64
)

// A turn is the entry of the node that has it, or of one that missed it.
type turn struct {
	key      string
	node     string
	process  string // that the node was when it took the turn
	taker    string // random: one run of Take
	problem  string
	updated  time.Time // by the leader's clock
	revision uint64
}

func turnOf(e adminapi.Entry) turn {
	return turn{
		key: e.Key, node: e.OwnerNode, process: e.Metadata["process"], taker: e.Metadata["taker"], problem: e.Metadata["problem"],
		updated: e.Updated.Time(), revision: e.Revision,
	}
}

func (t turn) spec() adminapi.EntrySpec {
	metadata := map[string]string{"format": "1", "process": t.process, "taker": t.taker}
	if t.problem != "" {
		metadata["problem"] = t.problem
	}
	return adminapi.EntrySpec{OwnerNode: t.node, Metadata: metadata}
}

// settled reports whether nothing is left to wait for: the node of t is back as another process, or
// is no member any more.
func (t turn) settled(members []adminapi.Member) bool {
	m, ok := member(members, t.node)
	return !ok || m.Process != t.process && away(m) == ""
}

// trouble is what an operator must know of t, or "".
func (t turn) trouble(members []adminapi.Member, now time.Time) string {
	m, _ := member(members, t.node)
	age := max(now.Sub(t.updated), 0).Round(time.Second)
	switch {
	case t.settled(members), t.key != key && m.Process != t.process:
		return ""
	case t.key != key:
		return fmt.Sprintf("%s gave up waiting for its turn %v ago, and runs what it ran before: %s. Run mcpraft cluster in-turn there again (packages: systemctl start mcpraft-restart)", t.node, age, t.problem)
	case t.problem == "" && age < overdue:
		return ""
	case away(m) == "":
		return fmt.Sprintf("%s has the turn and has not restarted for %v, so the others wait. If nothing is about to restart it: %s", t.node, age, giveBackCommand)
	}
	return fmt.Sprintf("%s took its turn and is not back, so the others stay as they are: %s. Its log says more (journalctl -u mcpraft); they go on when it is ready",
		t.node, cmp.Or(t.problem, away(m)))
}

// giveBackCommand ends a turn by hand.
const giveBackCommand = "mcpraft registry unregister resource " + key

// member is the present self of a node.
func member(members []adminapi.Member, node string) (adminapi.Member, bool) {
	i := slices.IndexFunc(members, func(m adminapi.Member) bool { return m.Node == node && !m.Former })
	if i < 0 {
		return adminapi.Member{}, false
	}
	return members[i], true
}

// away says why the cluster cannot count on m, or is "".
func away(m adminapi.Member) string {
	switch {
	case m.Former:
		return m.Node + " has a new disk, which has not taken over yet"
	case !m.Reachable:
		return m.Node + " is unreachable: " + cmp.Or(m.Problem, "it does not answer")
	case !m.Serving:
		return m.Node + " is not ready: " + cmp.Or(m.Problem, "it accepts neither reads nor writes")
	}
	return ""
}

// stillness measures, by the clock of whoever looks, for how long an entry has stayed the same.
type stillness struct {
	revision uint64
	since    time.Time
}

// abandoned notes a look at t. Only an unbroken row of looks at which it could be taken over counts.
func (s *stillness) abandoned(t turn, counts bool) bool {
	if !counts || s.since.IsZero() || s.revision != t.revision {
		*s = stillness{}
		if counts {
			*s = stillness{t.revision, time.Now()}
		}
		return false
	}
	return time.Since(s.since) >= abandoned
}
