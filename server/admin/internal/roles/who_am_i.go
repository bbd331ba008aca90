package roles

import (
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func (h *Handlers) whoAmI(ctx context.Context, c *operation.Call, r *adminapi.WhoAmIRequest) (adminapi.Identity, adminapi.Info, error) {
	policy, info, err := c.Rules(ctx, r.ReadOptions)
	if err != nil {
		return adminapi.Identity{}, info, err
	}
	me := adminapi.Identity{
		Subject: record.UserOf(c.Caller.Principal).String(), User: adminapi.Principal(c.Caller.Principal), Client: c.Caller.ClientID,
		Groups: c.Caller.Groups, Scopes: c.Caller.Scopes, Expires: adminapi.TimeOf(c.Caller.Expires), Remarks: c.Caller.Remarks, Mode: policy.Settings.Mode.String(), Roles: []adminapi.Holder{},
		Issuers: h.Names.Issuers,
	}
	if name, ok := strings.CutPrefix(callerNamed(&c.Caller), "token/"); ok {
		me.Token = name
	}
	if c.Caller.Limited {
		me.Remarks = append(slices.Clip(me.Remarks), "the roles of this token allow only what its user is also allowed; to check a permission, run: mcpraft auth can-i")
	}
	for _, h := range policy.Held(&c.Caller) {
		holder := adminapi.Holder{Subject: callerNamed(&c.Caller), Role: h.Role, On: h.On, Scopes: h.Lacking, When: policy.When(h.Role)}
		if h.Grant != nil {
			holder.Subject, holder.Expires = h.Grant.Subject, adminapi.TimeAt(h.Grant.Expires)
		}
		me.Roles = append(me.Roles, holder)
	}
	return me, info, nil
}
