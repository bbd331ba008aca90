package upstream

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// openFor implements Open, after the call has a slot in the pool.
func (up *upstream) openFor(ctx context.Context, c *Caller) (Opened, error) {
	p, err := up.acquirePath(ctx, c, false)
	if err != nil {
		return Opened{}, err
	}
	defer p.release(ctx)
	if p.session == nil {
		return up.openedModern(ctx, p.era), nil
	}
	st := p.state
	if st.initializeResult == nil && !p.session.key.belongsTo(c) {
		if st, err = p.session.withInitializeResult(ctx, c, st); err != nil {
			return Opened{}, err
		}
	}
	if st.initializeResult == nil {
		// Another node opened this session, so its initialize result is not known here. Open a new
		// session.
		p.session.markLost(ctx, st)
		if st, err = p.session.ensureOpen(ctx, &Caller{Principal: c.Principal, Session: c.Session, Capabilities: c.Capabilities, ClientInfo: c.ClientInfo, Version: c.Version, Request: c.Request, holder: c.holder, account: c.account}, false); err != nil {
			return Opened{}, err
		}
	}
	opened := Opened{Initialize: st.initializeResult, Discover: st.discover, Version: st.version, Modern: st.version.Modern()}
	e := up.era.Load()
	opened.Dual = !opened.Modern && !up.processes && e != nil && e.modern
	if p.session.key.belongsTo(c) {
		opened.Session, opened.Cookies, opened.Login = st.id, st.cookies(), up.login()
		opened.Site, opened.Replica, opened.Address = uint8(st.site.urlIndex()), uint64(st.site.replicaID()), st.site.address
	}
	return opened, nil
}

// openedModern returns the result of server/discover, refreshing it if it is stale.
func (up *upstream) openedModern(ctx context.Context, e *era) Opened {
	if e.discover == nil || time.Since(e.detectedAt) > discoverTTL {
		if fresh, err := up.probing.do(ctx, func() (*era, error) { return up.probe(ctx, e) }); err == nil && fresh != nil && fresh.modern {
			up.setEra(fresh)
			e = fresh
		}
	}
	return Opened{Initialize: e.initializeResult(up.rec.Alias), Discover: e.discover, Modern: true, Version: e.version}
}

// initializeResult synthesizes the initialize result of a modern upstream.
func (e *era) initializeResult(alias string) []byte {
	result := mcp.WithField(nil, mcp.Quote(string(e.version)), "protocolVersion")
	for _, name := range []string{"capabilities", "serverInfo", "instructions"} {
		value := mcp.Field(e.discover, name)
		switch {
		case name == "capabilities" && value == nil:
			value = []byte("{}")
		case name == "serverInfo" && value == nil:
			value = mcp.Meta(e.discover, mcp.MetaServerInfo)
		}
		if name == "serverInfo" && value == nil {
			value = mcp.WithField(mcp.WithField(nil, mcp.Quote(alias), "name"), mcp.Quote("0"), "version")
		}
		if value != nil {
			result = mcp.WithField(result, value, name)
		}
	}
	return result
}
