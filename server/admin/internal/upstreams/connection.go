package upstreams

import (
	"context"
	"iter"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

func ConnectionOf(t *useraccount.Target, c *record.Connection) adminapi.Connection {
	shown := adminapi.ConnectionOf(c)
	shown.Upstream, shown.Catalog = t.Upstream.Alias, c.Key.User == t.Credential.Login.Catalog
	switch {
	case useraccount.Unusable(c), useraccount.IsRejected(c):
		shown.State = adminapi.ConnectionNeedsLogin
	case c.Refresh.Failures > 0:
		shown.State = adminapi.ConnectionRetrying
	default:
		shown.State = adminapi.ConnectionOK
	}
	return shown
}

func RemovedOf(r useraccount.Removal) adminapi.RemovedConnections {
	return adminapi.RemovedConnections{Removed: uint64(r.Removed), Revoked: uint64(r.Revoked)}
}

// upstreamLogin describes the accounts of an upstream, or returns nil if it uses none.
func (h *Handlers) upstreamLogin(view *fsm.View, u *adminapi.Upstream) (*adminapi.UpstreamLogin, error) {
	if u.Credential == "" {
		return nil, nil //nolint:nilnil // it uses none
	}
	c, err := operation.Optional(view.Credential(0, u.Credential))
	if err != nil || !c.HasConnections() {
		return nil, err
	}
	login := &adminapi.UpstreamLogin{Mode: loginMode(&c)}
	if c.Login.Personal {
		login.URL = h.Connections.Link(u.Alias)
	}
	login.Connected, _, err = useraccount.CatalogState(view, &c)
	login.Connected = login.Connected || c.Login.Personal && u.Transport == record.TransportREST // it is listed without an account
	return login, err
}

// hasOwnAccounts reports whether u has connections that no other upstream uses.
func hasOwnAccounts(view *fsm.View, u *record.Upstream) (bool, error) {
	of, err := operation.Optional(view.Credential(0, u.Credential))
	if err != nil || !of.HasConnections() {
		return false, err
	}
	for other, err := range view.Upstreams(0, "") {
		if err != nil || other.Alias != u.Alias && other.Credential == u.Credential {
			return false, err
		}
	}
	for _, err := range ConnectionsAt(view, &of, nil, nil) {
		return true, err
	}
	return false, nil
}

// ConnectionsAt lists the valid connections of a credential: the user's, or else all with a key greater than behind.
func ConnectionsAt(view *fsm.View, of *record.Credential, user *record.Principal, behind *record.ConnectionKey) iter.Seq2[record.Connection, error] {
	return func(yield func(record.Connection, error) bool) {
		if user != nil {
			c, err := view.Connection(0, record.ConnectionKey{Credential: of.Name, User: *user})
			if behind == nil && fault.Of(err) != fault.NotFound && (err != nil || c.ValidFor(of)) {
				yield(c, err)
			}
			return
		}
		for c, err := range view.Connections(0, of.Name, behind) {
			if (err != nil || c.ValidFor(of)) && !yield(c, err) {
				return
			}
		}
	}
}

func (h *Handlers) connections(ctx context.Context, c *operation.Call, r *adminapi.ConnectionsRequest) (adminapi.Page[adminapi.Connection], adminapi.Info, error) {
	user, err := h.Names.UserNamed(ctx, c, r.User)
	if err != nil {
		return adminapi.Page[adminapi.Connection]{}, adminapi.Info{}, err
	}
	// A cursor has the form ALIAS/ISSUER#SUBJECT.
	afterAlias, afterUser, _ := strings.Cut(r.After, "/")
	read := func(view *fsm.View) iter.Seq2[adminapi.Connection, error] {
		return func(yield func(adminapi.Connection, error) bool) {
			for u, err := range view.Upstreams(0, "") {
				if err == nil && (u.Credential == "" || u.Alias < afterAlias || r.Upstream != "" && u.Alias != r.Upstream || !c.CanSee(operation.UpstreamNamed(u.Alias))) {
					continue
				}
				var t *useraccount.Target
				if err == nil {
					t, err = useraccount.TargetOf(view, u.Alias, record.Principal{})
				}
				if fault.Of(err) == fault.Unsupported {
					continue
				} else if err != nil {
					yield(adminapi.Connection{}, err)
					return
				}
				var behind *record.ConnectionKey
				if u.Alias == afterAlias {
					behind = &record.ConnectionKey{Credential: u.Credential}
					behind.User.Issuer, behind.User.Subject, _ = strings.Cut(afterUser, "#")
				}
				for stored, err := range ConnectionsAt(view, &t.Credential, user, behind) {
					if !yield(ConnectionOf(t, &stored), err) {
						return
					}
				}
			}
		}
	}
	return operation.List(ctx, c, r.ReadOptions, r.Limit, read, operation.Listing[adminapi.Connection, adminapi.Connection]{
		Size: func(c *adminapi.Connection) int { return 2048 + len(strings.Join(c.Scopes, `","`)) },
		Show: func(c *adminapi.Connection) adminapi.Connection { return *c },
		On:   func(c *adminapi.Connection) record.Pattern { return operation.UpstreamNamed(c.Upstream) },
		Key: func(c *adminapi.Connection) string {
			if c.User == nil {
				return c.Upstream + "/"
			}
			return c.Upstream + "/" + c.User.Issuer + "#" + c.User.Subject
		},
	})
}

func (h *Handlers) removeConnections(ctx context.Context, c *operation.Call, r *adminapi.RemoveConnectionsRequest) (result adminapi.RemovedConnections, info adminapi.Info, err error) {
	if err := operation.RejectOptions(r.WriteOptions, true, true, operation.Idempotent); err != nil {
		return result, info, err
	}
	if r.All == (r.User != "") {
		return result, info, fault.New(fault.Invalid, "invalid request: must have either user or all")
	}
	user, err := h.Names.UserNamed(ctx, c, r.User)
	if err != nil {
		return result, info, err
	}
	found, info, err := findConnections(ctx, c, r.Alias, user)
	if err != nil {
		return result, info, err
	}
	removal, err := h.Connections.Remove(ctx, found, c.Proposer(&info))
	return RemovedOf(removal), info, err
}

// findConnections returns up to a page of an upstream's connections.
func findConnections(ctx context.Context, c *operation.Call, alias string, user *record.Principal) (found []record.Connection, info adminapi.Info, err error) {
	view, info, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return nil, info, err
	}
	defer view.Close()
	t, err := useraccount.TargetOf(view, alias, record.Principal{})
	if err != nil {
		return nil, info, err
	}
	found, err = firstConnections(view, &t.Credential, user)
	return found, info, err
}

// firstConnections returns the first page of ConnectionsAt.
func firstConnections(view *fsm.View, of *record.Credential, user *record.Principal) (found []record.Connection, err error) {
	for c, err := range ConnectionsAt(view, of, user, nil) {
		if found = append(found, c); err != nil || len(found) == adminapi.MaxListLimit {
			return found, err
		}
	}
	return found, nil
}

// guardRemoveConnections denies disconnecting the users of another team's upstream that has the same
// credential.
func guardRemoveConnections(d *objects.Delegate, r *adminapi.RemoveConnectionsRequest) error {
	named, err := operation.Optional(d.View.Upstream(0, r.Alias))
	if err != nil || named.Credential == "" {
		return err
	}
	for u, err := range d.View.Upstreams(0, "") {
		if err != nil {
			return err
		}
		if u.Credential == named.Credential && d.CheckAllowed(d.Route.Op.Name, operation.UpstreamNamed(u.Alias)) != nil {
			return fault.New(fault.Forbidden, "permission denied: %s uses the same connections", d.UpstreamCalled(u.Alias)).WithHint("ask an administrator to remove them")
		}
	}
	return nil
}
