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
	"github.com/mcpraft/mcpraft/server/base/exchange"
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
	policy := c.Access.Now()
	query := r.Query[strings.Index(r.Query, "#")+1:] // omits the issuer of an ID
	matching := func(view *fsm.View) iter.Seq2[listedUser, error] {
		named, err := namedUsersMatching(view, query)
		if err != nil {
			return func(yield func(listedUser, error) bool) { yield(listedUser{}, err) }
		}
		cursor := string(behind)
		named = slices.DeleteFunc(named, func(u fsm.NamedUser) bool { return isDirectoryCursor(cursor) || u.Cursor() <= cursor })
		return h.withNamedUsers(view, named, searchUsers(ctx, view, query, cursor))
	}
	return operation.List(ctx, c, r.ReadOptions, r.Limit, matching, operation.Listing[listedUser, adminapi.User]{
		Size: func(u *listedUser) int {
			return 256 + 2*len(u.cursor) + len(strings.Join(u.Caller.Groups, `","`)) + u.ProvisioningSize()
		},
		Show: func(u *listedUser) adminapi.User { return u.Shown(policy) },
		On:   func(*listedUser) record.Pattern { return r.About().Pattern() },
		Key:  func(u *listedUser) string { return base64.RawURLEncoding.EncodeToString([]byte(u.cursor)) },
	})
}

func (h *Handlers) user(ctx context.Context, c *operation.Call, r *adminapi.UserRequest) (shown adminapi.UserProfile, info adminapi.Info, err error) {
	id, err := h.Names.Person(ctx, c, r.User)
	if err != nil {
		return shown, info, err
	}
	policy, _, err := c.Rules(ctx, r.ReadOptions)
	if err != nil {
		return shown, info, err
	}
	n, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return shown, info, err
	}
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Linearizable)
	if err != nil {
		return shown, info, err
	}
	defer view.Close()
	u, err := h.readPerson(view, id)
	if err != nil {
		return shown, info, err
	}
	held, err := h.findHoldings(n, view, id, nil)
	if err != nil {
		return shown, info, err
	}
	shown = adminapi.UserProfile{
		User:        u.Shown(policy),
		Issuer:      h.Names.IssuerName(id.Issuer),
		Roles:       []adminapi.Holder{},
		SignIns:     []adminapi.SignIn{},
		Tokens:      []adminapi.Token{},
		Connections: []adminapi.Connection{},
		Problems:    []adminapi.AuditRow{},
		Incomplete:  make(map[string][]string),
	}
	if !u.Known() && shown.State == adminapi.UserUnknown && held.isEmpty() {
		return shown, info, lookup.ErrUnknownUser(r.User)
	}
	shown.Remarks, err = h.Names.ClaimRemarks(view, &u)
	if err != nil {
		return shown, info, err
	}
	if len(u.Caller.Confirmation().ExpiredGroups) > 0 {
		shown.Remarks = append(shown.Remarks, exchange.UnconfirmedGroupsDoubt)
	}
	if len(u.Caller.Inherited) > 0 {
		shown.RestrictingGroups = u.Caller.Inherited[0].Groups
	}
	if b := policy.StoredBlock(&u.Caller); b != nil && c.CanSeeRule(operation.SubjectNamed(b.Subject)) {
		shown.Block = new(adminapi.BlockOf(b))
	}
	if shown.EmailVerified && !shown.OwnsEmail {
		if owner, _ := view.AddressOwner(0, record.AddressOf(id.Issuer, shown.Email)); owner.Subject != "" { // ReadUser has read it
			shown.EmailOwner = new(adminapi.Principal(owner))
		}
	}
	if err := held.show(&shown); err != nil {
		return shown, info, err
	}
	readsAudit := c.AllowedAny(record.Pattern{What: record.PatternCluster}, adminapi.OpAudit)
	markHidden(&shown, "problems", readsAudit)
	if readsAudit {
		err = h.addProblems(ctx, c, id, &shown)
	}
	return shown, info, err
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
