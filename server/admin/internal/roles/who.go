package roles

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

func (h *Handlers) who(ctx context.Context, c *operation.Call, r *adminapi.WhoRequest) (adminapi.Page[adminapi.Holder], adminapi.Info, error) {
	var none adminapi.Page[adminapi.Holder]
	q, info, err := h.parsePermissionQuery(ctx, c, r.ReadOptions, r.Permission, r.On, nil, true)
	if err != nil {
		return none, info, err
	}
	if h.isAdminOnly(r.Permission) {
		q.act = &access.Act{Operation: "*", On: record.Pattern{What: record.PatternAll}}
	}
	var list []adminapi.Holder
	acts, seen := []*access.Act{q.act}, make(map[string]bool)
	if q.act.Via == "" {
		acts = slices.AppendSeq(acts, q.atVirtuals)
	}
	for _, act := range acts {
		for _, h := range q.policy.Who(act) {
			holder := adminapi.Holder{Subject: h.Subject, HeldRole: adminapi.HeldRoleOf(h.Held()), Scopes: h.Scopes, When: h.When, Expires: adminapi.TimeAt(h.Expires)}
			if key := holderKey(&holder); !seen[key] {
				list, seen[key] = append(list, holder), true
			}
		}
	}
	if list, err = q.withoutLockedOut(list); err != nil {
		return none, info, err
	}
	_, err = q.Tokens(func(t *record.Token) bool {
		holder := auth.HolderOf(t)
		if q.Bind(&holder) == nil && holder.Lockout(nil).Denies() {
			return false
		}
		for _, h := range tokenRoles(t) {
			c := auth.HolderOf(t)
			c.Roles = []record.HeldRole{h}
			c.ReceivesGrants = false // the list has the grants already
			if t.Limited {
				c.Inherited = []exchange.Caller{*holder.TokenUser()}
			}
			e := q.policy.ExplainHeld(&c, q.act)
			allowed := e.OK || e.Why == access.NotSo
			if !allowed && q.act.Via == "" {
				via := q.throughVirtual(&c)
				allowed, h.On = via != "", []string{"server/" + via}
			}
			if allowed {
				list = append(list, adminapi.Holder{Subject: operation.TokenNamed(t.Name).String(), HeldRole: adminapi.HeldRoleOf(h), When: cmp.Or(q.policy.When(h.Role), q.policy.When(e.Role)), Expires: adminapi.TimeAt(t.Expires)})
			}
		}
		return false
	})
	if err != nil {
		return none, info, err
	}
	page, err := pageOf(list, r.After, r.Limit, holderKey)
	return page, info, err
}

// pageOf sorts an in-memory list and returns one page of it.
func pageOf[T any](list []T, after string, limit uint64, key func(*T) string) (adminapi.Page[T], error) {
	most, err := operation.PageLimit(limit)
	if err != nil {
		return adminapi.Page[T]{}, err
	}
	slices.SortFunc(list, func(a, b T) int { return strings.Compare(key(&a), key(&b)) })
	page := adminapi.Page[T]{Items: []T{}}
	for i := range list {
		switch {
		case key(&list[i]) <= after:
		case len(page.Items) == most:
			page.Next = key(&list[i-1])
			return page, nil
		default:
			page.Items = append(page.Items, list[i])
		}
	}
	return page, nil
}
