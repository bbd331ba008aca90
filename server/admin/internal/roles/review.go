package roles

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// A Refusal counts one user's attempts at an action that no role allowed. Nodes exchange these
// records.
type Refusal struct {
	Who        record.Principal `cbor:"1,keyasint"`
	Permission string           `cbor:"2,keyasint"`
	On         string           `cbor:"3,keyasint"`
	Via        string           `cbor:"4,keyasint,omitempty"` // the virtual server that was used, if any
	Passed     bool             `cbor:"5,keyasint,omitempty"` // let through because the cluster was not in enforce mode
	Times      uint64           `cbor:"6,keyasint"`
	Last       int64            `cbor:"7,keyasint"` // ms since the Unix epoch
}

func (h *Handlers) review(ctx context.Context, c *operation.Call, r *adminapi.ReviewRequest) (adminapi.Review, adminapi.Info, error) {
	policy, info, err := c.Rules(ctx, r.ReadOptions)
	if err != nil {
		return adminapi.Review{}, info, err
	}
	n, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return adminapi.Review{}, info, err
	}
	all := make(map[string]*adminapi.Reviewed)
	of := func(subject string) *adminapi.Reviewed {
		if all[subject] == nil {
			all[subject] = &adminapi.Reviewed{Subject: subject, Roles: []adminapi.Reason{}}
		}
		return all[subject]
	}
	_, grants, _ := policy.Rules()
	for _, g := range grants {
		s := of(g.Subject)
		for _, part := range g.Parts() {
			s.Roles = append(s.Roles, adminapi.Reason{HeldRole: adminapi.HeldRoleOf(part.Held()), By: adminapi.Principal(g.By), At: adminapi.TimeAt(g.At), Expires: adminapi.TimeAt(part.Expires)})
		}
	}
	if _, err := n.Tokens(func(t *record.Token) bool {
		s := of(operation.TokenNamed(t.Name).String())
		for _, h := range tokenRoles(t) {
			s.Roles = append(s.Roles, adminapi.Reason{HeldRole: adminapi.HeldRoleOf(h), At: adminapi.TimeAt(t.Created), Expires: adminapi.TimeAt(t.Expires)})
		}
		return false
	}); err != nil {
		return adminapi.Review{}, info, err
	}
	review := adminapi.Review{Mode: policy.Settings.Mode.String()}
	if review.Silent, err = h.addDenials(ctx, n, of); err != nil {
		return review, info, err
	}
	list := make([]adminapi.Reviewed, 0, len(all))
	for _, s := range all {
		list = append(list, *s)
	}
	review.Page, err = pageOf(list, r.After, r.Limit, func(s *adminapi.Reviewed) string { return s.Subject })
	return review, info, err
}

// addDenials adds the denied requests from all nodes to the review. It returns the nodes that did
// not respond.
func (h *Handlers) addDenials(ctx context.Context, n *lookup.Resolver, of func(subject string) *adminapi.Reviewed) (silent []string, err error) {
	var nodes []string
	if err := n.Read(func(view *fsm.View) (err error) { nodes, err = operation.NodeNames(view); return err }); err != nil {
		return nil, err
	}
	for _, told := range operation.QueryNodes(ctx, nodes, h.Nodes.Refusals) {
		if told.Err != nil {
			silent = append(silent, told.Node)
		}
		for _, t := range told.Value {
			s := of(callerNamed(&exchange.Caller{Principal: t.Who}))
			at := slices.IndexFunc(s.Refused, func(r adminapi.Refusal) bool {
				return r.Permission == t.Permission && r.On == t.On && r.Via == t.Via && r.Passed == t.Passed
			})
			if at < 0 {
				s.Refused = append(s.Refused, adminapi.Refusal{Permission: t.Permission, On: t.On, Via: t.Via, Passed: t.Passed, Times: t.Times, Last: adminapi.Time(t.Last)})
				continue
			}
			s.Refused[at].Times += t.Times
			s.Refused[at].Last = max(s.Refused[at].Last, adminapi.Time(t.Last))
		}
	}
	return silent, nil
}
