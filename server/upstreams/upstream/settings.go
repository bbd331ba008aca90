package upstream

import (
	"cmp"
	"reflect"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// settings holds the latest record of an upstream and the values derived from it. It is immutable.
type settings struct {
	record.Upstream
	checks   healthCheckConfig
	timeout  time.Duration // of a request
	outdated chan struct{} // closed when other settings replace these
}

func (u *Upstreams) newSettings(rec *record.Upstream) *settings {
	return &settings{
		Upstream: *rec, checks: newHealthCheckConfig(rec), outdated: make(chan struct{}),
		timeout: cmp.Or(milliseconds(rec.RequestTimeout), u.config.Timeout),
	}
}

// settings returns the current settings. Code must read the fields that can change in place from here.
func (up *upstream) settings() *settings { return up.latest.Load() }

// commandChanged reports whether a process may run an outdated definition of its command. The
// definition is not part of the record, so a client that changes it then writes the record again.
func (up *upstream) commandChanged() bool {
	if !up.processes {
		return false
	}
	now, _ := up.ups.hosting.programs.Command(&up.rec)
	if up.command.Sandbox.Protected.Includes(&now.Sandbox.Protected) { // another command was removed
		now.Sandbox.Protected = up.command.Sandbox.Protected
	}
	return up.startedOther.Load() || !reflect.DeepEqual(now, up.command)
}

// update applies rec to the running upstream. It returns false if old is no longer current.
func (up *upstream) update(old *settings, rec *record.Upstream) bool {
	next := up.ups.newSettings(rec)
	up.updating.Lock() // so that the pool ends up with the limits of the last update
	defer up.updating.Unlock()
	if !up.latest.CompareAndSwap(old, next) {
		return false
	}
	if rec.Pool != old.Pool {
		up.resizePool(&old.Upstream, rec)
	}
	if up.balancer != nil {
		up.balancer.rebuild(nil)
		up.balancer.requestComparison()
	}
	close(old.outdated)
	up.ups.children.requestFullReconcile() // a process or a standby may no longer be needed
	return true
}

// resizePool applies the pool settings of rec. Isolated processes beyond a lower limit keep running,
// because they hold their callers' state.
func (up *upstream) resizePool(old, rec *record.Upstream) {
	wanted := up.ups.newLimiter(rec)
	for _, s := range up.allSites() {
		if c, ok := s.client.(*httpclient.Client); ok {
			c.SetPool(wanted.httpPool())
		}
	}
	up.limiter.resize(wanted.limits())
	if up.processes && sharesChildren(rec) && maxChildrenOf(old) != maxChildrenOf(rec) {
		up.reconnectListeners() // the size determines which process serves a caller
	}
}
