package roles

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

// administers returns an error unless the caller is allowed to give the admin role.
func (d *proposedChange) administers(what string) error {
	if d.policy.MayGive(d.Rights, record.HeldRole{Role: record.RoleAdmin}) {
		return nil
	}
	if d.Rights.Unrestricted() {
		return operation.NotDelegableError(operation.RoleNamed(record.RoleAdmin).String())
	}
	return fault.New(fault.Forbidden, "permission denied: the admin role is required to %s", what).
		WithHint("to grant an existing role on specific resources, run: mcpraft auth grant ROLE SUBJECT --on RESOURCE")
}

func (d *proposedChange) putRoles() error {
	return operation.Each("roles", d.r.Roles, func(field string, spec *adminapi.RoleSpec) error {
		if err := d.administers("create or change roles"); err != nil {
			return err
		}
		role, err := roleRecord(field+".", spec, d.resolver.Pattern)
		if err != nil {
			return err
		}
		var before any
		if at, ok := d.role(role.Name); ok {
			before = adminapi.RoleSpecOf(&d.roles[at])
		} else if role.Name == record.RoleApprover {
			d.warn("this role replaces the built-in role approver, also for its current holders")
		}
		if d.change("role "+role.Name, before, adminapi.RoleSpecOf(&role)) {
			d.command.PutRoles = append(d.command.PutRoles, role)
			d.warnUnknownNames(showRole(d.resolver, &role).Unknown, role.Resources)
		}
		return nil
	})
}

// roleRecord converts and validates spec. prefix starts the names of its fields in errors.
func roleRecord(prefix string, spec *adminapi.RoleSpec, pattern func(field, text string) (string, error)) (role record.Role, err error) {
	role = record.Role{Name: spec.Name, Permissions: spec.Permissions, When: spec.When, Description: spec.Description}
	if role.Resources, err = lookup.ResolveEach(prefix+"resources", spec.Resources, pattern); err != nil {
		return role, err
	}
	if err := role.Validate(); err != nil {
		return role, err
	}
	for i, permission := range role.Permissions {
		if err := lookup.KnownPermission(permission); err != nil {
			return role, operation.WithField(fmt.Sprintf("%spermissions[%d]", prefix, i), err)
		}
	}
	if role.When != "" {
		err = operation.WithField(prefix+"when", access.CheckCondition(role.When))
	}
	return role, err
}

func (d *proposedChange) role(name string) (int, bool) {
	return slices.BinarySearchFunc(d.roles, name, func(r record.Role, name string) int { return strings.Compare(r.Name, name) })
}

func (d *proposedChange) grant(subject, role string) (int, bool) {
	return slices.BinarySearchFunc(d.grants, fsm.GrantID{Subject: subject, Role: role}, func(g record.Grant, id fsm.GrantID) int {
		return cmp.Or(strings.Compare(g.Subject, id.Subject), strings.Compare(g.Role, id.Role))
	})
}

// exists returns an error unless the role exists or the proposedChange creates it.
func (d *proposedChange) exists(role string) error {
	if _, ok := d.role(role); ok || record.IsBuiltIn(role) || role == record.RoleApprover || d.named["role "+role] {
		return nil
	}
	return noRole(d.Call, role, slices.Concat(d.roles, d.command.PutRoles))
}

// withBuiltInRoles returns the built-in roles that stored does not replace, followed by stored.
func withBuiltInRoles(stored []record.Role) []record.Role {
	list := record.BuiltInRoles()
	if !slices.ContainsFunc(stored, func(r record.Role) bool { return r.Name == record.RoleApprover }) {
		list = append(list, record.BuiltInApprover())
	}
	return append(list, stored...)
}

func noRole(c *operation.Call, name string, roles []record.Role) error {
	var known []string
	for _, r := range withBuiltInRoles(roles) {
		if c.CanSeeRole(r.Name) {
			known = append(known, r.Name)
		}
	}
	return lookup.Unknown("role", name, known)
}

// checkGrant returns an error unless the caller is allowed to grant the role.
func (d *proposedChange) checkGrant(held record.HeldRole) error {
	return cmp.Or(d.CheckAllowed(d.Route.Op.Name, operation.RoleNamed(held.Role)), mayGive(d.Call, d.policy, held))
}

// checkRevoke returns an error unless the caller is allowed to revoke the role.
func (d *proposedChange) checkRevoke(held record.HeldRole) error {
	return cmp.Or(d.CheckAllowed(d.Route.Op.Name, operation.RoleNamed(held.Role)), mayTake(d.Call, d.policy, held))
}

func (d *proposedChange) putGrants() error {
	return operation.Each("grants", d.r.Grants, func(field string, spec *adminapi.GrantSpec) error {
		subject, err := d.grantSubject(field+".subject", spec.Subject)
		if err != nil {
			return err
		}
		given, err := resolveParts(field+".", subject, spec, d.resolver.Pattern)
		if err != nil {
			return err
		}
		if err := cmp.Or(checkParts(given, d.checkGrant), operation.WithField(field+".role", d.exists(spec.Role))); err != nil {
			return err
		}
		var before any
		var stored []record.Grant
		if at, ok := d.grant(subject, spec.Role); ok {
			before, stored = adminapi.GrantSpecOf(&d.grants[at]), d.grants[at].Parts()
		}
		if err := checkGrantStaysRestricted(field+".", stored, spec); err != nil {
			return err
		}
		if !d.r.Add {
			err = checkParts(stored, d.checkRevoke)
		}
		if err := cmp.Or(err, new(record.GrantOf(given)).Validate()); err != nil {
			return err
		}
		parts, err := d.combineParts(field+".", stored, given)
		if err != nil {
			return err
		}
		g := record.GrantOf(parts)
		if err := g.Validate(); err != nil {
			return err
		}
		if d.change("grant of "+g.Role+" to "+g.Subject, before, adminapi.GrantSpecOf(&g)) {
			if err := d.checkNamedGrant(field+".subject", given); err != nil {
				return err
			}
			d.command.PutGrants = append(d.command.PutGrants, g)
			d.warnUnknownNames(showGrant(d.resolver, &g).Unknown, resourcesOf(parts))
			d.warnUnknownUser(g.Subject, "apply to")
		}
		return nil
	})
}

func inFuture(c *operation.Call, field string, t adminapi.Time) error {
	if !c.HasPassed(t) {
		return nil
	}
	return fault.At(field, fault.New(fault.Invalid, "%v is in the past", t))
}

func LogTime(t adminapi.Time) record.LogTime {
	if t == 0 {
		return 0
	}
	return record.LogTimeAt(t.Time())
}

func (d *proposedChange) removeGrants() error {
	return operation.Each("remove.grants", d.remove.Grants, func(field string, removed *adminapi.RemovedGrant) error {
		subject, err := d.grantSubject(field+".subject", removed.Subject)
		if _, stored := d.grant(lookup.WithKind(removed.Subject), removed.Role); err != nil && stored && d.CanSeeRule(operation.RoleNamed(removed.Role)) {
			subject, err = lookup.WithKind(removed.Subject), nil // its issuer is no longer configured
		}
		if err != nil {
			return err
		}
		less, err := resolveRole(d.resolver, field+".on", removed.HeldRole)
		if err != nil {
			return err
		}
		if err := d.checkRevoke(less); err != nil {
			return err
		}
		at, ok := d.grant(subject, less.Role)
		if !ok {
			return d.hasNot(subject, less.Role)
		}
		old := d.grants[at]
		held := resourcesOf(old.Parts())
		less.On = asStored(d.resolver, less.On, held)
		if err := d.checkRevoke(less); err != nil { // the stored spelling can select more
			return err
		}
		id := fsm.GrantID{Subject: subject, Role: less.Role}
		what := "grant of " + id.Role + " to " + id.Subject
		left := withoutResources(old.Parts(), less.On)
		if len(less.On) == 0 || len(left) == 0 {
			d.change(what, adminapi.GrantSpecOf(&old), nil)
			d.command.RemoveGrants = append(d.command.RemoveGrants, id)
			return nil
		}
		if !containsAll(held, less.On) {
			all := operation.AbbreviateList(held)
			if slices.Contains(held, wholeRole) {
				all = "everything that the role covers"
			}
			return fault.New(fault.Conflict, "%s has the role %s on %s: cannot revoke only %s", d.resolver.Short(subject), id.Role, all, operation.AbbreviateList(less.On)).
				WithHint("grant the role on fewer resources, or revoke it entirely: mcpraft auth revoke %s %s", id.Role, shell.Quote(d.resolver.Short(subject)))
		}
		kept := record.GrantOf(left)
		d.change(what, adminapi.GrantSpecOf(&old), adminapi.GrantSpecOf(&kept))
		d.command.PutGrants = append(d.command.PutGrants, kept)
		return nil
	})
}

// hasNot returns the error for a missing grant, listing the roles that the subject has instead.
func (d *proposedChange) hasNot(subject, role string) error {
	var has []string
	for _, g := range d.grants {
		if g.Subject == subject && d.CanSeeRule(operation.RoleNamed(g.Role)) {
			has = append(has, g.Role)
		}
	}
	if len(has) == 0 && !d.CanSeeRule(record.Pattern{What: record.PatternRole, Prefix: true}) {
		return fault.New(fault.NotFound, "%s does not have the role %s", d.resolver.Short(subject), role)
	}
	if len(has) == 0 {
		return fault.New(fault.NotFound, "%s has not been granted any role", d.resolver.Short(subject)).WithHint("to see who has each role, run: mcpraft auth review")
	}
	return fault.New(fault.NotFound, "%s does not have the role %s; it has %s", d.resolver.Short(subject), role, operation.AbbreviateList(has))
}

func (d *proposedChange) removeRoles() error {
	if len(d.remove.Roles) == 0 {
		return nil
	}
	if err := d.administers("remove roles"); err != nil {
		return err
	}
	tokens, holders := make(map[string][]string), make(map[string][]string)
	if _, err := d.resolver.Tokens(func(t *record.Token) bool {
		for _, h := range t.Roles {
			tokens[h.Role] = append(tokens[h.Role], operation.TokenNamed(t.Name).String())
		}
		return false
	}); err != nil {
		return err
	}
	grants, _ := d.after()
	for _, g := range grants {
		holders[g.Role] = append(holders[g.Role], d.resolver.Short(g.Subject))
	}
	for _, name := range d.remove.Roles {
		at, ok := d.role(name)
		switch {
		case record.IsBuiltIn(name):
			return fault.New(fault.Conflict, "cannot remove %s: it is a built-in role", name)
		case d.policy.IsBuiltInApprover(name):
			return fault.New(fault.NotFound, "cannot remove %s: there is only the built-in role of that name", name).
				WithHint("to see who holds it, run: mcpraft auth review")
		case !ok:
			return noRole(d.Call, name, d.roles)
		case len(tokens[name]) > 0:
			return fault.New(fault.Conflict, "the role %s is held by %s", name, operation.AbbreviateList(tokens[name])).
				WithHint("assign other roles to these API tokens first: mcpraft token roles NAME --role ROLE")
		case len(holders[name]) > 0:
			return fault.New(fault.Conflict, "the role %s is held by %s", name, operation.AbbreviateList(holders[name])).
				WithReason(fault.ReasonInUse).
				WithHint("to revoke its grants in the same change, run: mcpraft auth roles rm %s --revoke", name)
		}
		d.change("role "+name, adminapi.RoleSpecOf(&d.roles[at]), nil)
		d.command.RemoveRoles = append(d.command.RemoveRoles, name)
	}
	return nil
}

// asStored replaces each pattern with the stored patterns that differ from it only in spelling. The
// same text is stored differently before and after an upgrade, or after a tool appears.
func asStored(n *lookup.Resolver, patterns, stored []string) (list []string) {
	spellings := func(text string) [2]record.Pattern {
		p, _ := record.ParseResource(text)
		own := n.Snapshot.ByOwnNames(p)
		p.Listed = false
		return [2]record.Pattern{p, own}
	}
	for _, text := range patterns {
		given := spellings(text)
		same := slices.DeleteFunc(slices.Clone(stored), func(other string) bool {
			has := spellings(other)
			return has[0] != given[0] && has[1] != given[1]
		})
		if len(same) == 0 {
			same = []string{text}
		}
		list = append(list, same...)
	}
	slices.Sort(list)
	return slices.Compact(list)
}
