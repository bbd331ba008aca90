package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

const (
	// firstStartTimeout is the startup timeout for a command that has not yet run on this node.
	// npx, uvx and docker run install the server first.
	firstStartTimeout = 10 * time.Minute

	// restartTimeout is the startup timeout for a command that has run before.
	restartTimeout = 30 * time.Second

	// startProgressInterval is the interval between progress notifications to a caller that waits
	// for a start.
	startProgressInterval = 3 * time.Second

	// startQueryTimeout is the timeout for querying another node about a start.
	startQueryTimeout = time.Second

	// longestLaunch is the time after which a launch no longer delays other launches. It is then probably waiting
	// for a file system.
	longestLaunch = 500 * time.Millisecond
)

// beginLaunch waits until fewer processes are being launched than this node has cores. The launchers of many
// sandboxes would otherwise leave the node too little CPU time to renew its lease. The caller must call end.
func (cs *childManager) beginLaunch(ctx context.Context) (end func(), err error) {
	select {
	case cs.launches <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	release := sync.OnceFunc(func() { <-cs.launches })
	timeout := time.AfterFunc(longestLaunch, release)
	return func() {
		timeout.Stop()
		release()
	}, nil
}

// startupTimeout returns the startup timeout of a process. It is at least the request timeout and
// the failover timeout in the upstream record.
func (up *upstream) startupTimeout(ran bool) time.Duration {
	limit := firstStartTimeout
	if ran {
		limit = restartTimeout
	}
	return max(limit, milliseconds(up.settings().RequestTimeout), milliseconds(up.settings().FailoverTimeout))
}

// errStillStarting ends one interval of the wait for a start.
var errStillStarting = errors.New("the process is still starting")

// awaitChild waits until the process for k has started or ctx ends. It reports progress to sink if
// m has a progress token.
func (up *upstream) awaitChild(ctx context.Context, k sessionKey, c *Caller, m *mcp.Message, sink Sink) error {
	s := up.acquireSession(k)
	defer s.release()
	if s.acceptsCalls() {
		return nil
	}
	defer trace.Wait(ctx, "the program to start").End(trace.Upstream, up.rec.Alias)
	for started, size := time.Now(), up.maxChildren(); !s.acceptsCalls(); {
		waiting, cancel := context.WithTimeoutCause(ctx, startProgressInterval, errStillStarting)
		_, err := s.ensureOpen(waiting, c, true)
		cancel()
		if !errors.Is(err, errStillStarting) {
			return err
		}
		if k.mode == modeShared && cmp.Or(up.ups.cached(up.rec.Alias), up).maxChildren() != size {
			return errNotHeld(up.claimName(k)) // route selects a process again
		}
		if sink != nil {
			p := processOf(up.ups.children.table.Slot(up.claimName(k)))
			up.reportStart(p.describeStart(), time.Since(started), m, sink)
		}
	}
	return nil
}

// reportStart sends a progress notification about a starting process to the caller of m.
func (up *upstream) reportStart(outlook string, waited time.Duration, m *mcp.Message, sink Sink) {
	token := mcp.Meta(m.Params(), mcp.MetaProgressToken)
	if token == nil {
		return
	}
	// Progress must increase and the process's own values start at 0 or 1, so use small values.
	params := mcp.WithField(nil, token, mcp.MetaProgressToken)
	params = mcp.WithField(params, fmt.Appendf(nil, "%.3f", waited.Seconds()/1000), "progress")
	params = mcp.WithField(params, mcp.Quote("upstream "+up.rec.Alias+" "+outlook), "message")
	sink.Notification(mcp.Notification(mcp.Progress, params))
}

// describeStart describes the state of a process that has not yet responded.
func (p *Process) describeStart() string {
	switch {
	case p.Starting == 0 && p.LastExit != "":
		return "is restarting after its process ended: " + p.LastExit
	case p.Starting == 0:
		return "is about to start"
	}
	text := fmt.Sprintf("is still starting, %d s", time.Since(time.UnixMilli(p.Starting)).Round(time.Second)/time.Second)
	if p.Said != "" {
		text += ": " + p.Said
	}
	return text
}

// startTimeoutError returns an explanatory error if a caller timed out because the claim's process
// has not finished starting. Otherwise it returns nil.
func (up *upstream) startTimeoutError(ctx context.Context, claim record.Claim) error {
	if !errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), startQueryTimeout)
	defer cancel()
	list, err := up.ups.Processes(ctx, claim.Node, up.rec.Alias)
	if err != nil {
		return nil //nolint:nilerr // the state of the process is unknown
	}
	_, slot, _ := record.ParseChildClaim(claim.Name)
	for _, p := range list {
		if p.Slot == slot && (p.Starting != 0 || p.PID == 0) {
			return fault.New(fault.Unavailable, "upstream %q %s", up.rec.Alias, p.describeStart()).
				WithHint("try again: startup continues in the background; see mcpraft upstreams logs %s", up.rec.Alias).
				WithDetail("upstream", up.rec.Alias).After(startProgressInterval)
		}
	}
	return nil
}

// startAdvice returns a suffix for the reason why the process for k did not start. It names the settings
// under which a server can fail here although it works in a client.
func (up *upstream) startAdvice(k sessionKey, proc *process.Process) (advice string) {
	const single = "; if the server allows only one instance, set "
	if proc.Eviction() != nil { // the reason is known
		return ""
	}
	switch {
	case up.ups.config.trial:
	case k.mode != modeShared && k.principal != record.Catalog:
		advice = single + "--isolation shared"
	case k.mode == modeShared && up.maxChildren() > 1:
		advice = single + "--pool-size 1"
	case up.settings().Recovery == record.RecoverTakeover:
		advice = single + "--recovery restart"
	}
	if text := up.passEnvAdvice(proc); text != "" {
		advice += "; " + text
	}
	return advice
}

// passEnvAdvice names the node's network variables that proc lacks, or returns "".
func (up *upstream) passEnvAdvice(proc *process.Process) string {
	names := proc.WithheldVariables()
	if len(names) == 0 || up.rec.Package != nil { // its runner passes variables only to downloads
		return ""
	}
	return "if the server needs the node's network settings, add to its command: pass_env: [" + strings.Join(names, ", ") + "]"
}
