package dispatch

import (
	"cmp"
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// ErrOutdated is the error of Send for a request that was not sent, because its rules changed while it
// waited for the upstream. Authorize the call and send it again.
var ErrOutdated = fault.New(fault.Unavailable, "the call was not sent, because its rules changed while it waited for the server").
	WithHint("try again").After(time.Second)

// checkBeforeSend covers the waits since the admission, and lets the upstream's client repeat the check
// after its own waits.
func (r *round) checkBeforeSend(ctx context.Context) (err error) {
	t, c := r.target, r.target.call
	c.secretsKnown = r.dispatcher.retainSecrets(ctx, r.by, t) && (c.secretsKnown || r.from == unsent && !mcp.IsRetry(r.request.Params()))
	r.by.CredentialObserver = (*credentialRecorder)(t)
	if c.driver != nil {
		if err = cmp.Or(c.canceled(), c.driver.BeforeSend(ctx)); t.usesUpstream() {
			r.by.Rechecker = r
		}
	}
	if err == nil && (r.from != unsent || r.grant != nil) {
		err = r.checkDestination()
	}
	return err
}

// Recheck implements upstream.Rechecker. It only detects a change. The next Send decides on the request, which
// can need an approval.
func (r *round) Recheck(ctx context.Context) error {
	c := r.target.call
	now, err := r.dispatcher.inspect(ctx, &r.by, r.target, nil)
	if err == nil && c.canceled() == nil && !c.abandoned.Load() && c.inspection.StillValid(ctx, now) && c.driver.Allowed(ctx) && r.sameUpstream() && (r.revision == 0 || !r.grant.ApproverBlocked()) {
		return nil
	}
	r.outdated.Store(true)
	return ErrOutdated
}

// sameUpstream reports whether the request was decided for the upstream's current record. A request that
// waits for a process is sent to whichever process the latest record starts.
func (r *round) sameUpstream() bool {
	u, err := r.dispatcher.lookup(r.target.server)
	return err == nil && !u.Disabled && r.checkDestination() == nil && (r.revision == 0 || r.revision == u.Revision)
}
