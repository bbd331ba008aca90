package dispatch

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

// CanUse reports whether a caller is allowed to use anything of an upstream, directly or through a
// virtual server. Only such a caller can connect an account to it.
func CanUse(rules *access.Policy, view *fsm.View, c *exchange.Caller, alias string) (bool, error) {
	if VisibilityOf(rules, c, "").Reaches(alias) {
		return true, nil
	}
	for v, err := range view.Virtuals(0, "") {
		if err != nil {
			return false, err
		}
		if Includes(&v, alias) && VisibilityOf(rules, c, v.Name).Reaches(alias) {
			return true, nil
		}
	}
	return false, nil
}

// Includes reports whether a virtual server can have items of an upstream.
func Includes(v *record.Virtual, alias string) bool {
	return slices.ContainsFunc(v.Items, func(item record.VirtualItem) bool {
		of, err := record.ParsePattern(item.Of)
		return err == nil && of.MatchServer(alias)
	})
}
