package people

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/sessions"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/identity/authserver"
)

// This file has the find functions of the resources.

func (held *holdings) findGrants() (count int, err error) {
	for g, err := range held.view.Grants(0) {
		if err != nil {
			return 0, err
		}
		subject, _ := record.ParseSubject(g.Subject) // stored subjects are valid
		if subject != record.UserOf(held.user.Principal) && !lookup.OwnsAddress(&held.user, subject) {
			continue
		}
		count++
		name := record.GrantName(g.Role, g.Subject)
		shown := name
		if lookup.HidesAddress(held.Call, g.Subject) {
			shown = g.Role + " to an email address of the user"
		}
		managed, err := held.isManaged(record.ObjectID{Kind: record.KindGrant, Name: name}, shown)
		if err != nil {
			return 0, err
		}
		if !managed {
			held.grants = append(held.grants, fsm.GrantID{Subject: g.Subject, Role: g.Role})
			held.report.Grants = append(held.report.Grants, shown)
		}
	}
	return count, nil
}

func (held *holdings) findSignIns() (int, error) {
	live, err := authserver.SignInsOf(held.view, held.Call.Now(), held.user.Principal)
	held.report.SignIns += uint64(len(live))
	return len(live), err
}

func (held *holdings) findTokens() (count int, err error) {
	for t, err := range held.view.Tokens(0, "") {
		switch {
		case err != nil:
			return 0, err
		case t.Principal == held.user.Principal:
			count++
			managed, err := held.isManaged(record.ObjectID{Kind: record.KindToken, Name: t.Name}, t.Name)
			if err != nil {
				return 0, err
			}
			if !managed {
				held.report.Tokens = append(held.report.Tokens, t.Name)
			}
		case slices.Contains(t.Creators, held.user.Principal):
			count++
			held.report.Stopped = append(held.report.Stopped, t.Name)
		case held.actsAsAddress(&t):
			held.warn("API token %s acts as %s, and keeps working; if it belongs to the user, run: mcpraft token revoke %[1]s", t.Name, t.Principal)
		}
	}
	return count, nil
}

// actsAsAddress reports whether t has a separate identity that is spelled like an address of the user.
func (held *holdings) actsAsAddress(t *record.Token) bool {
	address := record.Subject{Kind: record.SubjectEmail, Issuer: held.user.Principal.Issuer, Name: record.FoldASCII(t.Principal.Subject)}
	if t.Principal.Issuer != record.TokenIssuer || !record.IsEmail(address.Name) {
		return false
	}
	if address.Name == record.FoldASCII(held.user.Principal.Subject) {
		return true
	}
	return lookup.OwnsAddress(&held.user, address) && !lookup.HidesAddress(held.Call, address.String())
}

func (held *holdings) findApprovals() (count int, err error) {
	for _, state := range []record.ApprovalState{record.ApprovalPending, record.ApprovalApproved} {
		for a, err := range sessions.ApprovalsIn(held.view, held.Call.Now(), state, 0) {
			if err != nil {
				return 0, err
			}
			if a.Requester.Principal == held.user.Principal {
				count++
				held.approvals = append(held.approvals, a.ID)
			}
		}
	}
	held.report.Approvals += uint64(count)
	return count, nil
}

// isRunning reports whether t is a task that can still be canceled.
func (held *holdings) isRunning(t *record.Task) bool {
	return !sessions.FailIfRestored(held.view, t) && t.Status.Active() && !t.IsClaim()
}

func (held *holdings) findTasks() (count int, err error) {
	var first record.TaskID
	for t, err := range held.view.TasksOfUser(0, held.user.Principal, first) {
		if err != nil {
			return 0, err
		}
		if held.isRunning(&t) {
			count++
			held.tasks = append(held.tasks, t.ID)
		}
	}
	held.report.Tasks += uint64(count)
	return count, nil
}

// findResults counts the ended tasks, and the claims of calls that run once.
func (held *holdings) findResults() (count int, err error) {
	var first record.TaskID
	for t, err := range held.view.TasksOfUser(0, held.user.Principal, first) {
		if err != nil {
			return 0, err
		}
		if !held.isRunning(&t) {
			count++
		}
	}
	return count, nil
}

func (held *holdings) findSessions() (count int, err error) {
	user := held.user.Principal
	all, silent := held.handlers.Sessions.Store.List(held.Ctx, held.view, session.Query{User: &user})
	for s, err := range all {
		if err != nil {
			return 0, err
		}
		if s.State.Live() {
			count++
			held.sessions = append(held.sessions, s.ID)
		}
	}
	for _, node := range silent() {
		held.addUnfinished("cannot list the sessions on node " + node + ": it did not respond")
	}
	held.report.Sessions += uint64(count)
	return count, nil
}

func (held *holdings) findAccounts() (count int, err error) {
	names := []string{record.IssuerCredential}
	for credential, err := range held.view.Credentials(0, "") {
		if err != nil {
			return 0, err
		}
		names = append(names, credential.Name)
	}
	for _, name := range names {
		connection, err := held.view.Connection(0, record.ConnectionKey{Credential: name, User: held.user.Principal})
		if fault.Of(err) == fault.NotFound {
			continue
		}
		if err != nil {
			return 0, err
		}
		count++
		held.connections = append(held.connections, connection)
		if name != record.IssuerCredential {
			held.report.Connections = append(held.report.Connections, name)
		}
	}
	return count, nil
}

// warnOfSharedAccounts warns of each upstream at which other users depend on an account of the user with the
// given IDs. An API token does not show whose account its holder has connected.
func (held *holdings) warnOfSharedAccounts(ids []record.Principal) error {
	for u, err := range held.view.Upstreams(0, "") {
		if err != nil {
			return err
		}
		credential, err := operation.Optional(held.view.Credential(0, u.Credential))
		if err != nil {
			return err
		}
		shared, err := operation.Optional(held.view.Connection(0, record.ConnectionKey{Credential: u.Credential}))
		switch {
		case err != nil:
			return err
		case slices.Contains(ids, credential.Login.Catalog):
			held.warn("upstream %s lists its tools with the user's account, which is disconnected; run: mcpraft upstreams login %[1]s --catalog", u.Alias)
		case !shared.ValidFor(&credential) || shared.Login == 0:
		case slices.Contains(ids, shared.By):
			held.warn("all calls to upstream %s still use the account that the user connected; to replace it, run: mcpraft upstreams login %[1]s", u.Alias)
		case shared.By.Subject == "" || shared.By.Issuer == record.TokenIssuer:
			held.warn("upstream %s has a shared account of an unknown person; if it is the user's, run: mcpraft upstreams login %[1]s", u.Alias)
		}
	}
	return nil
}

func (held *holdings) findProcesses() (count int, err error) {
	owner := record.OwnerOf(held.user.Principal)
	for claim, err := range held.view.Claims(record.ChildPrefix) {
		if err != nil {
			return 0, err
		}
		alias, slot, ok := record.ParseChildClaim(claim.Name)
		if ok && record.SlotOwner(slot) == owner {
			count++
			held.report.Processes = append(held.report.Processes, adminapi.UserProcess{Upstream: alias, Node: claim.Node})
		}
	}
	return count, nil
}

// discardCommand returns the command that deletes all files of one ID.
func (held *holdings) discardCommand(id record.Principal) string {
	return shell.Join("mcpraft", "upstreams", "files", "--user", held.ShortID(id), "--discard")
}

func (held *holdings) findHomes() (count int, err error) {
	discard := held.discardCommand(held.user.Principal)
	for files, err := range held.view.AllFiles(0, "", "") {
		if err != nil {
			return 0, err
		}
		if files.ID.User == held.user.Principal && files.Node != "" {
			count++
			held.report.Homes = append(held.report.Homes, adminapi.UserHome{Upstream: files.ID.Alias, Node: files.Node, Discard: discard})
		}
	}
	return count, nil
}

func (held *holdings) findTaints() (count int, err error) {
	now := record.LogTimeAt(held.Call.Now())
	for taints, err := range held.view.TaintedCallers(0, &held.user.Principal, "") {
		if err != nil {
			return 0, err
		}
		count += len(taints.Live(now))
	}
	return count, nil
}
