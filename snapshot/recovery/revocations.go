package recovery

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Revocation is a removal of access, or an erasure of audit events, after the restored point.
type Revocation struct {
	What string
	Undo []UndoStep // lift it after it was preserved; nil if nothing can
}

// An UndoStep is a remedy for one object.
type UndoStep struct {
	fsm.Remedy
	Object record.ObjectID // zero if its owner does not matter
}

// Revocations holds the revocations after the restored point.
type Revocations struct {
	List     []Revocation
	Commands []fsm.Command // reapply all of them; pass as fsm.Recovery.Commands
}

// Revocations compares the restored state in view with the later states. It omits whatever has
// expired by now.
func (l *Later) Revocations(view *fsm.View, now record.LogTime) (Revocations, error) {
	if l.Empty() {
		return Revocations{}, nil
	}
	before, err := readRules(view)
	if err != nil {
		return Revocations{}, err
	}
	after := &rules{before.version, before.access, maps.Clone(before.tokens), maps.Clone(before.roles), maps.Clone(before.grants), maps.Clone(before.blocks), maps.Clone(before.erasures)}
	for _, state := range l.states {
		after.restrict(state)
	}
	d := rulesDiff{view: view, before: before, after: after, now: now, change: fsm.ChangeAccess{IfRevision: before.access.Revision}}
	d.blocks()
	d.roles()
	d.grants()
	d.tokens()
	if settings, old := after.access.Settings, before.access.Settings; settings != old {
		d.change.Settings = &settings
		what := "access mode was changed to " + settings.Mode.String()
		if settings.Disclose != old.Disclose || settings.MaxStaleness != old.MaxStaleness {
			what = "access settings were tightened"
		}
		d.add(what, stepFor(record.KindAccess, "", fsm.EditOf(settings, old)))
	}
	if !reflect.DeepEqual(d.change, fsm.ChangeAccess{IfRevision: before.access.Revision}) {
		d.Commands = append(d.Commands, &d.change)
	}
	err = d.erasures(view, maps.Clone(l.erased))
	return d.Revocations, err
}

// A rulesDiff collects the differences between the restored rules and their restricted copy.
type rulesDiff struct {
	Revocations
	view          *fsm.View // the restored state
	before, after *rules
	now           record.LogTime
	change        fsm.ChangeAccess
}

func (d *rulesDiff) add(what string, undo ...UndoStep) {
	d.List = append(d.List, Revocation{what, undo})
}

func stepFor(kind, name string, remedy fsm.Remedy) UndoStep {
	return UndoStep{Remedy: remedy, Object: record.ObjectID{Kind: kind, Name: name}}
}

func (d *rulesDiff) expired(t record.LogTime) bool { return t != 0 && t <= d.now }

func (d *rulesDiff) tokens() {
	for _, name := range slices.Sorted(maps.Keys(d.before.tokens)) {
		old := d.before.tokens[name]
		t, remains := d.after.tokens[name]
		if d.expired(old.Expires) {
			continue
		}
		create := stepFor(record.KindToken, name, fsm.Remedy{Write: &fsm.PutToken{Token: old}})
		if !remains || d.expired(t.Expires) {
			d.Commands = append(d.Commands, &fsm.RevokeToken{Name: name})
			d.add("API token "+name+" was revoked, replaced, or lost its roles; its secret stays invalid", create)
			continue
		}
		narrowed, shortened := !slices.EqualFunc(t.Roles, old.Roles, sameRole), t.Expires != old.Expires || len(t.Scopes) != len(old.Scopes)
		if narrowed || shortened {
			d.Commands = append(d.Commands, &fsm.PutToken{Token: t, IfRevision: old.Revision})
		}
		if narrowed {
			lifted := t
			lifted.Roles = record.TokenRoles(old.Roles, old.Admin) // a token cannot lose its last role
			d.add("roles of API token "+name+" were narrowed", stepFor(record.KindToken, name, fsm.EditOf(t, lifted)))
		}
		if shortened {
			what := fmt.Sprintf("API token %s expires earlier or lost scopes (expires: %s; scopes: %q)", name, t.Expires.Time().Format(time.RFC3339), t.Scopes)
			revoke := UndoStep{Args: []string{"token", "revoke", name}}
			d.add(what, revoke, create)
		}
	}
}

func (d *rulesDiff) blocks() {
	for _, subject := range slices.Sorted(maps.Keys(d.after.blocks)) {
		b := d.after.blocks[subject]
		old, wasBlocked := d.before.blocks[subject]
		if b == old || d.expired(b.Until) {
			continue
		}
		what := " was blocked"
		undo := fsm.Remedy{Args: []string{"auth", "unblock", subject}}
		if b.Kind == record.BlockOffboarding {
			what = " was offboarded"
		}
		if wasBlocked && !d.expired(old.Until) {
			undo = fsm.EditOf(b, old)
		}
		d.add(subject+what, stepFor(record.KindBlock, subject, undo))
		if d.view.Meta().ClusterVersion < fsm.OffboardingSince {
			b.Kind = 0 // IsOffboarded then relies on the revocation, which the merge preserves
		}
		d.change.PutBlocks = append(d.change.PutBlocks, b)
	}
}

func (d *rulesDiff) grants() {
	order := func(a, b fsm.GrantID) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Role, b.Role))
	}
	for _, id := range slices.SortedFunc(maps.Keys(d.before.grants), order) {
		old := d.before.grants[id]
		what := "grant of role " + id.Role + " to " + id.Subject
		g, remains := d.after.grants[id]
		was, left := d.unexpired(&old), d.unexpired(&g)
		var undo []UndoStep
		if len(was) > 0 {
			name := record.GrantName(id.Role, id.Subject)
			undo = []UndoStep{stepFor(record.KindGrant, name, fsm.EditOf(g, record.GrantOf(was)))}
		}
		switch {
		case remains && (reflect.DeepEqual(g, old) || len(was) > 0 && reflect.DeepEqual(left, was)):
		case !remains || len(left) == 0:
			d.change.RemoveGrants = append(d.change.RemoveGrants, id)
			if slices.Contains(d.change.RemoveRoles, id.Role) {
				undo = slices.Insert(undo, 0, d.putRole(id.Role))
			}
			if len(was) > 0 {
				d.add(what+" was revoked", undo...)
			}
		default:
			if d.before.version < fsm.GrantPartsSince {
				left = left[:1]
			}
			d.change.PutGrants = append(d.change.PutGrants, record.GrantOf(left))
			d.add(what+" was narrowed", undo...)
		}
	}
}

func (d *rulesDiff) unexpired(g *record.Grant) []record.Grant {
	return slices.DeleteFunc(g.Parts(), func(part record.Grant) bool { return d.expired(part.Expires) })
}

func (d *rulesDiff) roles() {
	for _, name := range slices.Sorted(maps.Keys(d.before.roles)) {
		switch r, remains := d.after.roles[name]; {
		case !remains:
			d.change.RemoveRoles = append(d.change.RemoveRoles, name)
			d.add("role "+name+" was removed, or lost all that it allowed", d.putRole(name))
		case !reflect.DeepEqual(r, d.before.roles[name]):
			d.change.PutRoles = append(d.change.PutRoles, r)
			d.add("role "+name+" was narrowed", d.putRole(name))
		}
	}
}

// putRole returns the step that stores the restored version of a role.
func (d *rulesDiff) putRole(name string) UndoStep {
	return stepFor(record.KindRole, name, fsm.EditOf(d.after.roles[name], d.before.roles[name]))
}

// erasures adds the erasures, with the change events in view that they apply to.
func (d *rulesDiff) erasures(view *fsm.View, names map[record.Hash]string) error {
	undone := maps.Clone(d.after.erasures)
	maps.DeleteFunc(undone, func(of record.Hash, e record.Erasure) bool { return e == d.before.erasures[of] })
	if len(undone) == 0 {
		return nil
	}
	if err := erasedUsers(view, d.before, undone, names); err != nil {
		return err
	}
	events := make(map[record.Hash][]uint64)
	for event, err := range view.Changes(0, 0) {
		if err != nil {
			return err
		}
		of := record.ErasureOf(record.UserOf(event.Actor).String())
		if e, erased := undone[of]; erased && event.At <= e.At {
			events[of] = append(events[of], event.Number)
		}
	}
	for _, of := range slices.SortedFunc(maps.Keys(undone), func(a, b record.Hash) int { return bytes.Compare(a[:], b[:]) }) {
		e, numbers := undone[of], events[of]
		for first := true; first || len(numbers) > 0; first = false {
			n := min(len(numbers), fsm.MaxBatchItems)
			d.Commands, numbers = append(d.Commands, &fsm.EraseAudit{Erasure: e, Changes: numbers[:n]}), numbers[n:]
		}
		who := cmp.Or(names[of], fmt.Sprintf("a user (user:ISSUER#NAME with SHA-256 %v)", of))
		d.add(fmt.Sprintf("audit events of %s were erased at %s", who, e.At.Time().Format(time.RFC3339)))
	}
	return nil
}
