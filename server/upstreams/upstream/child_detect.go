package upstream

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// A shared process can ask its clients for input only in the modern era. A server that supports both eras
// stays in the era of its first messages, so such a process receives server/discover first. Some legacy
// servers exit or hang after that method. The process is therefore a trial, which is replaced if it does not
// respond. The node remembers that outcome, and the catalog passes it on to other nodes.

// trialSilence is how long a trial can take after it has read its input. It leaves time for the next process
// within the 10 seconds that `upstreams add` waits.
const trialSilence = 6 * time.Second

// The reactions of a command to server/discover.
const (
	untried int32 = iota // nothing is against a trial
	skipped              // the process is not shared, or its version is known
	harmed               // it exits or stays silent, and works without that method
	broken               // it also fails without that method, so the next trial waits until it works
)

// errTrialEnded reports that the next process needs another first message.
var errTrialEnded = errors.New("the process must be replaced")

// harmMark returns the catalog's mark for a harmed command. Another definition or an explicit restart
// invalidates it. It has only 16 bits of the definition, which can contain secrets.
func (up *upstream) harmMark(c *process.Command) string {
	return fmt.Sprint(up.rec.RestartRequests, uint16(crc32.ChecksumIEEE(fmt.Append(nil, c.Path, c.Args, c.Dir, c.Env))))
}

// discoverSupport returns the reaction to expect from the process for k.
func (up *upstream) discoverSupport(k sessionKey, mark string) int32 {
	if k.mode != modeShared || up.pinned() != "" {
		return skipped
	}
	if text, _ := mcp.Text(mcp.Field(up.ups.catalog.InitializeResult(up.rec.Alias), "capabilities", "experimental", mcp.MetaNoDiscover)); text == mark {
		return harmed
	}
	if support := up.support.Load(); support != untried || up.era.Load() == nil {
		return support
	}
	return skipped
}

// runTrial opens a session with a new process, and returns its reaction. A process that has not read
// the request is still being installed and is not timed, and its failure proves nothing.
func (up *upstream) runTrial(ctx context.Context, c *Caller, ch *channel, started *stdio.Child) (*sessionState, int32, error) {
	var clock supervise.Crew
	defer clock.Wait()
	trial, cancel := context.WithCancel(ctx)
	defer cancel()
	clock.Go(func() {
		defer cancel()
		for wait.Sleep(trial, trialSilence/60) == nil && !started.Proc.HasRead() {
		}
		_ = wait.Sleep(trial, trialSilence) // an error means that the trial is over
	})
	st, err := up.handshakeAs(trial, c, ch, true)
	if err == nil && st.discover == nil || rejectsHandshake(err) {
		st, err = up.handshakeAs(trial, c, ch, false)
	}
	if errors.Is(err, process.ErrEnded) { // a write can notice the exit first
		_ = wait.SleepOr(ctx, exitGrace, started.Proc.Done())
	}
	if err == nil || started.Proc.ExitedUnread() || trial.Err() == nil && !started.Proc.HasRead() {
		return st, untried, err
	}
	return nil, harmed, errTrialEnded
}
