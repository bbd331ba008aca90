package upstream

import (
	"cmp"
	"reflect"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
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

// settings returns the current settings.
func (up *upstream) settings() *settings { return up.latest.Load() }

// fixedFields returns rec without the fields that can change while the upstream runs. Code must read
// those fields from upstream.settings. A change to any other field, including a field that is added
// to the record later, replaces the upstream.
func fixedFields(rec record.Upstream) record.Upstream {
	rec.Revision, rec.Updated = 0, 0
	rec.WithholdIncompatible = false
	rec.Metadata, rec.Pin, rec.Cache = nil, "", nil
	rec.RequestTimeout, rec.FailoverTimeout, rec.Pool.Timeout = 0, 0, 0
	if rec.Transport == record.TransportStdio {
		rec.HealthCheck, rec.Recovery = record.HealthCheck{}, ""
		rec.Pool.KeepAlive, rec.Pool.Size, rec.Pool.MaxOverflow = 0, 0, 0 // see canUpdate
	}
	return rec
}

// canUpdate reports whether an upstream can change from the record old to rec without closing its
// processes, sessions and connections.
func canUpdate(old, rec *record.Upstream) bool {
	if !reflect.DeepEqual(fixedFields(*old), fixedFields(*rec)) {
		return false
	}
	if rec.Transport != record.TransportStdio {
		return true
	}
	// The size of a shared pool determines which process serves a caller. A smaller isolated pool
	// may have too many processes.
	before, after := maxChildrenOf(old), maxChildrenOf(rec)
	return after == before || after > before && !sharesChildren(rec)
}

// commandChanged reports whether a process may run an outdated definition of its command. The
// definition is not part of the record, so a client that changes it then writes the record again.
func (up *upstream) commandChanged() bool {
	if !up.stdio() {
		return false
	}
	now, _ := up.ups.config.Children.Command(up.rec.Command)
	return up.startedOther.Load() || !reflect.DeepEqual(now, up.command)
}

// update applies rec to the running upstream. It returns false if old is no longer current.
func (up *upstream) update(old *settings, rec *record.Upstream) bool {
	next := up.ups.newSettings(rec)
	up.limiter.mu.Lock() // so that the limiter ends up with the timeout of the last update
	defer up.limiter.mu.Unlock()
	if !up.latest.CompareAndSwap(old, next) {
		return false
	}
	up.limiter.waitTimeout = poolWait(rec.Pool)
	close(old.outdated)
	up.ups.children.requestReconcile() // a standby may no longer be needed
	return true
}
