package consequences

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// effects lists the effects from the most to the least severe.
var effects = []string{
	adminapi.EffectFilesLost, adminapi.EffectAccountsDisconnected, adminapi.EffectTokenRevoked, adminapi.EffectEventsDeleted,
	adminapi.EffectWeakened, adminapi.EffectSecretLost, adminapi.EffectToolsLost, adminapi.EffectAccessLost, adminapi.EffectOther,
}

// A change is one object that the plan writes or removes.
type change struct {
	record.ObjectID
	kind          *objects.Kind
	before, after *objects.Stored // nil if the object does not exist
	readable      bool            // the caller is allowed to see the object's settings
}

// A comparison collects the consequences of one plan.
type comparison struct {
	*objects.Planner
	after   *fsm.View
	changes []*change
	found   []adminapi.Consequence
}

// Of returns the consequences of the plan of p, the most severe first. If the plan was rejected, it returns
// only the loss that the rejection prevents, if any. p.Base must be open.
func Of(p *objects.Planner, rejected bool) ([]adminapi.Consequence, error) {
	c := &comparison{Planner: p, after: p.Draft.View()}
	defer c.after.Close()
	if rejected {
		err := c.strandedFiles()
		return c.found, err
	}
	if err := c.loadChanges(); err != nil {
		return nil, err
	}
	for _, object := range c.changes {
		if err := c.compare(object); err != nil {
			return nil, err
		}
	}
	if err := c.compareTools(); err != nil {
		return nil, err
	}
	return mostSevere(c.found), nil
}

// loadChanges reads both versions of the objects that the plan's steps name. No other object can differ.
func (c *comparison) loadChanges() error {
	seen := make(map[record.ObjectID]bool)
	steps, _ := c.Draft.Steps()
	for _, step := range steps {
		command, err := step.Command()
		if err != nil {
			return err
		}
		ids, _ := fsm.ObjectsOf(command)
		for _, id := range ids {
			if seen[id] {
				continue
			}
			seen[id] = true
			if err := c.loadChange(id); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *comparison) loadChange(id record.ObjectID) error {
	kind, err := objects.KindNamed(c.Kinds, id.Kind)
	if err != nil {
		return err
	}
	before, err := kind.Get(c.Base, id.Name)
	if err != nil {
		return err
	}
	after, err := kind.Get(c.after, id.Name)
	if err != nil {
		return err
	}
	readable := objects.CanRead(c.Call, kind, id.Name)
	c.changes = append(c.changes, &change{ObjectID: id, kind: kind, before: before, after: after, readable: readable})
	return nil
}

// compare adds the consequences for one object.
func (c *comparison) compare(object *change) error {
	switch object.Kind {
	case record.KindToken:
		return c.compareToken(object)
	case record.SourceKind.Name:
		return c.compareSource(object)
	}
	if object.before == nil {
		// Other new objects take nothing away.
		return nil
	}
	switch object.Kind {
	case record.KindCredential:
		return c.compareCredential(object)
	case record.KindUpstream:
		return c.compareUpstream(object)
	case record.KindVirtual:
		return c.compareVirtual(object)
	case record.GuardrailKind.Name:
		return c.compareGuardrail(object)
	case record.ListingKind.Name:
		c.compareListing(object)
	case record.KindAccess:
		c.compareAccessMode(object)
	case record.KindRole:
		c.compareRole(object)
	case record.KindGrant:
		c.compareGrant(object)
	case record.KindBlock:
		c.compareBlock(object)
	case record.KindLimit:
		c.compareLimit(object)
	case record.KindFirewall:
		c.compareFirewall(object)
	case record.KindAudit:
		c.compareAudit(object)
	}
	return nil
}

// add adds a consequence that lists no items.
func (c *comparison) add(effect string, id record.ObjectID, format string, args ...any) {
	c.addItems(effect, id, items{}, format, args...)
}

// addItems adds a consequence, and ends its sentence with the affected items.
func (c *comparison) addItems(effect string, id record.ObjectID, affected items, format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	if len(affected.listed) > 0 {
		message += ": " + affected.String()
	}
	c.found = append(c.found, adminapi.Consequence{
		Effect:       effect,
		Kind:         id.Kind,
		Name:         id.Name,
		Irreversible: isIrreversible(effect),
		Count:        affected.count,
		Items:        affected.listed,
		Message:      message,
	})
}

func isIrreversible(effect string) bool {
	switch effect {
	case adminapi.EffectFilesLost, adminapi.EffectAccountsDisconnected, adminapi.EffectTokenRevoked,
		adminapi.EffectEventsDeleted, adminapi.EffectSecretLost:
		return true
	}
	return false
}

// mostSevere sorts list, and replaces the consequences beyond the limit with their number.
func mostSevere(list []adminapi.Consequence) []adminapi.Consequence {
	slices.SortStableFunc(list, func(x, y adminapi.Consequence) int {
		return cmp.Compare(slices.Index(effects, x.Effect), slices.Index(effects, y.Effect))
	})
	if len(list) <= adminapi.MaxConsequences {
		return list
	}
	shown := list[:adminapi.MaxConsequences-1]
	omitted := list[len(shown):]
	return append(shown, adminapi.Consequence{
		Effect:       adminapi.EffectOmitted,
		Irreversible: slices.ContainsFunc(omitted, func(c adminapi.Consequence) bool { return c.Irreversible }),
		Count:        len(omitted),
		Message:      fmt.Sprintf("the change has %d more consequences; to see them, make it in smaller parts", len(omitted)),
	})
}

// items counts the things that a consequence affects, and lists the first of them.
type items struct {
	count  int
	listed []adminapi.AffectedItem
}

func (list *items) isFull() bool { return len(list.listed) == adminapi.MaxAffectedItems }

func (list *items) add(item adminapi.AffectedItem) {
	list.count++
	if !list.isFull() {
		list.listed = append(list.listed, item)
	}
}

func (list *items) addName(name string) { list.add(adminapi.AffectedItem{Name: name}) }

// String names the first items, and counts the rest.
func (list *items) String() string {
	var names []string
	for _, item := range list.listed[:min(len(list.listed), operation.MaxNamed)] {
		name := item.Name
		if item.Bytes != nil {
			name += " (" + formatSize(*item.Bytes) + ")"
		}
		names = append(names, name)
	}
	text := strings.Join(names, ", ")
	if more := list.count - len(names); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// counted returns the number of items with a noun, such as "2 tools".
func (list *items) counted(noun string) string {
	if list.count == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", list.count, noun)
}
