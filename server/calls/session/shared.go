package session

import (
	"bytes"
	"cmp"
	"context"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/bytecache"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// transportShared is the transport of a shared session, which belongs to no single client.
const transportShared = "shared"

// sharedCreateWait is how long callers wait for a leader to create their shared session.
const sharedCreateWait = 2 * time.Second

// After the creation of a shared session hits a session limit, it is not retried for rejectionTTL.
// maxRejectedBytes limits the cache of such failures.
const (
	rejectionTTL     = 10 * time.Second
	maxRejectedBytes = 1 << 20
)

// everyKey is rejected after the cluster has failed to create a session, so that not every caller waits
// for a leader. Existing sessions stay in use.
const everyKey = ""

// maxSharedBytes limits the shared session IDs that a node caches. Others are looked up in the
// replica on use.
const maxSharedBytes = 4 << 20

// sharedSessions caches the shared sessions that this node has used.
type sharedSessions struct {
	finding singleflight.Group

	ids  bytecache.Cache[string, string]    // key → client-facing session ID
	full bytecache.Cache[string, time.Time] // key → retry time, after a limit was hit
}

// recentlyRejected reports whether creating the session for key recently hit a limit.
func (c *sharedSessions) recentlyRejected(key string) bool {
	until, ok := c.full.Get(key)
	return ok && !time.Now().After(until)
}

func (c *sharedSessions) recordRejection(key string) {
	c.full.Replace(key, time.Now().Add(rejectionTTL), bytecache.Strings(key))
}

// Common returns the record ID and upstream state of the session that callers with the same
// capabilities share at the upstream alias. The session is shared by the callers of one holder of
// principal, or by all callers if principal is zero.
//
// Common creates the session if necessary, which counts against caller's creation rate. A shared
// session behaves like any other: it counts against the principal's limit, appears in lists, and
// expires, which closes its upstream session.
//
// Common returns the errors of Admit, Create and Get. An Overloaded error applies only to these
// capabilities.
func (s *Sessions) Common(ctx context.Context, caller, principal record.Principal, holder record.Holder, alias string, capabilities []byte) (recordID string, held *record.Attachment, err error) {
	l, err := s.sharedSession(ctx, caller, principal, holder, alias, capabilities)
	if err != nil {
		return "", nil, err
	}
	held, err = l.Attachment(alias)
	return l.Record.ID, held, err
}

// FindCommon is like Common, but creates no session. It returns nil if the upstream
// state does not exist or cannot be read.
func (s *Sessions) FindCommon(ctx context.Context, principal record.Principal, holder record.Holder, alias string, capabilities []byte) *record.Attachment {
	principal = sharedOwner(principal, alias)
	like := record.Session{Principal: principal, Holder: holder, Endpoint: alias, Capabilities: capabilities, Transport: transportShared}
	id, err := s.oldest(ctx, &like, raftnode.ReadOptions{Mode: raftnode.Any})
	if id == "" || err != nil {
		return nil
	}
	l, err := s.Get(ctx, id, principal)
	if err != nil {
		return nil
	}
	held, _ := l.Attachment(alias) // nil after an error
	return held
}

// sharedOwner returns the owner of the session that the callers of principal share; see Common.
func sharedOwner(principal record.Principal, alias string) record.Principal {
	return cmp.Or(principal, record.Principal{Issuer: record.NodeIssuer, Subject: alias})
}

func (s *Sessions) sharedSession(ctx context.Context, caller, principal record.Principal, holder record.Holder, alias string, capabilities []byte) (*Live, error) {
	principal = sharedOwner(principal, alias)
	like := record.Session{Principal: principal, Holder: holder, Endpoint: alias, Capabilities: capabilities, Transport: transportShared}
	key := principal.Issuer + "\x00" + principal.Subject + holder.Suffix() + "\x00" + alias + "\x00" + string(capabilities)
	if id, _ := s.shared.ids.Get(key); id != "" {
		if l, err := s.Get(ctx, id, principal); fault.Of(err) != fault.NotFound {
			return l, err
		}
	}
	if s.shared.recentlyRejected(key) {
		return nil, fault.New(fault.Overloaded, "no capacity for a shared session with %s", alias).After(rejectionTTL)
	}
	var (
		found any
		err   error
		asked bool
	)
	for !asked { // another caller's rate limit error does not apply to this caller
		found, err, _ = s.shared.finding.Do(key, func() (any, error) {
			asked = true
			return s.findOrCreate(context.WithoutCancel(ctx), caller, &like)
		})
		if fault.Of(err) != fault.Quota {
			break
		}
	}
	if fault.Of(err) == fault.Overloaded {
		s.shared.recordRejection(key)
	}
	if err != nil {
		return nil, err
	}
	id, _ := found.(string)
	s.shared.ids.Replace(key, id, bytecache.Strings(key, id))
	return s.Get(ctx, id, principal)
}

// findOrCreate returns the ID of the session that matches like, creating it if necessary. If
// several nodes create one concurrently, all use the oldest and the others expire.
func (s *Sessions) findOrCreate(ctx context.Context, caller record.Principal, like *record.Session) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, sharedCreateWait)
	defer cancel()
	id, err := s.oldest(ctx, like, raftnode.ReadOptions{Mode: raftnode.Any})
	if id != "" || err != nil {
		return id, err
	}
	if s.shared.recentlyRejected(everyKey) {
		return "", fault.New(fault.Unavailable, "cannot create a shared session: the last attempt failed").After(rejectionTTL)
	}
	if err := s.Admit(caller); err != nil {
		return "", err
	}
	id, err = s.Create(ctx, &Draft{
		Caller: exchange.Caller{Principal: like.Principal}, Protocol: mcp.NewestLegacy,
		Capabilities: like.Capabilities, Endpoint: like.Endpoint, Transport: like.Transport, Holder: like.Holder,
		KeepOthers: like.Principal.Issuer == record.NodeIssuer, // they belong to other callers
	})
	if fault.Of(err) == fault.Quota {
		return "", fault.New(fault.Overloaded, "%s has reached its session limit, and all sessions are in use", like.Principal.Subject).After(findRetry)
	}
	if err != nil {
		if ctx.Err() != nil {
			s.shared.recordRejection(everyKey)
		}
		return "", err
	}
	made, _ := parseSessionID(id)
	return s.oldest(ctx, like, raftnode.ReadOptions{Mode: raftnode.Any, MinIndex: made.index})
}

// oldest returns the ID of the oldest open session that matches like, or "" if none does.
func (s *Sessions) oldest(ctx context.Context, like *record.Session, o raftnode.ReadOptions) (string, error) {
	view, _, err := s.node.Read(ctx, o)
	if err != nil {
		return "", err
	}
	defer view.Close()
	var found record.Session
	for r, err := range view.SessionsByUser(0, like.Principal, "") {
		if err != nil {
			return "", err
		}
		same := r.Transport == like.Transport && r.Holder == like.Holder && r.Endpoint == like.Endpoint && bytes.Equal(r.Capabilities, like.Capabilities)
		if same && open(&r) && (found.ID == "" || cmp.Or(cmp.Compare(r.Created, found.Created), cmp.Compare(r.ID, found.ID)) < 0) {
			found = r
		}
	}
	if found.ID == "" {
		return "", nil
	}
	return formatSessionID(s.keys, found.ID, s.node.Timeline(), view.Meta().Index), nil
}
