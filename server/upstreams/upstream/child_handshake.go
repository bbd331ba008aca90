package upstream

import (
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// initializeProcess opens a session with a newly started process, using initialize (which all
// servers before 2026-07-28 support) or server/discover. It tries initialize first, because servers
// built with older Rust SDKs exit on any other first message (modelcontextprotocol/go-sdk#1177).
// A server of both eras also keeps the state of its connection only after initialize.
//
// If the process rejects one method, or reads it and stays silent, initializeProcess tries the
// other. If the process exits, the next process gets the other method first, unless an earlier
// process accepted initialize.
func (up *upstream) initializeProcess(ctx context.Context, c *Caller, ch *channel, started *stdio.Child) (*sessionState, error) {
	if version := up.pinned(); version != "" {
		return up.handshakeAs(ctx, c, ch, version.Modern())
	}
	known := up.era.Load()
	modern := up.discoverFirst.Load()
	if known != nil {
		modern = known.modern
	}
	st, err := up.tryHandshake(ctx, c, ch, started, modern, known == nil)
	if err != nil && ctx.Err() == nil && (known == nil || known.modern) {
		up.era.Store(nil)
		up.discoverFirst.Store(!modern)
	}
	return st, err
}

// tryHandshake tries one handshake method. It also tries the other if the process rejects the
// first, or if eraUnknown is set and the process is silent for maxHandshakeTime. A process that has
// not read the first request is still being installed, and gets no second request because that
// might make it exit.
func (up *upstream) tryHandshake(ctx context.Context, c *Caller, ch *channel, started *stdio.Child, modern, eraUnknown bool) (*sessionState, error) {
	type greeting struct {
		modern bool
		state  *sessionState
		err    error
	}
	ctx, cancel := context.WithCancel(ctx)
	var handshakes supervise.Crew
	defer handshakes.Wait()
	defer cancel()
	answers, open := make(chan greeting, 2), 0
	ask := func(modern bool) {
		open++
		handshakes.Go(func() {
			st, err := up.handshakeAs(ctx, c, ch, modern)
			answers <- greeting{modern, st, err}
		})
	}
	ask(modern)
	silence := time.NewTicker(min(up.settings().timeout, maxHandshakeTime))
	defer silence.Stop()
	failed := make(map[bool]error)
	for both := false; open > 0; {
		select {
		case g := <-answers:
			if g.err == nil {
				return g.state, nil
			}
			open--
			failed[g.modern] = g.err
			if !both && rejectsHandshake(g.err) {
				both = true
				ask(!modern)
			}
		case <-silence.C:
			if eraUnknown && !both && started.Proc.HasRead() {
				both = true
				ask(!modern)
			}
		}
	}
	if rejectsHandshake(failed[true]) && rejectsHandshake(failed[false]) {
		return nil, failed[false] // the error from initialize is more informative
	}
	return nil, failed[modern]
}

// rejectsHandshake reports whether err means that a process rejected a handshake.
func rejectsHandshake(err error) bool {
	_, rejected := errors.AsType[*rejection](err)
	return rejected || fault.Of(err) == fault.Unsupported
}

func (up *upstream) handshakeAs(ctx context.Context, c *Caller, ch *channel, modern bool) (*sessionState, error) {
	open := up.initialize
	if modern {
		open = up.discover
	}
	st, err := open(ctx, c, ch.site, ch)
	if err == nil {
		up.setEra(&era{modern: modern, connectionBased: true, version: st.version, detectedAt: time.Now()})
	}
	return st, err
}

// discover opens a session with a modern server. The modern era has no sessions, so the channel
// serves as the session.
func (up *upstream) discover(ctx context.Context, _ *Caller, at *site, ch *channel) (*sessionState, error) {
	e, err := up.negotiate(func(version mcp.Version) ([]byte, error) {
		p := &path{up: up, state: &sessionState{site: at, version: version, channel: ch}}
		return p.discover(ctx, ch.startupTimeout)
	})
	switch {
	case err != nil:
		return nil, err
	case e == nil || !e.modern:
		return nil, fault.New(fault.Unsupported, "upstream %q does not support protocol version %s", up.rec.Alias, mcp.ModernVersions()[0])
	}
	return &sessionState{site: at, version: e.version, initializeResult: e.initializeResult(up.rec.Alias), discover: e.discover, channel: ch}, nil
}
