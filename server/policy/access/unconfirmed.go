package access

import (
	"slices"

	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// NeedsConfirmation reports whether a confirmation of its user's groups would give the API token of c access to
// act, which is denied now.
func (p *Policy) NeedsConfirmation(c *exchange.Caller, act *Act) bool {
	if !c.Limited || len(c.Confirmation().ExpiredGroups) == 0 {
		return false
	}
	user := *c.TokenUser()
	user.Groups = slices.Concat(user.Groups, c.Confirmation().ExpiredGroups)
	confirmed := *c
	confirmed.Inherited = []exchange.Caller{user.Identified()}
	confirmed = confirmed.Identified()
	rights := p.Of(&confirmed)
	if rights.May(act).OK {
		return true
	}
	return rights.MaySome(act) != "" && p.Of(c).MaySome(act) == ""
}
