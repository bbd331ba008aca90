package limits

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

// guardPutLimit requires control over the calls that the limit applies to, before and after the change.
func guardPutLimit(d *objects.Delegate, r *adminapi.PutLimitRequest) error {
	l, err := resolve(d.Resolver, r.Name, &r.LimitSpec)
	if err != nil {
		return err
	}
	if err := l.Validate(); err != nil {
		return err
	}
	if on, found := foreign(d.Resolver, d.Backing, d.Route.Op.Name, &l); found {
		return fault.New(fault.Forbidden, "permission denied: limit %s would apply to %s, which you do not administer", l.Name, on).
			WithHint("name your own servers with --on (in the API: resources), or ask for %s on %s", d.Route.Op.Name, on)
	}
	return checkRemoveLimit(d, r.Name)
}

func guardRemoveLimit(d *objects.Delegate, r *objects.RemoveRequest) error {
	return checkRemoveLimit(d, r.Name)
}

// checkRemoveLimit denies replacing or removing a limit that applies to another team.
func checkRemoveLimit(d *objects.Delegate, name string) error {
	old, err := operation.Optional(d.View.Limit(0, name))
	if err != nil || old.Name == "" {
		return err
	}
	if _, found := foreign(d.Resolver, d.Backing, d.Route.Op.Name, &old); found {
		return fault.New(fault.Forbidden, "permission denied: limit %s applies to servers that you do not administer", name).
			WithHint("ask an administrator to change it")
	}
	return nil
}

// foreign returns a resource of l that rights do not control, if any. A limit is not foreign if
// rights include the permission on all of its subjects.
func foreign(n *lookup.Resolver, rights *access.Rights, permission string, l *record.Limit) (record.Pattern, bool) {
	if len(l.Subjects) > 0 && !slices.ContainsFunc(l.Subjects, func(s string) bool { return !rights.MayAll(n.Call.Act(permission, operation.SubjectNamed(s))) }) {
		return record.Pattern{}, false
	}
	resources := l.Resources
	if len(resources) == 0 {
		resources = []string{string(record.PatternAll)}
	}
	for _, text := range resources {
		on, err := record.ParseResource(text)
		if err != nil || on.What == record.PatternAll {
			on = record.Pattern{What: record.PatternServer, Prefix: true}
		}
		if !controls(n, rights, permission, on) {
			return on, true
		}
	}
	return record.Pattern{}, false
}

// controls reports whether rights include a permission on the calls that a pattern matches, or
// administer every server that serves those calls.
func controls(n *lookup.Resolver, rights *access.Rights, permission string, on record.Pattern) bool {
	administers := func(put adminapi.Op, server record.Pattern) bool {
		return rights.MayAll(n.Call.Act(put.String(), server)) || rights.MayAll(n.Call.Act(permission, server))
	}
	switch {
	case rights.MayAll(n.Call.Act(permission, on)):
		return true
	case on.What != record.PatternServer:
		return administers(adminapi.OpPutUpstream, operation.UpstreamsOf(on))
	}
	for _, name := range n.Virtuals {
		if operation.ServerNamed(name).Within(on) && !administers(adminapi.OpPutVirtual, operation.VirtualNamed(name)) {
			return false
		}
	}
	on.What = record.PatternUpstream
	return on.One() && slices.Contains(n.Virtuals, on.Name) || administers(adminapi.OpPutUpstream, on)
}
