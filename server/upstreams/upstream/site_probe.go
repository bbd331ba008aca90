package upstream

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/demux"
)

// startProbes starts the upstream's background probes once it is in use.
func (up *upstream) startProbes() {
	if up.stdio() || !up.settings().checks.probes {
		return // initializeChild starts the probes of a process
	}
	if up.balancer != nil {
		up.balancer.start()
	}
	for _, s := range up.sites.all {
		up.ups.spawnLoop(up.ctx, s.probeLoop)
	}
}

// probeLoop probes the site whenever it has been silent for the check interval, until ctx ends.
func (s *site) probeLoop(ctx context.Context) {
	defer s.endProbeSession()
	pause := rand.N(s.up.settings().checks.interval) // spread out the probes of different nodes
	for wait.Sleep(ctx, pause) == nil {
		started := time.Now()
		if s.up.heldElsewhere() {
			s.endProbeSession()
		} else if !s.health.RespondedWithin(s.up.settings().checks.interval) {
			s.probe(ctx)
		}
		pause = max(0, s.up.settings().checks.interval-time.Since(started))
	}
}

// probe checks the health of the site once.
func (s *site) probe(ctx context.Context) {
	ctx, cancel := context.WithTimeoutCause(ctx, s.up.settings().checks.timeout, errTimeout)
	defer cancel()
	s.up.transport.checkHealth(ctx, s)
}

// checkHealth leaves the outcome to recordOutcome, recordRejection and recordProbe. Any response from
// an MCP server counts as healthy, because many servers do not implement ping.
func (mcpTransport) checkHealth(ctx context.Context, s *site) {
	e := s.up.era.Load()
	if e == nil || e.modern {
		_, err := s.up.discoverAt(ctx, s, mcp.ModernVersions()[0])
		r, ok := errors.AsType[*rejection](err)
		if rejected := ok && r.failure == nil || s.up.piped() && errors.Is(err, errNoResponse); e != nil || !rejected {
			s.recordProbe(err)
			return
		}
		// A server that knows only initialize may reject server/discover this way.
	} else if up := s.up; up.overHTTP && !e.connectionBased && !e.provisional && up.pinned() == "" && !up.settings().checks.probes {
		// Most responses show a recovery, and this request opens no session.
		_, err := up.discoverAt(ctx, s, mcp.ModernVersions()[0])
		if _, rejected := errors.AsType[*rejection](err); !rejected || !s.health.HasFailures() {
			return
		}
	}
	s.recordProbe(s.ping(ctx))
}

// ping sends a ping in the probe session, opening that session if necessary. Under oneSession, a site
// that receives calls gets the ping in their session.
func (s *site) ping(ctx context.Context) error {
	var err error
	if up := s.up; up.oneSession() && !up.expectsCallers() && s.inService() {
		ping := newDelivery(Caller{Principal: record.Catalog, replica: s.id}, mcp.Request(mcp.NumberID(0), mcp.Ping, nil))
		if _, err = up.sendUntilDelivered(ctx, ping, nil); !errors.Is(err, errInstanceLost) { // otherwise the session is at another URL
			return err
		}
	}
	for range 2 {
		if s.probeSession == nil || s.probeSession.channel != nil && s.probeSession.channel.ended() {
			st, err := s.up.handshake(ctx, new(Caller), s.forSession())
			if err != nil {
				return err
			}
			s.probeSession = st
		}
		p := &path{up: s.up, state: s.probeSession}
		_, err = p.roundTrip(ctx, new(Caller), mcp.Request(mcp.NumberID(0), mcp.Ping, nil))
		r, rejected := errors.AsType[*rejection](err)
		if !rejected || r.code() == mcp.CodeMethodNotFound {
			return err
		}
		s.endProbeSession() // the server may have restarted, so open a new session
	}
	return err
}

// inService reports whether s is the active URL, or a replica that is not draining.
func (s *site) inService() bool {
	if s.replica == nil {
		return s.up.sites.active().index == s.index
	}
	m := s.up.balancer.current.Load().find(s.replica.id)
	return m != nil && !m.draining()
}

// endProbeSession ends the probe session.
func (s *site) endProbeSession() {
	if s.probeSession == nil {
		return
	}
	if s.probeSession.channel != nil {
		s.probeSession.channel.close()
	}
	s.up.deleteSession(context.Background(), s.probeSession)
	s.probeSession = nil
}

// recordProbe updates the site's health from the outcome of a probe. A rejected probe implies that
// all callers are rejected.
func (s *site) recordProbe(err error) {
	r, ok := errors.AsType[*rejection](err)
	switch {
	case s.up.piped(): // a failure to connect has already been recorded
		if errors.Is(err, errTimeout) || fault.Of(err) == fault.Timeout || errors.Is(err, errNoResponse) || errors.Is(err, demux.ErrStreamEnded) {
			s.recordFailure("it did not respond to a probe")
		}
	case ok && r.rejectsAll() && s.up.expectsCallers(): // the probe has no user
		s.recordSuccess()
	case ok && r.failure == nil && isAmbiguousStatus(r.status):
		s.recordFailure(fmt.Sprintf("it responds to every request with HTTP %d", r.status))
	}
}

// expectsCallers reports whether the server is meant to reject requests that no user has made.
func (up *upstream) expectsCallers() bool {
	connected, _, _ := up.mode()
	return connected || up.rec.IdentifiesCallers()
}
