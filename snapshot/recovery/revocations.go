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

// A Revocation is a removal of access, or an erasure of audit events, after the restored point.
type Revocation struct {
	What string
	Undo [][]string // the arguments of the mcpraft commands that lift it after it was preserved; nil if none can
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
		what, args := "access mode was changed to "+settings.Mode.String(), []string{"auth", "mode", old.Mode.String()}
		if settings.Disclose != old.Disclose || settings.MaxStaleness != old.MaxStaleness {
			what = "access settings were tightened"
			args = append(args, fmt.Sprint("--disclose=", old.Disclose), "--max-staleness", (time.Duration(old.MaxStaleness) * time.Millisecond).String())
		}
		d.add(what, d.forced(record.KindAccess, "", args...))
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

func (d *rulesDiff) add(what string, undo ...[]string) {
	d.List = append(d.List, Revocation{what, undo})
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

func roleFlags(roles []record.HeldRole) (args []string) {
	for _, h := range roles {
		args = append(args, "--role", strings.TrimSuffix(h.Role+"@"+strings.Join(h.On, ","), "@"))
	}
	return args
}

func (d *rulesDiff) tokens() {
	for _, name := range slices.Sorted(maps.Keys(d.before.tokens)) {
		old := d.before.tokens[name]
		t, remains := d.after.tokens[name]
		if d.expired(old.Expires) {
			continue
		}
		if !remains || d.expired(t.Expires) {
			d.Commands = append(d.Commands, &fsm.RevokeToken{Name: name})
			d.add("API token "+name+" was revoked, replaced, or lost its roles; its secret stays invalid", d.createToken(&old))
			continue
		}
		narrowed, shortened := !slices.EqualFunc(t.Roles, old.Roles, sameRole), t.Expires != old.Expires || len(t.Scopes) != len(old.Scopes)
		if narrowed || shortened {
			d.Commands = append(d.Commands, &fsm.PutToken{Token: t, IfRevision: old.Revision})
		}
		if narrowed {
			args := append(d.forced(record.KindToken, name, "token", "roles", name), roleFlags(old.Roles)...)
			if len(old.Roles) == 0 {
				args = append(args, "--role", "")
			}
			d.add("roles of API token "+name+" were narrowed", args)
		}
		if shortened {
			what := fmt.Sprintf("API token %s expires earlier or lost scopes (expires: %s; scopes: %q)", name, t.Expires.Time().Format(time.RFC3339), t.Scopes)
			d.add(what, []string{"token", "revoke", name}, d.createToken(&old))
		}
	}
}

// createToken returns the command that creates a token like t, with a new secret.
func (d *rulesDiff) createToken(t *record.Token) []string {
	args := d.forced(record.KindToken, t.Name, "token", "create", t.Name)
	if t.Principal != (record.Principal{Issuer: record.TokenIssuer, Subject: t.Name}) {
		args = append(args, "--for", t.Principal.String())
	}
	if t.Admin {
		args = append(args, "--admin")
	}
	return slices.Concat(args, roleFlags(t.Roles), flags("--scope", t.Scopes...), flags("--client", t.ClientID))
}

func (d *rulesDiff) blocks() {
	for _, subject := range slices.Sorted(maps.Keys(d.after.blocks)) {
		b := d.after.blocks[subject]
		old, wasBlocked := d.before.blocks[subject]
		if b == old || d.expired(b.Until) {
			continue
		}
		what, undo := " was blocked", d.forced(record.KindBlock, subject, "auth", "unblock", subject)
		if b.Kind == record.BlockOffboarding {
			what = " was offboarded"
		}
		if wasBlocked && !d.expired(old.Until) {
			undo = slices.Concat([]string{"auth", "block", subject}, flags("--reason", old.Reason), d.expiryFlag(old.Until))
		}
		d.add(subject+what, undo)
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
		command := func(verb string) []string {
			return d.forced(record.KindGrant, record.GrantName(id.Role, id.Subject), "auth", verb, id.Role, id.Subject)
		}
		what := "grant of role " + id.Role + " to " + id.Subject
		g, remains := d.after.grants[id]
		was, left := d.unexpired(&old), d.unexpired(&g)
		var grant [][]string
		for _, part := range was {
			grant = append(grant, slices.Concat(command("grant"), flags("--on", part.On...), flags("--scope", part.Scopes...), d.expiryFlag(part.Expires)))
		}
		switch {
		case remains && (reflect.DeepEqual(g, old) || len(was) > 0 && reflect.DeepEqual(left, was)):
		case !remains || len(left) == 0:
			d.change.RemoveGrants = append(d.change.RemoveGrants, id)
			if slices.Contains(d.change.RemoveRoles, id.Role) {
				grant = slices.Insert(grant, 0, d.putRole(id.Role))
			}
			if len(was) > 0 {
				d.add(what+" was revoked", grant...)
			}
		default:
			if d.before.version < fsm.GrantPartsSince {
				left = left[:1]
			}
			d.change.PutGrants = append(d.change.PutGrants, record.GrantOf(left))
			d.add(what+" was narrowed", slices.Insert(grant, 0, command("revoke"))...)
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

// putRole returns the command that stores the restored version of a role.
func (d *rulesDiff) putRole(name string) []string {
	r, stored := d.before.roles[name], d.after.roles[name]
	on, except := splitResources(r.Resources)
	args := slices.Concat(d.forced(record.KindRole, name, "auth", "roles", "put", name, "--permissions", strings.Join(r.Permissions, ",")),
		flags("--on", on...), flags("--except", except...), flags("--when", r.When), flags("--description", r.Description))
	if _, added := splitResources(stored.Resources); len(except) == 0 && len(added) > 0 {
		args = append(args, "--no-except")
	}
	if r.When == "" && stored.When != "" {
		args = append(args, "--no-when")
	}
	return args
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
