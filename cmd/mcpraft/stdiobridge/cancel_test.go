package stdiobridge

import (
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

const cancelCall = `{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":1}}`

// expectCalls ends the input, and counts the tool calls that have reached n.
func (c *client) expectCalls(n *node, want int) {
	c.t.Helper()
	c.in.Close()
	if err := <-c.end; err != nil || strings.Count(n.asked(), mcp.ToolsCall) != want {
		c.t.Errorf("want %d calls, got %v and\n%s", want, err, n.asked())
	}
}

func TestCancellationsAndRepliesOvertakeTheQueue(t *testing.T) {
	for _, queued := range []string{call, modCal} {
		replied := make(chan struct{})
		n := newNode(t, "s", func(_ http.ResponseWriter, _ *http.Request, m *mcp.Message) bool {
			if m != nil && m.Method() == mcp.Initialized {
				<-replied
			} else if m != nil && m.Kind() == mcp.KindResult {
				close(replied)
			}
			return false
		})
		c := start(t, n)
		c.open()
		c.say(queued, cancelCall, `{"jsonrpc":"2.0","id":"q","result":{}}`, list)
		c.wants(`"id":2`)
		c.expectCalls(n, 0)
	}
}

func TestACanceledCallIsNotRetried(t *testing.T) {
	for _, status := range []int{http.StatusServiceUnavailable, http.StatusNotFound} {
		called, canceled := make(chan struct{}, 100), make(chan struct{})
		n := newNode(t, "s", func(w http.ResponseWriter, _ *http.Request, m *mcp.Message) bool {
			if m != nil && m.Method() == mcp.Cancelled {
				close(canceled)
			} else if m != nil && m.Method() == mcp.ToolsCall {
				called <- struct{}{}
				<-canceled
				w.WriteHeader(status)
				_, _ = w.Write(mcp.Failed("", mcp.FromFault(fault.New(fault.Unavailable, "stopping"), "")).Bytes())
				return true
			}
			return false
		})
		w := HTTP{}.newWire(t.Context(), pipe.Options{Endpoint: n.URL})
		_ = w.Write([]byte(hello + "\n" + call + "\n"))
		var reader sync.WaitGroup
		reader.Go(func() {
			for w.ctx.Err() == nil {
				_, _ = w.Read()
			}
		})
		<-called
		_ = w.Write([]byte(cancelCall + "\n"))
		w.group.Wait()
		w.Close(t.Context(), nil)
		if reader.Wait(); len(called) > 0 {
			t.Errorf("after HTTP %d, the node received\n%s", status, n.asked())
		}
	}
}
