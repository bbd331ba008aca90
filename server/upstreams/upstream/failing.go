package upstream

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	// A failing URL without a health check is probed on demand, at most once per recoveryProbeInterval.
	// Failing waits for those probes for recoveryProbeWait.
	recoveryProbeInterval = time.Second
	recoveryProbeWait     = 250 * time.Millisecond

	maxRecoveryDelay = time.Minute // between the probes of watchForRecovery

	maxFailing = 256 // upstreams in the result of Failing

	reasonTimeout          = "it did not respond in time"
	reasonHandshakeTimeout = "it did not respond to a handshake in time"
)

// Failing returns the upstreams whose active URL is failing on this node, with the reasons. It first probes
// them, because a node that receives no calls would not notice a recovery. A successful probe would not
// disprove that calls time out, so those URLs are not probed.
func (u *Upstreams) Failing(ctx context.Context) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, recoveryProbeWait)
	defer cancel()
	probes, reasons := make(map[*site]<-chan struct{}), make(map[string]string)
	for _, up := range u.all() {
		if up.stdio() || up.heldElsewhere() || len(probes)+len(reasons) == maxFailing {
			continue
		}
		if up.balancer == nil && up.sites.active().failing() {
			s := up.sites.active()
			probes[s] = s.probeForRecovery(s.health.Status().Reason != reasonTimeout)
		} else if reason := up.failure(); reason != "" {
			reasons[up.rec.Alias] = reason
		}
	}
	for s, done := range probes {
		select {
		case <-done:
		case <-ctx.Done():
		}
		if status := s.health.Status(); status.Failing {
			reasons[s.up.rec.Alias] = status.Reason
		}
	}
	return reasons
}

// failure describes a problem that the health of a single URL does not show, or returns "".
func (up *upstream) failure() string {
	switch err := up.signer.Err(); {
	case err != nil:
		return "the node has no valid keys for upstreams.secrets." + up.rec.SecretRef + ": " + excerpt(err.Error(), maxReason)
	case up.secretRejections.persist():
		return fmt.Sprintf("it rejects the node's upstreams.secrets.%s (HTTP %d)", up.rec.SecretRef, up.secretRejections.status.Load())
	case up.sessionLosses.persist():
		return "it " + up.lossDiagnosis()
	case up.balancer != nil:
		return up.balancer.failure()
	}
	return ""
}

// Responses holds the times, in Unix ms, at which a node last observed the upstreams. The maps are by alias.
type Responses struct {
	Since    int64            `cbor:"1,keyasint,omitempty"` // the node's earlier observations are lost
	Last     map[string]int64 `cbor:"2,keyasint,omitempty"`
	TimedOut map[string]int64 `cbor:"3,keyasint,omitempty"` // the last timeout of a failing URL that is not probed
}

// LastResponses returns when this node last received a response from each upstream. It sends nothing.
func (u *Upstreams) LastResponses(context.Context) Responses {
	r := Responses{Since: u.started.UnixMilli(), Last: make(map[string]int64), TimedOut: make(map[string]int64)}
	for _, up := range u.all() {
		for _, h := range up.health() {
			r.Last[up.rec.Alias] = max(r.Last[up.rec.Alias], h.Heard)
		}
		if !up.stdio() && !up.settings().checks.probes && len(up.sites.all) == 1 {
			if at, ok := up.sites.active().health.FailedAt(reasonTimeout); ok {
				r.TimedOut[up.rec.Alias] = at.UnixMilli()
			}
		}
	}
	return r
}

// watchForRecovery probes a URL without a health check, at growing intervals, until it responds.
func (s *site) watchForRecovery() {
	up := s.up.root
	if up.settings().checks.probes || !up.ups.running.Load() || !s.watched.CompareAndSwap(false, true) {
		return
	}
	up.ups.spawn(func() {
		defer s.watched.Store(false)
		backoff := wait.Backoff{Min: recoveryProbeInterval, Max: maxRecoveryDelay}
		for backoff.Sleep(up.ctx) == nil && s.health.HasFailures() && !up.heldElsewhere() {
			<-up.sites.active().probeForRecovery(true) // the root's site has no user's account
		}
	})
}

// probeForRecovery starts a probe if one is useful and due. The channel is closed when there is nothing to
// wait for.
func (s *site) probeForRecovery(useful bool) <-chan struct{} {
	done := make(chan struct{})
	finish := sync.OnceFunc(func() { close(done) })
	due := useful && !s.up.settings().checks.probes && s.recovering.CompareAndSwap(false, true)
	if !due || !s.up.ups.spawn(func() {
		defer s.recovering.Store(false)
		defer finish()
		s.probe(s.up.ctx)
		finish()
		s.endProbeSession()
		_ = wait.Sleep(s.up.ctx, recoveryProbeInterval)
	}) {
		finish()
	}
	return done
}

// rejectsSecret reports whether a response with the given status rejects the upstream's node secret. AWS
// rejects a signature with 403, with which a REST API also denies single operations.
func (up *upstream) rejectsSecret(status int) bool {
	rejected := status == http.StatusUnauthorized || status == http.StatusForbidden && up.signer != nil && !up.localLists
	return rejected && up.rec.SecretRef != "" && !up.expectsCallers()
}

// secretRejections counts consecutive rejections of a secret from this node's files. They do not affect the
// health of a URL, because another URL would not help.
type secretRejections struct{ count, lastUnix, status atomic.Int64 }

func (r *secretRejections) add(status int) {
	r.status.Store(int64(status))
	r.lastUnix.Store(time.Now().Unix())
	r.count.Add(1)
}

func (r *secretRejections) reset() {
	if r.count.Load() != 0 { // every response calls reset
		r.count.Store(0)
	}
}

// persist reports whether there were several rejections, of which the last is recent.
func (r *secretRejections) persist() bool {
	return r.count.Load() >= 3 && time.Since(time.Unix(r.lastUnix.Load(), 0)) < 10*time.Minute
}
