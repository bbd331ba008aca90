package usage

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// Limits on one command. They leave room for maxGaps, and keep the time to apply it short.
const (
	maxBatchBytes = 224 << 10
	maxBatchItems = 500
)

// maxClientBytes limits the client ID and the scopes of a row.
const maxClientBytes = 4 << 10

// A batcher distributes counts over commands.
type batcher struct {
	from, applied record.LogTime
	commands      []*fsm.AddUsage
	open          map[record.Day]*fsm.AddUsage
	bytes         map[record.Day]int
}

// withRoom returns a command for day with room for an item of the given size.
func (b *batcher) withRoom(day record.Day, size int) *fsm.AddUsage {
	c := b.open[day]
	if c == nil || b.bytes[day]+size > maxBatchBytes || len(c.Users)+len(c.Tokens) == maxBatchItems {
		c = &fsm.AddUsage{From: b.from, Applied: b.applied, Day: day}
		b.commands, b.open[day], b.bytes[day] = append(b.commands, c), c, 0
	}
	b.bytes[day] += size
	return c
}

// commands returns the commands that add t to the state. For applied, see fsm.AddUsage.
func (t *tally) commands(view *fsm.View, applied record.LogTime) []*fsm.AddUsage {
	t.markVaryingGroups(view)
	for key, c := range t.callers {
		c.shrink(view, key.day)
	}
	for key, counts := range t.counters {
		c := t.callers[key.callerKey]
		c.Rows = append(c.Rows, record.UsageRow{UsageClient: c.client, UsageTarget: key.UsageTarget, Counts: *counts})
	}
	b := batcher{from: record.LogTimeAt(t.from), applied: applied, open: make(map[record.Day]*fsm.AddUsage), bytes: make(map[record.Day]int)}
	for key, c := range t.callers {
		for rest := c.Rows; len(rest) > 0; {
			part := c.UserUsage
			part.Rows = nil
			rest = part.Rows.Merge(rest, record.MaxUsageRows)
			data, _ := record.Encode(&part) // a record always encodes
			command := b.withRoom(key.day, len(data))
			command.Users = append(command.Users, part)
		}
	}
	for name, day := range t.tokens {
		command := b.withRoom(day, len(name)+2)
		command.Tokens = append(command.Tokens, name)
	}
	return b.commands
}

// markVaryingGroups sets GroupsVary for each JWT whose groups differ from those of the user's other JWTs.
func (t *tally) markVaryingGroups(view *fsm.View) {
	known := make(map[record.Principal][]string)
	for key, c := range t.callers {
		if c.client.Token != "" || !c.Attributed() {
			continue
		}
		groups := slices.Compact(slices.Sorted(slices.Values(c.Groups)))
		if _, ok := known[c.User]; !ok {
			stored, _ := view.UsageOfUser(0, key.day.Month(0), c.User) // Impact also compares the latest groups
			if known[c.User] = groups; slices.ContainsFunc(stored.Rows, func(r record.UsageRow) bool { return r.Token == "" }) {
				known[c.User] = stored.Groups
			}
		}
		c.GroupsVary = !slices.Equal(groups, known[c.User])
	}
}

// shrink omits the groups that are already stored. It replaces a caller that cannot be stored with a
// placeholder, so that no token can fail the command of other users.
func (c *caller) shrink(view *fsm.View, day record.Day) {
	fits := len(c.client.Client)+len(c.client.Scopes) <= maxClientBytes && c.AddGroups(nil, nil) // also copies the groups
	if !fits || c.Validate() != nil || !utf8.ValidString(strings.Join(slices.Concat(c.Groups, c.ScopeResources), " ")) {
		*c = *newCaller(record.UsageOther, nil)
	}
	if len(c.Groups) == 0 {
		return
	}
	stored, _ := view.UsageOfUser(0, day.Month(0), c.User) // after an error, all groups are sent
	c.Groups = slices.DeleteFunc(c.Groups, func(group string) bool {
		_, found := slices.BinarySearch(stored.Groups, group)
		return found
	})
}
