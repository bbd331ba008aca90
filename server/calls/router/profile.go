package router

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/server/base/bytecache"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

const (
	profileFor      = 30 * time.Second // lifetime of a cached profile
	maxProfileBytes = 4 << 20          // of the cache
	profileBytes    = 128              // of a profile without its results
)

// A profile is an upstream's self-description, cached for modern callers. It is immutable.
type profile struct {
	at         time.Time
	initialize []byte      // the result of initialize, or its equivalent
	discover   []byte      // the result of server/discover; nil for a legacy upstream
	version    mcp.Version // negotiated with the upstream
	serverInfo []byte      // nil if not reported
	personal   bool        // it can depend on the user
}

func (p *profile) modern() bool { return p.version.Modern() }

// profiles caches profiles by alias and upstream.Scope.
type profiles = bytecache.Cache[profileKey, *profile]

type profileKey struct{ alias, scope string }

// cachedProfile returns the caller's scope at an upstream, and its cached profile or nil.
func (r *Router) cachedProfile(alias string, caller upstream.Caller) (*profile, upstream.Scope, error) {
	scope, err := r.dispatcher.Scope(alias, caller)
	if err = cmp.Or(caller.Ticket.Check(), err); err != nil {
		return nil, scope, err
	}
	if known, ok := r.profiles.Get(profileKey{alias, scope.Key}); ok && time.Since(known.at) < profileFor {
		return known, scope, nil
	}
	return nil, scope, nil
}

// profile returns an upstream's profile, which is at most profileFor old.
func (r *Router) profile(ctx context.Context, alias string, caller upstream.Caller) (*profile, error) {
	known, scope, err := r.cachedProfile(alias, caller)
	if known != nil || err != nil {
		return known, err
	}
	caller.Modern = true
	// If this opens a session at a legacy upstream, later calls use that session.
	r.declare(&caller, caller.Capabilities, modernPath(mcp.NewestLegacy), false)
	opened, err := r.dispatcher.Open(ctx, caller, dispatch.ForUpstream(alias, false, nil))
	if err != nil {
		return nil, err
	}
	if catalog.IsMarked(opened.Initialize, r.host.Mark()) || catalog.IsMarked(opened.Discover, r.host.Mark()) {
		return nil, catalog.LeadsBack(alias)
	}
	p := profileOf(&opened)
	p.personal = scope.Personal
	size := profileBytes + bytecache.Strings(alias, scope.Key) + cap(p.initialize) + cap(p.discover)
	r.profiles.Replace(profileKey{strings.Clone(alias), scope.Key}, p, size)
	return p, nil
}

func profileOf(o *upstream.Opened) *profile {
	return &profile{
		at:         time.Now(),
		initialize: o.Initialize,
		discover:   o.Discover,
		version:    o.Version,
		serverInfo: mcp.Field(o.Initialize, "serverInfo"),
	}
}
