package dispatch

import (
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// canceled returns an error if the call must send no further request. It uses the Driver, because the
// context of a request with a claim outlasts its client.
func (c *callState) canceled() (err error) {
	if c.driver != nil {
		err = c.driver.Canceled()
	}
	if err == nil {
		return nil
	}
	code := mcp.CauseOf(err)
	switch {
	case leavesNode(err):
		code = callcause.NodeLost
	case code == callcause.Internal, code == callcause.InvalidRequest, errors.Is(err, context.Canceled): // by its client, session or task
		code = callcause.Canceled
	default:
		return err
	}
	return fault.New(fault.Timeout, "the request was not sent: %w", err).WithDetail(callcause.Detail, code)
}

// BeforeWrite stops a request that was canceled while it waited for its upstream; see upstream.Rechecker.
func (r *round) BeforeWrite() error {
	c := r.target.call
	c.writing.Store(true) // before the check, so that outlastClient never cancels a request that passes
	return c.canceled()
}

// longSilence is shorter than the timeouts of common clients, which are 30 seconds or more.
const longSilence = 20 * time.Second

// wasSilent reports whether the upstream has had the request for a long time without sending anything. The
// wait for an approval or for the client's input does not count, and a task can run for hours.
func (r *round) wasSilent() bool {
	c := r.target.call
	since := max(r.by.Checked.UnixMilli(), c.heard.Load())
	return r.mayHaveRun && !c.followsTask.Load() && time.Now().UnixMilli()-since >= longSilence.Milliseconds()
}
