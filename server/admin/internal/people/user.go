package people

import (
	"context"
	"encoding/base64"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/upstreams"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/authserver"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

const (
	maxProblems = 10
	problemsAge = 24 * time.Hour
)

func (h *Handlers) users(ctx context.Context, c *operation.Call, r *adminapi.UsersRequest) (none adminapi.Page[adminapi.User], info adminapi.Info, err error) {
	behind, err := base64.RawURLEncoding.DecodeString(r.After)
	if err != nil {
		return none, info, fault.InvalidValue("after", "%.40q: must be the next value of a previous page", r.After)
	}
	if err := operation.CheckQuery(r.Query); err != nil {
		return none, info, err
	}
	h.Names.FlushUsers(ctx, c)
	type match struct {
		lookup.StoredUser
		cursor string
	}
	policy := c.Access.Now()
	matching := func(view *fsm.View) iter.Seq2[match, error] {
		return func(yield func(match, error) bool) {
			query := r.Query[strings.Index(r.Query, "#")+1:] // omits the issuer of an ID
			for found, err := range searchUsers(ctx, view, query, string(behind)) {
				m := match{cursor: found.Cursor}
				if err == nil {
					m.StoredUser, err = h.Names.ReadUser(view, found.User)
				}
				if !yield(m, err) {
					return
				}
			}
		}
	}
	return operation.List(ctx, c, r.ReadOptions, r.Limit, matching, operation.Listing[match, adminapi.User]{
		Size: func(m *match) int {
			return 256 + 2*len(m.cursor) + len(strings.Join(m.Caller.Groups, `","`)) + m.ProvisioningSize()
		},
		Show: func(m *match) adminapi.User { return m.Shown(policy) },
		On:   func(*match) record.Pattern { return r.About().Pattern() },
		Key:  func(m *match) string { return base64.RawURLEncoding.EncodeToString([]byte(m.cursor)) },
	})
}

func (h *Handlers) user(ctx context.Context, c *operation.Call, r *adminapi.UserRequest) (shown adminapi.UserProfile, info adminapi.Info, err error) {
	p, err := h.Names.ProviderUser(ctx, c, r.User)
	if err != nil {
		return shown, info, err
	}
	policy, _, err := c.Rules(ctx, r.ReadOptions)
	if err != nil {
		return shown, info, err
	}
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Linearizable)
	if err != nil {
		return shown, info, err
	}
	defer view.Close()
	u, err := h.Names.ReadUser(view, p)
	if err != nil {
		return shown, info, err
	}
	shown = adminapi.UserProfile{
		User: u.Shown(policy), Issuer: h.Names.IssuerName(p.Issuer),
		Roles: []adminapi.Holder{}, SignIns: []adminapi.SignIn{}, Tokens: []adminapi.Token{}, Connections: []adminapi.Connection{}, Problems: []adminapi.AuditRow{},
	}
	if shown.Remarks, err = h.Names.ClaimRemarks(view, &u); err != nil {
		return shown, info, err
	}
	if len(u.Caller.Inherited) > 0 {
		shown.RestrictingGroups = u.Caller.Inherited[0].Groups
	}
	if b := policy.StoredBlock(&u.Caller); b != nil && c.CanSeeRule(operation.SubjectNamed(b.Subject)) {
		shown.Block = new(adminapi.BlockOf(b))
	}
	if shown.EmailVerified && !shown.OwnsEmail {
		if owner, _ := view.AddressOwner(0, record.AddressOf(p.Issuer, shown.Email)); owner.Subject != "" { // ReadUser has read it
			shown.EmailOwner = new(adminapi.Principal(owner))
		}
	}
	for _, h := range policy.Held(&u.Caller) {
		if c.CanSeeRule(operation.RoleNamed(h.Role)) {
			shown.Roles = append(shown.Roles, adminapi.Holder{
				Subject: h.Grant.Subject, Role: h.Role, On: h.On, Scopes: h.Lacking, When: policy.When(h.Role), Expires: adminapi.TimeAt(h.Grant.Expires),
			})
		}
	}
	if err := addCredentials(c, view, p, &shown); err != nil {
		return shown, info, err
	}
	if !u.Known() && shown.State == adminapi.UserUnknown && len(shown.Tokens)+len(shown.Connections) == 0 {
		return shown, info, lookup.ErrUnknownUser(r.User)
	}
	shown.Incomplete = hiddenLists(c)
	if shown.Incomplete["problems"] == nil {
		err = h.addProblems(ctx, c, p, &shown)
	}
	return shown, info, err
}

// hiddenLists returns the lists of a UserProfile of which the caller is not allowed to see all items.
func hiddenLists(c *operation.Call) map[string][]string {
	hidden, cluster := make(map[string][]string), record.Pattern{What: record.PatternCluster}
	for list, allowed := range map[string]bool{
		"roles":       c.CanSeeRule(record.Pattern{What: record.PatternRole, Prefix: true}),
		"sign_ins":    c.AllowedAny(cluster, adminapi.OpSignIns),
		"tokens":      c.AllowedAny(record.Pattern{What: record.PatternToken, Prefix: true}, adminapi.OpTokens, adminapi.OpToken),
		"connections": c.AllowedAny(operation.AllUpstreams, adminapi.OpConnections),
		"problems":    c.AllowedAny(cluster, adminapi.OpAudit),
	} {
		if !allowed {
			hidden[list] = []string{"you are not allowed to see all of them"}
		}
	}
	return hidden
}

// addCredentials adds the sign-ins, API tokens and connections that the caller is allowed to list.
func addCredentials(c *operation.Call, view *fsm.View, p record.Principal, shown *adminapi.UserProfile) error {
	live, err := authserver.SignInsOf(view, c.Now(), p)
	if err != nil {
		return err
	}
	for i := 0; i < len(live) && c.AllowedAny(record.Pattern{What: record.PatternCluster}, adminapi.OpSignIns); i++ {
		shown.SignIns = append(shown.SignIns, adminapi.SignInOf(&live[i]))
	}
	for t, err := range view.Tokens(0, "") {
		if err != nil {
			return err
		}
		if (t.Principal == p || slices.Contains(t.Creators, p)) && c.CanSeeToken(t.Name) && len(shown.Tokens) < adminapi.MaxListLimit {
			shown.Tokens = append(shown.Tokens, adminapi.TokenOf(&t))
		}
	}
	for u, err := range view.Upstreams(0, "") {
		if err != nil {
			return err
		}
		if u.Credential == "" || !c.AllowedAny(operation.UpstreamNamed(u.Alias), adminapi.OpConnections) {
			continue
		}
		t, err := useraccount.TargetOf(view, u.Alias, record.Principal{})
		if err != nil { // it uses no accounts
			continue
		}
		for stored, err := range upstreams.ConnectionsAt(view, &t.Credential, &p, nil) {
			if err != nil {
				return err
			}
			shown.Connections = append(shown.Connections, upstreams.ConnectionOf(t, &stored))
		}
	}
	return nil
}

func (h *Handlers) addProblems(ctx context.Context, c *operation.Call, p record.Principal, shown *adminapi.UserProfile) error {
	r := &adminapi.AuditRequest{Consistency: adminapi.Any, Limit: maxProblems}
	r.Since, r.User = adminapi.TimeOf(time.Now().Add(-problemsAge)), record.UserOf(p).String()
	r.Calls, r.Action, r.Outcome = true, record.MayCallTools, "failed,refused,tool_error,lost"
	page, _, err := h.Events.Audit(ctx, c, r)
	shown.Problems = append(shown.Problems, page.Items...)
	reasons := slices.Concat(page.Missing, page.Omitted)
	if page.Next != "" && len(page.Items) < maxProblems {
		reasons = append(reasons, "the search stopped at "+page.Searched.String())
	}
	if len(reasons) > 0 {
		shown.Incomplete["problems"] = reasons
	}
	return err
}

func (h *Handlers) disconnectUser(ctx context.Context, c *operation.Call, r *adminapi.DisconnectUserRequest) (none adminapi.RemovedConnections, info adminapi.Info, err error) {
	if err := operation.RejectOptions(r.WriteOptions, true, true, operation.Idempotent); err != nil {
		return none, info, err
	}
	if err := c.CheckAllowed(c.Route.Op.Name, r.About().Pattern()); err != nil { // on all upstreams
		return none, info, err
	}
	user, err := h.Names.UserNamed(ctx, c, r.User)
	if err == nil && user == nil {
		err = lookup.ErrNoUser
	}
	if err != nil {
		return none, info, err
	}
	removal, err := h.Connections.RemoveUser(ctx, *user, c.Proposer(&info))
	return upstreams.RemovedOf(removal), info, err
}
