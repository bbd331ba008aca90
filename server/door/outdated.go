package door

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// ErrOutdated is the error of Send for a request that was not sent, because its rules changed while it
// waited for the upstream. Authorize the call and send it again.
var ErrOutdated = fault.New(fault.Unavailable, "the call was not sent, because its rules changed while it waited for the server").
	WithHint("try again").After(time.Second)

// A rechecker is a Target as an upstream.Rechecker.
type rechecker Target

// Recheck only detects a change. The next Send decides on the request, which can need an approval.
func (r *rechecker) Recheck(ctx context.Context) error {
	t, c := (*Target)(r), r.call
	now, err := c.door.inspect(ctx, &c.by, t, nil)
	if err == nil && !c.abandoned.Load() && c.inspection.StillValid(ctx, now) && c.driver.Allowed(ctx) && r.sameUpstream() && r.stillApproved() {
		return nil
	}
	c.outdated.Store(true)
	return ErrOutdated
}

// sameUpstream reports whether the request was decided for the upstream's current record. A request that
// waits for a process is sent to whichever process the latest record starts.
func (r *rechecker) sameUpstream() bool {
	c := r.call
	u, err := c.door.lookup(r.server)
	approved := c.approvedRevision.Load()
	return err == nil && !u.Disabled && c.canGoTo(destinationOf(&u)) && (approved == 0 || approved == u.Revision)
}

func (r *rechecker) stillApproved() bool {
	return r.call.approvedRevision.Load() == 0 || !r.call.grant.Load().ApproverBlocked()
}
