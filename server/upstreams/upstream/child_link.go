package upstream

import (
	"context"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/membudget"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

const (
	// exitGrace is the time for a process to exit after it closes its output.
	exitGrace = time.Second
)

// A childLink is the link to a process.
type childLink struct {
	manager *childManager
	child   *stdio.Child
	home    *homes.Home // nil unless the upstream keeps files

	drainExpired atomic.Pointer[time.Duration] // the timeout of a drain that has ended with running calls
	abandonedAt  atomic.Int64                  // in Unix nanoseconds; see recordSilence
	mayHang      chan struct{}                 // capacity 1; see hangDetector.isCalm
}

// send writes one message to the process. It writes nothing unless this node holds the claim.
func (l *childLink) send(ctx context.Context, m *mcp.Message, _ http.Header, gate httpclient.Gate) error {
	c := l.child
	if !l.manager.holdsClaim(c) {
		c.Proc.Kill("this node lost the lock on the process")
		return &httpclient.NotSentError{Err: errNotHeld(c.Slot.Name)}
	}
	err := c.Proc.SendIf(ctx, m.Bytes(), func() error { return pass(ctx, gate) })
	if process.NotSent(err) {
		return &httpclient.NotSentError{Err: err}
	}
	return err
}

// runChild reads the output of the process until it exits.
func (ch *channel) runChild(ctx context.Context, c *stdio.Child) {
	defer ch.finish(nil)
	m := new(ch.up.newMeter())
	defer m.Release()
	metered := membudget.NewReader(ctx, c.Proc, m)
	metered.Persistent = true
	err := ch.readChild(process.NewLines(metered, MaxMessage), metered, c)
	if err != io.EOF && !c.Stopping() {
		c.Proc.Kill(err.Error())
	}
	select {
	case <-c.Proc.Done():
	case <-time.After(exitGrace): // it closed its output but is still running
		c.Proc.Stop()
	}
	c.Proc.Close()
	ch.up.ups.children.childExited(ch, c)
}

func (ch *channel) readChild(lines *process.Lines, metered *membudget.Reader, c *stdio.Child) error {
	noise := stdio.NewNoiseFilter(&c.Slot.Log, sanitize)
	for {
		line, err := lines.Next()
		if err != nil {
			return err
		}
		if len(line) == 0 {
			metered.Release()
			continue
		}
		switch err := ch.handleData(line); {
		case err == nil:
			ch.up.recordChildResponse(c)
		case metered.Truncated:
			c.Slot.Log.Say("mcpraft: dropped a message: in-flight messages on this node use all the memory reserved for them")
		default:
			ch.up.metrics.invalidLine()
			noise.Skip(line)
		}
		metered.Release()
	}
}
