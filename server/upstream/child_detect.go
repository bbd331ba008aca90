package upstream

import (
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/internal/process"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/upstream/internal/stdio"
)

// A server that supports both eras stays in the era of its first messages, so only server/discover can
// show that it supports the modern era. Some legacy servers exit or hang after that method, such as those
// of older Rust SDKs (modelcontextprotocol/go-sdk#1177). The first process of a command is therefore
// a trial, which is replaced if it does not respond. The node remembers the outcome for the command, and the
// catalog passes a harmful outcome on to other nodes.

const (
	discoverSilence = 2 * time.Second // after which a trial also receives initialize
	trialSilence    = 8 * time.Second // after which a trial that ignores both methods is replaced
)

// errTrialEnded reports that a trial has shown which method the next process needs.
var errTrialEnded = errors.New("the process must be replaced")

// prefersModern reports whether the process for k should use the modern era if it can. A shared process
// can ask its clients for input only in that era. Any other process has the era of its caller.
func (up *upstream) prefersModern(k sessionKey, c *Caller) bool {
	return up.pinned() == "" && (k.mode == modeShared || c.Modern)
}

// discoverSupport returns what is known about the reaction of command to server/discover.
func (up *upstream) discoverSupport(command process.Command) stdio.Support {
	support, seen := up.ups.children.table.Support(up.rec.Command, command)
	if listed := up.ups.config.Listed; !seen && listed != nil {
		if name, _ := mcp.Text(mcp.Field(listed(up.rec.Alias), "capabilities", "experimental", mcp.MetaNoDiscover)); name == up.rec.Command {
			return stdio.Harmed
		}
	}
	return support
}

// runTrial sends server/discover to a new process, and returns its session and its reaction. A process
// that has not read the request is still being installed, and is not timed.
func (up *upstream) runTrial(ctx context.Context, c *Caller, ch *channel, started *stdio.Child) (*sessionState, stdio.Support, error) {
	var crew supervise.Crew
	defer crew.Wait()
	trial, cancel := context.WithCancel(ctx)
	defer cancel()
	var st *sessionState
	discovered := make(chan error, 1)
	crew.Go(func() {
		var err error
		st, err = up.discover(trial, c, ch.site, ch)
		discovered <- err
	})
	tick := time.NewTicker(discoverSilence / 4)
	defer tick.Stop()
	for silent := 0; silent < 4; {
		select {
		case <-tick.C:
			if started.Proc.HasRead() {
				silent++
			}
		case err := <-discovered:
			switch {
			case err == nil && st.discover != nil:
				up.setProcessEra(st)
				return st, stdio.Supported, nil
			case err != nil && !rejectsHandshake(err) && !ch.ended() && !started.Proc.HasRead():
				return nil, stdio.Unknown, err
			case err == nil || rejectsHandshake(err):
				limited, stop := context.WithTimeout(ctx, trialSilence)
				defer stop()
				if st, err := up.handshakeAs(limited, c, ch, false); err == nil {
					return st, stdio.Rejected, nil
				}
			}
			return nil, stdio.Harmed, errTrialEnded
		}
	}
	// A server that is only slow responds to server/discover first.
	limited, stop := context.WithTimeout(ctx, trialSilence)
	defer stop()
	_, _ = up.initialize(limited, new(Caller), ch.site, ch) // only the time of its response matters
	select {
	case err := <-discovered:
		if err == nil && st.discover != nil {
			return nil, stdio.Supported, errTrialEnded
		}
	case <-time.After(fastWait):
	}
	return nil, stdio.Harmed, errTrialEnded
}
