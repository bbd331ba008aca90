package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	// progressInterval is the interval between progress lines. It is well below
	// adminapi.StallTimeout.
	progressInterval = 2 * time.Second
	// maxWork limits the concurrent long-running operations on a node.
	maxWork = 8
)

// work makes rt a long-running operation, such as a backup or a verification, whose response
// reports progress (adminapi.WorkType). The operation is canceled if the client disconnects.
func work(rt *route) *route {
	do := rt.do
	rt.do = func(a *API, ctx context.Context, c *call, r request) (result any, info adminapi.Info, err error) {
		select {
		case a.workSlots <- struct{}{}:
			defer func() { <-a.workSlots }()
		default:
			return nil, info, fault.New(fault.Overloaded, "this node is already running the maximum of %d backup and log archive requests", maxWork).After(progressInterval)
		}
		var done atomic.Int64
		c.onProgress = done.Store
		ended := make(chan struct{})
		var crew supervise.Crew
		defer crew.Wait()
		crew.Go(func() {
			defer close(ended)
			result, info, err = do(a, ctx, c, r)
		})
		c.args.x.writeProgress(&done, ended)
		return result, info, err
	}
	return long(rt)
}

// writeProgress writes progress lines until ended is closed. It ignores write errors, because a
// disconnect cancels the operation's context.
func (x *requestState) writeProgress(done *atomic.Int64, ended <-chan struct{}) {
	x.Header().Set("Content-Type", adminapi.WorkType)
	x.lines = newSlow(x)
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			_ = x.lines.line(adminapi.WorkLine{Bytes: new(done.Load())})
		case <-ended:
			return
		}
	}
}

// A slowResponse writes a response that can outlast the listener's timeouts. Each write gets a
// fresh deadline.
type slowResponse struct {
	x  *requestState
	rc *http.ResponseController
}

func newSlow(x *requestState) *slowResponse {
	rc := http.NewResponseController(x.ResponseWriter)
	_ = rc.SetReadDeadline(time.Time{}) // the request has been read; an error means that there are no deadlines
	return &slowResponse{x: x, rc: rc}
}

func (s *slowResponse) Write(p []byte) (int, error) {
	_ = s.rc.SetWriteDeadline(time.Now().Add(adminapi.StallTimeout))
	return s.x.Write(p)
}

// result writes the final line of a successful operation.
func (s *slowResponse) result(v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	_ = s.line(adminapi.WorkLine{Result: text}) // an error means that the client is gone
	return nil
}

// line writes and flushes one line.
func (s *slowResponse) line(l adminapi.WorkLine) error {
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}
	if _, err := s.Write(append(text, '\n')); err != nil {
		return err
	}
	return s.rc.Flush()
}
