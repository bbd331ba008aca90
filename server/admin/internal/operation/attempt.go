package operation

import (
	"context"
	"reflect"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// MaxConflictRetries limits the retries of a change that races with concurrent changes.
const MaxConflictRetries = 16

// Retried marks a write whose handler reads an object, and requires the revision that it has read unless the
// request requires one. The guard and the handler then run again after a concurrent change.
func (rt *Route) Retried() *Route {
	rt.retried = true
	return rt
}

// OneAtATime makes a node run the requests of rt in sequence. It is for patches of an object without a
// revision, whose concurrent changes the state machine cannot detect.
func (rt *Route) OneAtATime() *Route {
	rt.running = new(Slots)
	return rt
}

// sharesView reports whether the guard and the handler of rt read one view of the state. Other writes have no
// guard that reads the state, and many of them wait for changes that other parts of the cluster make.
func (rt *Route) sharesView() bool {
	guardReads := rt.Guard != nil && rt.Guard.Check != nil
	return rt.Op.Write && (guardReads || rt.retried || rt.storedBody != nil)
}

// RunPatched calls run, which guards and handles the request r. If r has a patch, RunPatched first merges it into
// the stored object. After a concurrent change, it repeats both for a patch and for a route that is
// [Route.Retried], unless r requires a revision.
func (c *Call) RunPatched(ctx context.Context, r Request, run func() error) error {
	_, options := optionsOf(reflect.ValueOf(r).Elem())
	if options == nil {
		return c.attempt(ctx, r, new(adminapi.WriteOptions), run)
	}
	if options.Patch != "" {
		sent, err := adminapi.EncodeRequest(r)
		if err != nil {
			return fault.New(fault.Internal, "cannot encode the request: %w", err)
		}
		c.sent = sent
	}
	if running := c.Route.running; running != nil && c.Plan == nil {
		if !running.Take(ctx, 1) {
			return fault.New(fault.Overloaded, "cannot run %s: this node is busy with other requests for it", c.Route.Op.Name).
				WithHint("try again").After(time.Second)
		}
		defer running.Release()
	}

	canRepeat := options.Patch != "" || c.Route.retried
	if !canRepeat || options.IfMatch != 0 || c.Plan != nil {
		return c.attempt(ctx, r, options, run)
	}
	for retries := 0; ; retries++ {
		options.IfMatch = 0
		err := c.attempt(ctx, r, options, run)
		if !isLostRace(err, options) || retries == MaxConflictRetries {
			return err
		}
	}
}

// attempt merges the patch of r, if it has one, and calls run. Both read the same view of the state.
func (c *Call) attempt(ctx context.Context, r Request, options *adminapi.WriteOptions, run func() error) error {
	// The draft of a plan changes only through its own steps.
	if c.Route.sharesView() && c.Plan == nil {
		state := c.State
		shared := &sharedView{replica: state.Replica}
		c.State = state.WithReplica(shared)
		defer func() {
			shared.release()
			c.State = state
		}()
	}
	if options.Patch != "" {
		if err := c.mergePatch(ctx, r, options); err != nil {
			return err
		}
	}
	return run()
}

// isLostRace reports whether err rejects an attempt because its object changed after the attempt read it.
func isLostRace(err error, options *adminapi.WriteOptions) bool {
	if fault.Of(err) == fault.Conflict {
		// Settings have no revision until their first write, which another request has made.
		return options.IfMatch == 0 && fault.As(err).Details["revision"] != ""
	}
	return fault.Of(err) == fault.Precondition
}
