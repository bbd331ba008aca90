package portal

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

// Files holds the parts of a node that the Files tab needs.
type Files struct {
	Homes      *homes.Browser
	Guardrails *guardrail.Guardrails
	Audit      *audit.Log
}

// homeAt returns the ID of the user's home at an upstream. A delegate cannot sign in to the portal, so the holder is
// never widened to that of the delegate's user.
func (v *visit) homeAt(alias string) record.FilesID {
	return record.FilesID{Alias: alias, User: v.caller.Principal, Holder: v.caller.Holding.Holder}
}

// hasFilesAt reports whether the user has a home at u, and is allowed to know that u exists.
func (v *visit) hasFilesAt(view *fsm.View, u *record.Upstream) (bool, error) {
	if u.Files != record.FilesKeep || u.SessionMode != record.ModePerPrincipal {
		return false, nil
	}
	home, err := view.Files(0, u.Alias, v.homeAt(u.Alias).Owner())
	if err != nil || !homes.Browsable(&home) {
		return false, err
	}
	return dispatch.CanUse(v.access.Now(), view, &v.caller, u.Alias)
}

// authorizeFiles returns an error unless the user can list and download files at an upstream now. The node with the
// home also checks for shared keys, because only that node knows its command.
func (v *visit) authorizeFiles(alias string) error {
	var u record.Upstream
	var found bool
	err := v.read(func(view *fsm.View) (err error) {
		u, err = view.Upstream(0, alias)
		if fault.Of(err) == fault.NotFound {
			return nil
		}
		if err != nil {
			return err
		}
		found, err = v.hasFilesAt(view, &u)
		return err
	})
	if err != nil {
		return err
	}
	if !found { // the same error for a server that exists, so that the page reveals nothing
		return fault.New(fault.Forbidden, "you have no files at %s, or no access to that server", alias).
			WithHint("check that you are signed in as the user of your MCP client")
	}

	lists, err := v.catalog.Current(v.r.Context())
	if err != nil {
		return err
	}
	if err := dispatch.CheckWholeServer(v.access.Now(), lists, &v.caller, &u); err != nil {
		return err
	}
	switch u.Downloads {
	case record.DownloadsOn:
		return nil
	case record.DownloadsOff:
		return homes.ErrDownloadsOff(alias, "an administrator has turned them off")
	}
	guardrails, err := v.c.Node.Files().Guardrails.Now(v.r.Context())
	if err != nil {
		return err
	}
	if guardrails.Inspect(guardrail.Call{Caller: &v.caller, Server: alias}) != nil {
		return homes.ErrDownloadsOff(alias, "a download would bypass a guardrail")
	}
	return nil
}

// reauthorizeFiles repeats the checks of the session and of authorizeFiles.
func (v *visit) reauthorizeFiles(ctx context.Context, alias string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	later := *v
	later.r = v.r.WithContext(ctx)
	var err error
	later.caller, err = later.identify(v.session.Credentials, v.session.Start)
	if err != nil {
		return err
	}
	if later.homeAt(alias) != v.homeAt(alias) {
		return fault.New(fault.Forbidden, "your credentials have passed to another holder").WithHint("sign in again")
	}
	return later.authorizeFiles(alias)
}

// fileAccess returns the audit record of the request, whose parameter path names a file or a directory.
func (v *visit) fileAccess(alias string) *audit.FileAccess {
	request := *v.request
	request.Caller = v.caller
	return &audit.FileAccess{Request: &request, Endpoint: root, Began: time.Now(), Upstream: alias, Path: v.r.FormValue("path")}
}

// Limits on the downloads and listings that run on one node.
const (
	maxTransfers        = 32
	maxTransfersPerUser = 4
)

// A transferLimit counts running downloads and listings. The zero value is ready for use.
type transferLimit struct {
	mu     sync.Mutex
	total  int
	byUser map[record.Principal]int
}

// acquire counts a transfer of user. Call release when it has ended.
func (l *transferLimit) acquire(user record.Principal) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byUser[user] >= maxTransfersPerUser {
		return fault.New(fault.Overloaded, "cannot read your files: you already have %d downloads running", maxTransfersPerUser).
			WithHint("try again when one of them has finished")
	}
	if l.total >= maxTransfers {
		return fault.New(fault.Overloaded, "cannot read your files: this node already has %d downloads running", maxTransfers).
			WithHint("try again in a minute")
	}
	if l.byUser == nil {
		l.byUser = make(map[record.Principal]int)
	}
	l.byUser[user]++
	l.total++
	return nil
}

func (l *transferLimit) release(user record.Principal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total--
	l.byUser[user]--
	if l.byUser[user] == 0 {
		delete(l.byUser, user)
	}
}
