package e2e

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
)

var legacyModes = []fakeserver.Mode{fakeserver.Legacy, fakeserver.Plain}

// TestRetriesAtSeveralNodesStartTheToolOnce sends the retry of a modern client to all nodes at once,
// and then to each node again. The server receives one response, and every retry gets its result.
func TestRetriesAtSeveralNodesStartTheToolOnce(t *testing.T) {
	t.Parallel()
	c := startFakeCluster(t)
	for _, mode := range legacyModes {
		for _, at := range pathsOf(mode) {
			for _, first := range c.mcp() {
				client, key := &rawClient{upstreamPath: at, token: c.token, era: modernEra}, fmt.Sprint(mode, at.path, first)
				call := client.toolCall("ask", jsonObject{"key": key})
				asked := client.must(t, first, "tools/call", call)
				if len(asked.Result.InputRequests) != 1 {
					t.Fatalf("%s: the call returned %v, want one input request", key, asked)
				}
				responses := make([]rawResponse, 9)
				retry := func(i int) {
					responses[i] = client.must(t, c.mcp()[i%3], "tools/call", accepting(call, asked.Result, fmt.Sprint("Ada ", i)))
				}
				var concurrent sync.WaitGroup
				for i := range 6 {
					concurrent.Go(func() { retry(i) })
				}
				concurrent.Wait()
				for i := 6; i < len(responses); i++ {
					retry(i)
				}
				last := responses[len(responses)-1]
				if !last.Result.has("Ada") {
					t.Fatalf("%s: the last retry returned %v, want the result", key, last)
				}
				for i, r := range responses {
					if !r.Result.has(last.Result.Content[0].Text) {
						t.Errorf("%s: retry %d returned %v, want %v", key, i, r, last)
					}
				}
				if got, want := c.fakes[mode].Record(key), (fakeserver.Record{Starts: 1, Requests: 1, Responses: 1}); got != want {
					t.Errorf("%s: the upstream recorded %+v, want %+v", key, got, want)
				}
			}
		}
	}
}

// An openRequest is a call whose client has received an elicitation and has not responded.
type openRequest struct {
	mode      fakeserver.Mode
	key       string
	resumable bool                      // the result must arrive even if the node fails
	respond   func() (result, e string) // returns the text of the result, or an error message
}

// TestNodeFailureDuringElicitation kills the node that forwarded an elicitation across eras before
// the client responds. The result arrives, or the error says that the tool may have run.
func TestNodeFailureDuringElicitation(t *testing.T) {
	t.Parallel()
	c := startFakeCluster(t)
	victim := c.Leader()
	b := startBalancer(t, "", c.mcp()...)
	b.preferred.Store(&c.nodes[victim].mcp)
	var requests []openRequest
	open := func(age string) {
		for i := range 2 {
			for _, mode := range legacyModes {
				r := c.askModernClient(mode, pathsOf(mode)[i], age, victim)
				r.resumable = mode == fakeserver.Legacy && age == "old"
				requests = append(requests, r)
			}
			requests = append(requests, c.askLegacyClient(b.URL, pathsOf(fakeserver.Modern)[i], age))
		}
	}
	open("old")
	pause(t.Context(), silentUntilKill) // the node writes the call records
	open("new")
	c.nodes[victim].Kill()

	var all sync.WaitGroup
	for _, r := range requests {
		all.Go(func() {
			result, e := r.respond()
			t.Logf("%s: %s%s", r.key, result, e)
			if !strings.Contains(result, "Ada") && (r.resumable || !strings.Contains(e, "may have")) {
				t.Errorf("%s: the call returned %q and the error %q", r.key, result, e)
			}
			c.wantOneStart(r.mode, r.key)
		})
	}
	all.Wait()
}

// askModernClient starts a call at one node. The client responds at both other nodes at once.
func (c *fakeCluster) askModernClient(mode fakeserver.Mode, at upstreamPath, age string, node int) openRequest {
	t := c.t
	client, key := &rawClient{upstreamPath: at, token: c.token, era: modernEra}, fmt.Sprintf("%s call of a modern client to %s at %s", age, mode, at.path)
	call := client.toolCall("ask", jsonObject{"key": key})
	asked := client.must(t, c.mcp()[node], "tools/call", call)
	if len(asked.Result.InputRequests) != 1 {
		t.Fatalf("%s returned %v, want one input request", key, asked)
	}
	retry := func(node int) (r rawResponse) {
		eventually(t, key+" ends", func() bool { // a node without a leader can return a retryable error
			r = client.must(t, c.mcp()[node%3], "tools/call", accepting(call, asked.Result, "Ada"))
			return r.Error == nil || !r.Error.Data.Gateway.Retryable
		})
		return r
	}
	return openRequest{mode: mode, key: key, respond: func() (result, e string) {
		var responses [2]rawResponse
		var both sync.WaitGroup
		for i := range responses {
			both.Go(func() { responses[i] = retry(node + 1 + i) })
		}
		both.Wait()
		for _, r := range responses {
			switch {
			case r.Result.has("Ada"):
				result = r.Result.Content[0].Text
			case r.Error.nodeLost():
				e = r.Error.Message
			default:
				t.Errorf("%s: a retry returned %v, want the result or node_lost", key, r)
			}
		}
		return result, e
	}}
}

// askLegacyClient starts a call of the Go SDK's client to the modern server.
func (c *fakeCluster) askLegacyClient(url string, at upstreamPath, age string) openRequest {
	t, key := c.t, fmt.Sprintf("%s call of a legacy client to modern at %s", age, at.path)
	release, done := make(chan struct{}), make(chan clientResult, 1)
	asked := make(chan struct{}, 1)
	session, err := connectGo(t.Context(), url+at.path, c.token, "legacy", func(ctx context.Context) *mcp.ElicitResult {
		asked <- struct{}{}
		select {
		case <-release:
		case <-ctx.Done():
		}
		return &mcp.ElicitResult{Action: "accept", Content: jsonObject{"name": "Ada"}}
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = session.Close() })
	go func() { done <- callGo(t.Context(), session, clientCall{at.prefix + "ask", jsonObject{"key": key}}) }()
	select {
	case <-asked:
	case r := <-done:
		t.Fatalf("%s returned %+v without an elicitation", key, r)
	}
	return openRequest{mode: fakeserver.Modern, key: key, respond: func() (result, e string) {
		close(release)
		r := <-done
		return r.Text, r.Error
	}}
}
