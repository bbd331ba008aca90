package operation

import (
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

// shortLivedThreshold is the remaining lifetime below which the roles of an API token count as
// temporary. Every API token expires, so expiry alone cannot be the test.
const shortLivedThreshold = 24 * time.Hour

// TokenExpiry returns when the API token of a delegated administrator expires. It returns the
// zero time for other callers.
func (c *Call) TokenExpiry() time.Time {
	if c.Caller.Method == auth.MethodJWT || c.IsAdmin() {
		return time.Time{}
	}
	return c.Caller.Expires
}

func (c *Call) HasShortLivedToken() bool {
	expiry := c.TokenExpiry()
	return !expiry.IsZero() && expiry.Sub(c.Now()) < shortLivedThreshold
}

// DelegablePermissions returns the permissions that the caller is allowed to pass on.
func (c *Call) DelegablePermissions() *access.Rights {
	if c.HasShortLivedToken() {
		return new(access.Rights)
	}
	return c.Rights.Lasting()
}

// Require returns an error unless rights, a subset of the caller's permissions, include permission
// on the resource.
func (c *Call) Require(rights *access.Rights, permission string, on record.Pattern) error {
	if rights.MayAll(c.Act(permission, on)) {
		return nil
	}
	if err := c.CheckAllowed(permission, on); err != nil {
		return err
	}
	return NotDelegableError(permission + " on " + on.String())
}

func NotDelegableError(what string) error {
	return fault.New(fault.Forbidden, "permission denied: this change outlasts your access to %s", what).
		WithHint("it requires a role with no expiration, scope or condition, and no API token that expires within a day; to see your roles, run: mcpraft auth whoami")
}
