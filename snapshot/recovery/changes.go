package recovery

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/wal"
)

// A Change is an archived change that a caller made to the cluster. To undo it, restore to the
// index before it.
type Change struct {
	Timeline record.Timeline
	Index    uint64
	LogTime  record.LogTime   // converted to a date
	Command  string           // command name
	Removed  []string         // names of the removed records; nil if none
	Records  []string         // kinds and names of the written or removed records; see fsm.RecordsOf
	Count    int              // number of similar commands, starting with this one
	By       record.Principal // caller
}

// maxChanges is the maximum number of results from Changes.
const maxChanges = 2000

// Changes lists the archived changes between from and to, ordered by timeline and index, excluding
// housekeeping. Consecutive commands of one type from the same caller within a second are merged
// into one Change, but removals and changes to the configuration are always listed individually. A
// corrupt segment is an error, because the changes after the corruption are unknown.
func (h *History) Changes(ctx context.Context, from, to time.Time) ([]Change, error) {
	var list []Change
	staged := make(map[record.ID][]byte) // pages of plans
	for _, c := range h.Chains {
		start := h.Offsets[c.Timeline].LogTimeAt(from)
		end := h.logTimeAfter(c.Timeline, to)
		for _, run := range c.Runs {
			for i, ref := range run {
				over := i+1 < len(run) && run[i+1].FirstTime < start
				if over || ref.FirstTime >= end {
					continue
				}
				found, err := h.changesIn(ctx, ref, start, end, staged)
				if err != nil {
					return nil, err
				}
				if list = append(list, found...); len(list) > maxChanges {
					return nil, fault.New(fault.TooLarge, "there are more than %d changes between %s and %s", maxChanges, from.UTC().Format(time.RFC3339), to.UTC().Format(time.RFC3339)).
						WithHint("choose a shorter time range")
				}
			}
		}
	}
	return list, nil
}

func (h *History) changesIn(ctx context.Context, ref wal.Ref, start, end record.LogTime, staged map[record.ID][]byte) (list []Change, err error) {
	segment, err := wal.Open(ctx, h.Store, h.Policy.Ring, ref)
	if err != nil {
		return nil, err
	}
	defer segment.Close()
	for e, err := range segment.Entries() {
		if err != nil {
			return nil, err
		}
		if e.Kind != wal.Commands || e.LogTime >= end {
			continue
		}
		envelope, err := fsm.DecodeEnvelope(e.Data)
		if err != nil {
			return nil, err
		}
		for _, p := range envelope.Proposals {
			records := recordsOf(p.Command, staged)
			if e.LogTime < start || len(records) == 0 && !isCallerRequest(p) {
				continue
			}
			c := Change{Timeline: ref.Timeline, Index: e.Index, LogTime: h.Date(ref.Timeline, e.LogTime), Command: fsm.CommandName(p.Command), Removed: removedBy(p.Command), Count: 1, By: p.Actor}
			for _, id := range records {
				c.Records = append(c.Records, id.String())
			}
			if len(records) > 0 && fsm.TraitsOf(records[0].Kind).Restore == record.RestoreReport {
				list = append(list, c)
			} else {
				list = appendChange(list, c)
			}
		}
	}
	return list, nil
}

// recordsOf returns the records that c changes. It collects the pages of large plans in staged.
func recordsOf(c fsm.Command, staged map[record.ID][]byte) []record.ObjectID {
	var pages []byte
	switch c := c.(type) {
	case *fsm.StageChanges:
		staged[c.ID] = append(staged[c.ID], c.Data...)
	case *fsm.ApplyChanges:
		pages = staged[c.Staged]
		delete(staged, c.Staged)
	}
	return fsm.RecordsOf(c, pages)
}

// LabelledBy returns the principal that created a label, according to the entry at the label's
// index.
func (h *History) LabelledBy(ctx context.Context, l wal.Label) (by record.Principal, err error) {
	for _, run := range h.chain(l.Timeline).Runs {
		for _, ref := range run {
			if !ref.Covers(l.Index) {
				continue
			}
			segment, err := wal.Open(ctx, h.Store, h.Policy.Ring, ref)
			if err != nil {
				return by, err
			}
			defer segment.Close()
			for e, err := range segment.Entries() {
				if err != nil {
					return by, err
				}
				if e.Index == l.Index {
					return labeller(e, l.Name)
				}
			}
		}
	}
	return by, fault.New(fault.NotFound, "the change that created label %s is not archived", l.Name)
}

func labeller(e wal.Entry, name string) (by record.Principal, err error) {
	envelope, err := fsm.DecodeEnvelope(e.Data)
	if err != nil {
		return by, err
	}
	for _, p := range envelope.Proposals {
		if c, ok := p.Command.(*fsm.PutLabel); ok && c.Name == name {
			return p.Actor, nil
		}
	}
	return by, fault.New(fault.NotFound, "label %s was not created at index %d", name, e.Index)
}

// isCallerRequest reports whether a caller requested p, as opposed to housekeeping or a node
// updating its own records.
func isCallerRequest(p fsm.Proposal) bool {
	return (p.Actor.Issuer != record.NodeIssuer || p.Actor == record.DirectoryActor) && !fsm.Upkeep(p.Command)
}

// appendChange appends c to list, or merges it into the last element.
func appendChange(list []Change, c Change) []Change {
	if n := len(list); n > 0 && c.Removed == nil {
		last := &list[n-1]
		if last.Removed == nil && last.Command == c.Command && last.By == c.By && c.LogTime < last.LogTime.Add(time.Second) {
			last.Count, last.Records = last.Count+1, append(last.Records, c.Records...)
			return list
		}
	}
	return append(list, c)
}

// removedBy returns the names of the records that c removes, or nil if c is not a removal.
func removedBy(c fsm.Command) []string {
	switch c := c.(type) {
	case *fsm.UnregisterEntry:
		return []string{c.Type.String() + " " + c.Key}
	case *fsm.RemoveUpstream:
		return []string{c.Alias}
	case *fsm.RemoveCredential:
		return []string{c.Name}
	case *fsm.RemoveLimit:
		return []string{c.Name}
	case *fsm.RemoveVirtual:
		return []string{c.Name}
	case *fsm.RevokeToken:
		return []string{c.Name}
	case *fsm.RemoveObject:
		return []string{c.Name}
	case *fsm.RemoveMember:
		return []string{c.Node}
	case *fsm.RemoveLabels:
		return c.Names
	}
	return nil
}
