package admin

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/access"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// putLimit requires control over the calls that the limit applies to, before and after the change.
func (d *delegate) putLimit(r *adminapi.PutLimitRequest) error {
	l, err := d.resolver.limit(r.Name, &r.LimitSpec)
	if err != nil {
		return err
	}
	if err := l.Validate(); err != nil {
		return err
	}
	if on, found := d.resolver.foreign(d.backing, d.route.op.Name, &l); found {
		return fault.New(fault.Forbidden, "permission denied: limit %s would apply to %s, which you do not administer", l.Name, on).
			WithHint("name your own servers with --on (in the API: resources), or ask for %s on %s", d.route.op.Name, on)
	}
	return d.checkRemoveLimit(r.Name)
}

func (d *delegate) removeLimit(r *removeRequest) error {
	return d.checkRemoveLimit(r.Name)
}

// checkRemoveLimit denies replacing or removing a limit that applies to another team.
func (d *delegate) checkRemoveLimit(name string) error {
	old, err := optional(d.view.Limit(0, name))
	if err != nil || old.Name == "" {
		return err
	}
	if _, found := d.resolver.foreign(d.backing, d.route.op.Name, &old); found {
		return fault.New(fault.Forbidden, "permission denied: limit %s applies to servers that you do not administer", name).
			WithHint("ask an administrator to change it")
	}
	return nil
}

// foreign returns a resource of l that rights do not control, if any. A limit is not foreign if
// rights include the permission on all of its subjects.
func (n *nameResolver) foreign(rights *access.Rights, permission string, l *record.Limit) (record.Pattern, bool) {
	if len(l.Subjects) > 0 && !slices.ContainsFunc(l.Subjects, func(s string) bool { return !rights.MayAll(n.call.act(permission, subjectNamed(s))) }) {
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
		if !n.controls(rights, permission, on) {
			return on, true
		}
	}
	return record.Pattern{}, false
}

// controls reports whether rights include a permission on the calls that a pattern matches, or
// administer every server that serves those calls.
func (n *nameResolver) controls(rights *access.Rights, permission string, on record.Pattern) bool {
	administers := func(put adminapi.Op, server record.Pattern) bool {
		return rights.MayAll(n.call.act(put.String(), server)) || rights.MayAll(n.call.act(permission, server))
	}
	switch {
	case rights.MayAll(n.call.act(permission, on)):
		return true
	case on.What != record.PatternServer:
		return administers(adminapi.OpPutUpstream, upstreamsOf(on))
	}
	for _, name := range n.virtuals {
		if serverNamed(name).Within(on) && !administers(adminapi.OpPutVirtual, virtualNamed(name)) {
			return false
		}
	}
	on.What = record.PatternUpstream
	return on.One() && slices.Contains(n.virtuals, on.Name) || administers(adminapi.OpPutUpstream, on)
}
