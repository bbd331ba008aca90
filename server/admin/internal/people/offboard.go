package people

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/sessions"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/identity/authserver"
)

// responseReserve is the part of an operation's timeout that a cleanup leaves for the response.
const responseReserve = 500 * time.Millisecond

// holdings lists what a user holds.
type holdings struct {
	now time.Time // omits what has expired

	adminapi.Offboarded
	caller      *operation.Call
	user        record.User
	former      []record.User // see OtherIDs
	provisioned bool
	grants      []fsm.GrantID
	approvals   []record.ApprovalID
	tasks       []record.TaskID
	sessions    []string
	connections []record.Connection
}

func (h *Handlers) offboard(ctx context.Context, c *operation.Call, r *adminapi.OffboardRequest) (none adminapi.Offboarded, info adminapi.Info, err error) {
	if err := operation.RejectOptions(r.WriteOptions, true, true, operation.Idempotent); err != nil {
		return none, info, err
	}
	p, err := h.Names.ProviderUser(ctx, c, r.User)
	if err != nil {
		return none, info, err
	}
	before, info, err := h.holdingsOf(ctx, c, p)
	if err != nil {
		return none, info, err
	}
	command, err := h.offboardCommand(ctx, c, r, before)
	if err != nil {
		return none, info, err
	}
	before.DryRun = r.DryRun
	if r.DryRun {
		return before.Offboarded, info, nil
	}
	_, info, err = c.Propose(ctx, r.WriteOptions, r, command)
	if err != nil {
		return none, info, err
	}
	c.AwaitIndex(ctx, info.Index)
	c.AwaitRules(ctx, info.Index)
	before.Unfinished = h.removeHoldings(ctx, c, p, &info)
	return before.Offboarded, info, nil
}

// offboardCommand returns the one command that ends all access of a user. It has the checks of a block.
func (h *Handlers) offboardCommand(ctx context.Context, c *operation.Call, r *adminapi.OffboardRequest, held *holdings) (*fsm.ChangeAccess, error) {
	p := held.user.Principal
	if !held.user.Known() && !held.provisioned && !slices.ContainsFunc(held.former, func(u record.User) bool { return u.Known() }) && held.user.Revoked == 0 && len(held.grants)+len(held.Tokens)+len(held.Stopped)+len(held.connections)+len(held.sessions)+len(held.Managed) == 0 && !r.Force {
		e := lookup.ErrUnknownUser(r.User)
		return nil, e.WithHint("%s; to offboard this ID anyway, add --force (force: true)", e.Hint)
	}
	return h.Roles.Offboarding(ctx, c, p, held.grants, &r.OffboardSpec)
}

// holdingsOf finds everything by user, so that it misses nothing whose upstream is gone.
func (h *Handlers) holdingsOf(ctx context.Context, c *operation.Call, p record.Principal) (*holdings, adminapi.Info, error) {
	view, info, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return nil, info, err
	}
	defer view.Close()
	held := &holdings{
		now:    c.Now(),
		caller: c,
		User:   adminapi.Principal(p), Grants: []string{}, Tokens: []string{}, Connections: []string{}, Stopped: []string{}, Managed: []string{}, Unfinished: []string{},
	}
	former, err := h.Names.OtherIDs(view, p)
	if err == nil {
		former, err = lookup.WithGrantedSpellings(view, p, former)
	}
	if err == nil && c.Route.Op.Name == adminapi.OpReleaseAddress.String() { // the next user can have another spelling
		former, err = lookup.WithoutOtherAccounts(view, p, former)
	}
	if err != nil {
		return nil, info, err
	}
	for _, id := range append(former, p) { // p is last, so that held.user remains its record
		held.provisioned = held.provisioned || lookup.IsInDirectory(view, id)
		if held.user, err = view.UserOrNew(0, id); err == nil {
			err = cmp.Or(held.findGrants(view), held.findTokens(view), held.findCalls(view), held.findConnections(view), h.findSessions(ctx, view, held))
		}
		if err != nil {
			return nil, info, err
		}
		if id != p {
			held.former = append(held.former, held.user)
		}
	}
	subject := record.UserOf(p).String()
	if _, err := held.isManaged(view, record.ObjectID{Kind: record.KindBlock, Name: subject}, subject); err != nil {
		return nil, info, err
	}
	if err := held.findAccounts(view, append(former, p)); err != nil {
		return nil, info, err
	}
	n := &lookup.Resolver{Names: h.Names, Ctx: ctx, Call: c}
	if text := n.OtherClaimWarning(view, p); text != "" && c.Route.Op.Name != adminapi.OpReleaseAddress.String() {
		held.warn("%s", text)
	}
	held.Stopped = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(held.Stopped))), func(name string) bool { return slices.Contains(held.Tokens, name) })
	held.Stopped = append([]string{}, held.Stopped...) // never null in JSON
	held.Sessions, held.Tasks, held.Approvals = uint64(len(held.sessions)), uint64(len(held.tasks)), uint64(len(held.approvals))
	return held, info, nil
}

// findSessions adds the MCP sessions and the sign-ins of h.user.
func (h *Handlers) findSessions(ctx context.Context, view *fsm.View, held *holdings) error {
	p := held.user.Principal
	sessions, silent := h.Sessions.Store.List(ctx, view, session.Query{User: &p})
	for s, err := range sessions {
		if err != nil {
			return err
		}
		if s.State.Live() {
			held.sessions = append(held.sessions, s.ID)
		}
	}
	for _, node := range silent() {
		if text := "cannot list the sessions on node " + node + ": it did not respond"; !slices.Contains(held.Unfinished, text) {
			held.Unfinished = append(held.Unfinished, text)
		}
	}
	live, err := authserver.SignInsOf(view, held.now, p)
	held.SignIns += uint64(len(live))
	return err
}

// isManaged reports whether files declare an object, and lists it if they do.
func (h *holdings) isManaged(view *fsm.View, id record.ObjectID, shownAs string) (bool, error) {
	owned, err := view.Ownership(0, id)
	if id.Name = shownAs; owned.Owner != "" {
		h.Managed = append(h.Managed, fmt.Sprintf("%v (owner %s)", id, owned.Owner))
	}
	return owned.Owner != "", err
}

func (h *holdings) findGrants(view *fsm.View) error {
	for g, err := range view.Grants(0) {
		if err != nil {
			return err
		}
		if s, _ := record.ParseSubject(g.Subject); s != record.UserOf(h.user.Principal) && !lookup.OwnsAddress(&h.user, s) {
			continue
		}
		name := record.GrantName(g.Role, g.Subject)
		shown := name
		if lookup.HidesAddress(h.caller, g.Subject) {
			shown = g.Role + " to an email address of the user"
		}
		if managed, err := h.isManaged(view, record.ObjectID{Kind: record.KindGrant, Name: name}, shown); err != nil {
			return err
		} else if !managed {
			h.grants, h.Grants = append(h.grants, fsm.GrantID{Subject: g.Subject, Role: g.Role}), append(h.Grants, shown)
		}
	}
	return nil
}

func (h *holdings) findTokens(view *fsm.View) error {
	for t, err := range view.Tokens(0, "") {
		if err != nil {
			return err
		}
		if t.Principal != h.user.Principal {
			if slices.Contains(t.Creators, h.user.Principal) {
				h.Stopped = append(h.Stopped, t.Name)
			} else if h.actsAsAddress(&t) {
				h.warn("API token %s acts as %s, and keeps working; if it belongs to the user, run: mcpraft token revoke %[1]s", t.Name, t.Principal)
			}
		} else if managed, err := h.isManaged(view, record.ObjectID{Kind: record.KindToken, Name: t.Name}, t.Name); err != nil {
			return err
		} else if !managed {
			h.Tokens = append(h.Tokens, t.Name)
		}
	}
	return nil
}

// actsAsAddress reports whether t has an identity of its own that is spelled like an address of the user.
func (h *holdings) actsAsAddress(t *record.Token) bool {
	address := record.Subject{Kind: record.SubjectEmail, Issuer: h.user.Principal.Issuer, Name: record.FoldASCII(t.Principal.Subject)}
	return t.Principal.Issuer == record.TokenIssuer && record.IsEmail(address.Name) &&
		(address.Name == record.FoldASCII(h.user.Principal.Subject) || lookup.OwnsAddress(&h.user, address) && !lookup.HidesAddress(h.caller, address.String()))
}

func (h *holdings) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(h.Warnings, text) {
		h.Warnings = append(h.Warnings, text)
	}
}

// findAccounts warns of each upstream at which other users depend on an account of the user with the
// given IDs. An API token does not show whose account its holder has connected.
func (h *holdings) findAccounts(view *fsm.View, ids []record.Principal) error {
	for u, err := range view.Upstreams(0, "") {
		if err != nil {
			return err
		}
		of, err := operation.Optional(view.Credential(0, u.Credential))
		if err != nil {
			return err
		}
		shared, err := operation.Optional(view.Connection(0, record.ConnectionKey{Credential: u.Credential}))
		switch {
		case err != nil:
			return err
		case slices.Contains(ids, of.Login.Catalog):
			h.warn("upstream %s lists its tools with the user's account, which is disconnected; run: mcpraft upstreams login %[1]s --catalog", u.Alias)
		case !shared.ValidFor(&of) || shared.Login == 0:
		case slices.Contains(ids, shared.By):
			h.warn("all calls to upstream %s still use the account that the user connected; to replace it, run: mcpraft upstreams login %[1]s", u.Alias)
		case shared.By.Subject == "" || shared.By.Issuer == record.TokenIssuer:
			h.warn("upstream %s has a shared account of an unknown person; if it is the user's, run: mcpraft upstreams login %[1]s", u.Alias)
		}
	}
	return nil
}

func (h *holdings) findCalls(view *fsm.View) error {
	for _, state := range []record.ApprovalState{record.ApprovalPending, record.ApprovalApproved} {
		for a, err := range sessions.ApprovalsIn(view, h.now, state, 0) {
			if err != nil {
				return err
			}
			if a.Requester.Principal == h.user.Principal {
				h.approvals = append(h.approvals, a.ID)
			}
		}
	}
	var first record.TaskID
	for t, err := range view.TasksOfUser(0, h.user.Principal, first) {
		if err != nil {
			return err
		}
		if !sessions.FailIfRestored(view, &t) && t.Status.Active() && !t.IsClaim() {
			h.tasks = append(h.tasks, t.ID)
		}
	}
	return nil
}

func (h *holdings) findConnections(view *fsm.View) error {
	names := []string{record.IssuerCredential}
	for of, err := range view.Credentials(0, "") {
		if err != nil {
			return err
		}
		names = append(names, of.Name)
	}
	for _, name := range names {
		c, err := view.Connection(0, record.ConnectionKey{Credential: name, User: h.user.Principal})
		if fault.Of(err) == fault.NotFound {
			continue
		} else if err != nil {
			return err
		}
		if h.connections = append(h.connections, c); name != record.IssuerCredential {
			h.Connections = append(h.Connections, name)
		}
	}
	return nil
}

// removeHoldings removes what a user holds, except for grants, and returns the failures. The user must
// have lost all access, so that nothing is added afterward.
func (h *Handlers) removeHoldings(ctx context.Context, c *operation.Call, p record.Principal, info *adminapi.Info) (unfinished []string) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-responseReserve))
		defer cancel()
	}
	held, _, err := h.holdingsOf(ctx, c, p)
	if err != nil {
		return []string{"cannot list what the user holds: " + fault.As(err).Message}
	}
	check := func(action string, err error) {
		if kind := fault.Of(err); err == nil || kind == fault.NotFound || kind == fault.Conflict { // it has ended by itself
			return
		}
		if text := "cannot " + action + ": " + fault.As(err).Message; !slices.Contains(held.Unfinished, text) && len(held.Unfinished) < operation.MaxWarnings {
			held.Unfinished = append(held.Unfinished, text)
		}
	}
	propose := func(ctx context.Context, command fsm.Command) error {
		_, at, err := c.Propose(ctx, adminapi.WriteOptions{}, nil, command)
		if err == nil {
			*info = at
		}
		return err
	}
	for _, u := range held.former {
		check("end the credentials of another ID of the user", propose(ctx, &fsm.SignOutUser{User: u.Principal, All: true}))
	}
	for _, name := range held.Tokens {
		check("revoke a token", propose(ctx, &fsm.RevokeToken{Name: name}))
	}
	for batch := range slices.Chunk(held.approvals, fsm.MaxPurgeBatch) {
		check("cancel approvals", propose(ctx, &fsm.PurgeApprovals{Cancel: batch}))
	}
	for _, id := range held.tasks {
		check("cancel a task", propose(ctx, &fsm.EndTask{ID: id, Status: record.TaskCanceled, Reason: record.TaskByAdmin}))
	}
	for _, id := range held.sessions {
		_, _, err := h.Sessions.MoveSession(ctx, c, adminapi.WriteOptions{}, nil, id, record.Dead, record.EndedByAdmin)
		check("end a session", err)
	}
	if len(held.connections) > 0 {
		_, err = h.Connections.Remove(ctx, held.connections, propose)
		check("remove connections", err)
	}
	c.AwaitIndex(ctx, info.Index)
	info.Revision = 0
	return held.Unfinished
}
