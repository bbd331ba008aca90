package recovery

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Revocation is a removal of access, or an erasure of audit events, that a recovery undoes.
type Revocation struct {
	What   string
	Repeat [][]string // the arguments of each mcpraft command that repeats it
}

// Revocations holds the revocations that a recovery undoes, in an order in which they can be
// repeated.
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
	d.tokens()
	d.blocks()
	d.grants()
	d.roles()
	if settings := after.access.Settings; settings != before.access.Settings {
		d.change.Settings = &settings
		what, args := "access mode was changed to "+settings.Mode.String(), []string{"auth", "mode", settings.Mode.String()}
		if old := before.access.Settings; settings.Disclose != old.Disclose || settings.MaxStaleness != old.MaxStaleness {
			what = "access settings were tightened"
			args = append(args, fmt.Sprint("--disclose=", settings.Disclose), "--max-staleness", (time.Duration(settings.MaxStaleness) * time.Millisecond).String())
		}
		d.add(what, d.forced(record.KindAccess, "", args...))
	}
	d.offboardings()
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

func (d *rulesDiff) add(what string, repeat ...[]string) {
	d.List = append(d.List, Revocation{what, repeat})
}

// forced returns the arguments of a command that changes an object, with --force if files manage the object.
func (d *rulesDiff) forced(kind, name string, args ...string) []string {
	if owned, _ := d.view.Ownership(0, record.ObjectID{Kind: kind, Name: name}); owned.Owner != "" { // otherwise the command's error says so
		return append(slices.Clip(args), "--force")
	}
	return args
}

func (d *rulesDiff) expired(t record.LogTime) bool { return t != 0 && t <= d.now }

// expiryFlag returns the --for flag for a rule that expires at t, or nil if it never expires.
func (d *rulesDiff) expiryFlag(t record.LogTime) []string {
	if t == 0 {
		return nil
	}
	return []string{"--for", (t.Time().Sub(d.now.Time()).Truncate(time.Second) + time.Second).String()}
}

// flags returns the flag once for each value.
func flags(name string, values ...string) (args []string) {
	for _, v := range values {
		if v != "" {
			args = append(args, name, v)
		}
	}
	return args
}

func (d *rulesDiff) tokens() {
	for _, name := range slices.Sorted(maps.Keys(d.before.tokens)) {
		old := d.before.tokens[name]
		switch t, remains := d.after.tokens[name]; {
		case d.expired(old.Expires):
		case !remains || d.expired(t.Expires):
			d.Commands = append(d.Commands, &fsm.RevokeToken{Name: name})
			d.add("API token "+name+" was revoked, replaced, or lost its roles", []string{"token", "revoke", name})
		case !slices.EqualFunc(t.Roles, old.Roles, sameRole):
			d.Commands = append(d.Commands, &fsm.PutToken{Token: t, IfRevision: old.Revision})
			args := []string{"token", "roles", name}
			for _, h := range t.Roles {
				args = append(args, "--role", strings.TrimSuffix(h.Role+"@"+strings.Join(h.On, ","), "@"))
			}
			d.add("roles of API token "+name+" were narrowed", d.forced(record.KindToken, name, args...))
		case t.Expires != old.Expires || len(t.Scopes) != len(old.Scopes):
			d.Commands = append(d.Commands, &fsm.PutToken{Token: t, IfRevision: old.Revision})
		}
		if t, remains := d.after.tokens[name]; remains && !d.expired(t.Expires) && (t.Expires != old.Expires || len(t.Scopes) != len(old.Scopes)) {
			d.add(fmt.Sprintf("API token %s expires earlier or lost scopes (expires: %s; scopes: %q)", name, t.Expires.Time().Format(time.RFC3339), t.Scopes), []string{"token", "revoke", name})
		}
	}
}

func (d *rulesDiff) blocks() {
	for _, subject := range slices.Sorted(maps.Keys(d.after.blocks)) {
		if b := d.after.blocks[subject]; b != d.before.blocks[subject] && !d.expired(b.Until) {
			if b.Kind != record.BlockOffboarding {
				d.add(subject+" was blocked", slices.Concat([]string{"auth", "block", subject}, flags("--reason", b.Reason), d.expiryFlag(b.Until)))
			}
			if d.view.Meta().ClusterVersion < fsm.OffboardingSince {
				b.Kind = 0 // IsOffboarded then relies on the revocation, which the merge preserves
			}
			d.change.PutBlocks = append(d.change.PutBlocks, b)
		}
	}
}

// offboardings lists the offboardings. They come last, because their command also removes grants and tokens.
func (d *rulesDiff) offboardings() {
	for _, b := range d.change.PutBlocks {
		if d.after.blocks[b.Subject].Kind == record.BlockOffboarding {
			d.add(b.Subject+" was offboarded", slices.Concat([]string{"users", "offboard", b.Subject}, flags("--reason", b.Reason), []string{"--yes", "--force"}))
		}
	}
}

func (d *rulesDiff) grants() {
	order := func(a, b fsm.GrantID) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Role, b.Role))
	}
	for _, id := range slices.SortedFunc(maps.Keys(d.before.grants), order) {
		old := d.before.grants[id]
		what, revoke := "grant of role "+id.Role+" to "+id.Subject, d.forced(record.KindGrant, record.GrantName(id.Role, id.Subject), "auth", "revoke", id.Role, id.Subject)
		switch g, remains := d.after.grants[id]; {
		case remains && reflect.DeepEqual(g, old):
		case !remains || d.expired(g.Expires):
			d.change.RemoveGrants = append(d.change.RemoveGrants, id)
			if !d.expired(old.Expires) {
				d.add(what+" was revoked", revoke)
			}
		default:
			d.change.PutGrants = append(d.change.PutGrants, g)
			grant := d.forced(record.KindGrant, record.GrantName(id.Role, id.Subject), "auth", "grant", id.Role, id.Subject)
			d.add(what+" was narrowed", revoke, slices.Concat(grant, flags("--on", g.On...), flags("--scope", g.Scopes...), d.expiryFlag(g.Expires)))
		}
	}
}

func (d *rulesDiff) roles() {
	for _, name := range slices.Sorted(maps.Keys(d.before.roles)) {
		switch r, remains := d.after.roles[name]; {
		case !remains:
			d.change.RemoveRoles = append(d.change.RemoveRoles, name)
			d.add("role "+name+" was removed, or lost all that it allowed", d.forced(record.KindRole, name, "auth", "roles", "rm", name, "--revoke"))
		case !reflect.DeepEqual(r, d.before.roles[name]):
			d.change.PutRoles = append(d.change.PutRoles, r)
			on, except := splitResources(r.Resources)
			d.add("role "+name+" was narrowed", slices.Concat(d.forced(record.KindRole, name, "auth", "roles", "put", name, "--permissions", strings.Join(r.Permissions, ",")), flags("--on", on...), flags("--except", except...), flags("--when", r.When)))
		}
	}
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
		who := cmp.Or(names[of], fmt.Sprintf("a USER (user:ISSUER#NAME with SHA-256 %v)", of))
		d.add(fmt.Sprintf("audit events of %s were erased at %s", who, e.At.Time().Format(time.RFC3339)), []string{"audit", "erase", "--user", cmp.Or(names[of], "USER"), "--yes"})
	}
	return nil
}
