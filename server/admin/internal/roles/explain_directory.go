package roles

import (
	"cmp"
	"fmt"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// explainDirectory returns the denial of a caller whom the directory locks out, without a Why if there is none.
// In any case, it sets Provisioning if the sender of the request is allowed to see that.
func (q *permissionQuery) explainDirectory(who string, c *exchange.Caller, as *adminapi.Somebody) (e adminapi.Explanation, err error) {
	e = adminapi.Explanation{Who: who, On: q.act.On.String(), Mode: q.policy.Settings.Mode.String()}
	seesUsers := as == nil || q.Call.CheckReadsUsers() == nil
	if seesUsers && c.Principal.Subject != "" {
		err = q.Read(func(view *fsm.View) error {
			u, err := q.Names.Binder.DirectoryUser(view, c.Principal, c.FormerIDs)
			e.Provisioning = q.Names.ProvisioningOf(&u, c)
			return err
		})
	}
	for i := 0; e.Provisioning != nil && as != nil && len(as.Groups) > 0 && i < len(e.Provisioning.Groups); i++ {
		e.Provisioning.Groups[i].Source = adminapi.GroupFromRequest
	}
	l := q.policy.Lockout(c)
	switch user := q.Short(record.UserOf(l.User).String()); {
	case l.Denies():
		if l.User != c.Principal {
			user += ", a creator of " + who
		}
		reason, next := l.Explain(user)
		if l.Standing == exchange.Deactivated && q.Names.IssuerName(l.User.Issuer) != "" && !q.Names.Provisions(l.User.Issuer) {
			next, e.Next = "the issuer no longer uses SCIM", []string{"mcpraft auth unblock " + shell.Quote(q.ShortID(l.User))}
		}
		e.Why = reason + "; " + next
	case as != nil && q.Names.Binder.Excludes(c):
		e.Why = fmt.Sprintf("%s is in no group that require or login.require of issuer %s names, so the gateway rejects the user's tokens", q.Short(who), q.Names.IssuerName(c.Principal.Issuer))
	}
	return e, err
}

// withoutLockedOut removes the grants to single users whom the directory denies.
func (q *permissionQuery) withoutLockedOut(list []adminapi.Holder) (kept []adminapi.Holder, err error) {
	for _, h := range list {
		c := userNamed(q.Resolver, h.Subject)
		if c.Principal.Subject != "" {
			err = cmp.Or(err, q.Bind(&c))
		}
		if !c.Lockout(nil).Denies() && !q.Names.Binder.Excludes(&c) {
			kept = append(kept, h)
		}
	}
	return kept, err
}
