package access

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// Expiries holds each of a caller's roles separately, with the time at which its grant expires.
type Expiries []expiringRights

type expiringRights struct {
	*Rights
	expires record.LogTime // 0 if never
}

// Expiries returns the Expiries of c, which are empty if roles are not enforced.
func (p *Policy) Expiries(c *exchange.Caller) (list Expiries) {
	if c.Limited {
		c = c.TokenUser()
	}
	if p.Of(c).Mode != record.AccessEnforce {
		return nil
	}
	for h, grant := range p.rolesOf(c) {
		if !p.inEffect(&h, grant) {
			continue
		}
		var expires record.LogTime // a role of a token lasts as long as the token
		if grant != nil {
			expires = grant.Expires
		}
		list = append(list, expiringRights{&Rights{roles: []heldRole{h}, listed: p.listed}, expires})
	}
	return list
}

// Of returns when the caller loses the last role for an upstream, or 0 if no such time is set. via is
// the virtual server that the client uses, or "".
func (e Expiries) Of(server, via string) (last record.LogTime) {
	for _, r := range e {
		if !r.Reaches(server, via) {
			continue
		}
		if r.expires == 0 {
			return 0
		}
		last = max(last, r.expires)
	}
	return last
}
