package roles

import (
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// An identity is the caller whose access is checked.
type identity struct {
	who     string // in the notation of rules
	caller  exchange.Caller
	other   bool                 // the request names the caller
	denial  adminapi.Explanation // has a Why if the gateway accepts none of the caller's requests
	warning string               // set if the user was never seen
}

// identify returns the identity that as describes, or the sender of the request if as is nil.
func (q *permissionQuery) identify(as *adminapi.Somebody) (id *identity, err error) {
	id = &identity{who: callerNamed(&q.Call.Caller), caller: q.Call.Caller, other: as != nil}
	if as != nil {
		if id.who, id.caller, err = resolveCaller(q.Resolver, as); err != nil {
			return nil, err
		}
		id.warning = q.UnknownUserWarning(id.who, "apply to", "--as")
	} else if q.act.Remote = q.Call.Remote; id.caller.Limited { // the user can have other permissions
		id.who = operation.TokenNamed(id.caller.Token).String()
	}
	id.denial, err = q.explainDirectory(id.who, &id.caller, as)
	if err != nil || id.denial.Why != "" || as == nil || q.policy.Blocked(&id.caller) != nil {
		return id, err
	}
	if isTokenless(&id.caller) {
		id.denial.Why = id.who + " has no valid API token"
	}
	if as.Token == "" {
		return id, nil
	}
	return id, q.Read(func(view *fsm.View) error {
		t, err := view.Token(0, as.Token)
		if err == nil && isRevoked(q.Resolver, &t) {
			id.denial.Why = id.who + " ended when all tokens of its user were revoked"
		} else if q.Call.HasPassed(adminapi.TimeAt(t.Expires)) {
			id.denial.Why = id.who + " expired at " + adminapi.TimeAt(t.Expires).String()
		}
		return err
	})
}
