package server_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// A client is a user's session or connection for one upstream. Its methods return when the cluster is at rest, so
// messages arrive in order. It never repeats a request.
type client struct {
	*world
	user, node, path, tool, session string

	connected  context.Context
	disconnect context.CancelFunc
	pipe       *pipe.Pipe  // for TCP and WebSocket
	stalled    atomic.Bool // the client reads no more HTTP responses
	calls      sync.Map    // by request ID
	incoming   latest      // the server's requests and notifications
	handshake  *call
	missed     *call     // has a result that awaits a resumption
	forms      []message // input_required results that await a retry
}

// latest holds the most recent message of some kind.
type latest struct{ atomic.Value }

func (l *latest) get() message {
	m, _ := l.Load().(message)
	return m
}

// A call is a message from a client, and its outcome so far.
type call struct {
	client            *client
	id                int64
	abort             context.CancelFunc // closes its HTTP connection
	response, eventID latest
	head              atomic.Pointer[http.Response]
}

func (w *world) connect(user string, upstream int) *client {
	c := &client{world: w, user: user, node: "n1", path: "/servers/" + aliases[upstream] + "/mcp", tool: "work"}
	c.connected, c.disconnect = context.WithCancel(w.ctx)
	if w.clients = append(w.clients, c); w.forwarded {
		c.node = "n2"
	}
	if w.combined {
		c.path, c.tool = "/mcp", aliases[upstream]+"__work"
	}
	o := pipe.Options{Header: pipe.Bearer(user), Dial: w.dial, Deliver: func(lines [][]byte) {
		for _, line := range lines {
			c.receive(bytes.NewReader(line), new(call))
		}
	}}
	switch w.transport {
	case "tcp":
		o.Endpoint = "tcp://" + c.node + ":81" + c.path
		c.pipe = must(pipe.TCP{}.Open(w.ctx, o))
	case "ws":
		o.Endpoint = "ws://" + c.node + ":80" + c.path
		c.pipe = must(pipe.WebSocket{}.Open(w.ctx, o))
	case "sse": // the stream is at n1, and the messages go to n2
		c.node, c.path = "n1", strings.Replace(c.path, "/mcp", "/sse", 1)
		c.roundTrip(new(call), http.MethodGet, nil, "")
		c.node, c.path = "n2", c.incoming.get().text
	}
	if c.pipe != nil {
		w.workers.Go(func() {
			<-c.connected.Done()
			_ = c.pipe.Close(nil)
		})
	}
	if !w.modernClient {
		c.handshake = c.request("initialize", object{"protocolVersion": legacyVersion, "capabilities": object{"elicitation": object{}}}, 0)
		if c.handshake.wait(); c.handshake.head.Load() != nil {
			c.session = c.handshake.head.Load().Header.Get("Mcp-Session-Id")
		}
		c.send(new(call), object{"method": "notifications/initialized"}, 0)
	}
	return c
}

func (w *world) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	return w.net.Host("clients").Dial(ctx, addr)
}

// close disconnects and ends the session.
func (c *client) close() {
	if c.disconnect(); c.session != "" {
		c.connected = c.ctx
		c.roundTrip(new(call), http.MethodDelete, nil, "")
	}
}

func (c *client) params(j job) object {
	return object{"name": c.tool, "arguments": object{"job": j, "padding": "~"}}
}

func (c *client) start(j job) *call {
	if c.handshake != nil && !c.handshake.response.get().has("protocolVersion") {
		return c.handshake
	}
	return c.request("tools/call", c.params(j), j.padding)
}

func (c *client) request(method string, params object, padding int) *call {
	k := &call{client: c, id: c.lastID.Add(1)}
	if c.calls.Store(fmt.Sprint(k.id), k); c.modernClient {
		params["_meta"] = object{"io.modelcontextprotocol/protocolVersion": modernVersion, "io.modelcontextprotocol/clientCapabilities": object{"elicitation": object{}}}
	}
	return c.send(k, object{"id": k.id, "method": method, "params": params}, padding)
}

var accepted = object{"action": "accept", "content": object{"allow": true}}

// reply accepts the latest input request.
func (c *client) reply() {
	c.send(new(call), object{"id": c.incoming.get().ID, "result": accepted}, 0)
}

// retry repeats the call of j, and accepts the requests of its result form.
func (c *client) retry(j job, form message, state string) *call {
	params := c.params(j)
	for key := range form.Result.InputRequests {
		params["inputResponses"] = object{key: accepted}
	}
	if state != "" {
		params["requestState"] = state
	}
	return c.request("tools/call", params, 0)
}

func (c *client) send(k *call, m object, padding int) *call {
	if c.pipe == nil {
		method, _ := m["method"].(string)
		return c.roundTrip(k, http.MethodPost, bytes.NewReader(encode(m, padding)), method)
	}
	_ = c.pipe.Write(c.connected, encode(m, padding)) // after an error, the response is missing
	synctest.Wait()
	return k
}

// roundTrip starts an HTTP request on a new connection.
func (c *client) roundTrip(k *call, verb string, body io.Reader, method string) *call {
	ctx, abort := context.WithCancel(c.connected)
	k.client, k.abort = c, abort
	r := must(http.NewRequestWithContext(ctx, verb, "http://"+c.node+c.path, body))
	headers := map[string]string{
		"Authorization": "Bearer " + c.user, "Content-Type": "application/json", "Accept": "application/json, text/event-stream",
		"Mcp-Protocol-Version": legacyVersion, "Mcp-Session-Id": c.session, "Last-Event-Id": strings.TrimPrefix(k.eventID.get().text, "id: "),
	}
	if c.modernClient {
		headers["Mcp-Protocol-Version"], headers["Mcp-Method"], headers["Mcp-Name"] = modernVersion, method, c.tool
	}
	for name, value := range headers {
		if value != "" {
			r.Header.Set(name, value)
		}
	}
	c.workers.Go(func() {
		transport := &http.Transport{DialContext: c.dial}
		defer transport.CloseIdleConnections()
		if response, err := transport.RoundTrip(r); err == nil {
			defer response.Body.Close()
			k.head.Store(response)
			c.receive(&stallingReader{Reader: response.Body, client: c, ctx: ctx}, k)
		} else if ctx.Err() == nil {
			k.response.Store(message{text: err.Error()})
		}
	})
	synctest.Wait()
	return k
}

// A stallingReader reads only the start of a response while its client is stalled.
type stallingReader struct {
	io.Reader
	client *client
	ctx    context.Context
	bytes  int
}

func (r *stallingReader) Read(b []byte) (int, error) {
	for r.bytes > 8<<10 && r.client.stalled.Load() && r.ctx.Err() == nil {
		time.Sleep(500 * time.Millisecond)
	}
	n, err := r.Reader.Read(b)
	r.bytes += n
	return n, err
}

// receive delivers the messages that arrive in response to k.
func (c *client) receive(from io.Reader, k *call) {
	for r := bufio.NewReader(from); ; {
		m, err := readMessage(r)
		switch to, known := c.calls.Load(string(m.ID)); {
		case m.Method != "", strings.HasPrefix(m.text, "/"): // or the endpoint of HTTP+SSE
			c.incoming.Store(m)
		case known:
			to.(*call).response.Store(m)
		case m.has(`"error"`):
			k.response.Store(m)
		case strings.HasPrefix(m.text, "id: ") && k.eventID.Load() == nil:
			k.eventID.Store(m)
		}
		if err != nil {
			return
		}
	}
}

func (k *call) pending() bool { return k.response.get().text == "" }

// wait returns the response, or no message after 10 s. A longer wait would outlast the timeouts of a load.
func (k *call) wait() message {
	for i := 0; i < 100 && k.pending(); i++ {
		time.Sleep(100 * time.Millisecond)
		synctest.Wait()
	}
	return k.response.get()
}

func (k *call) want(text string) {
	k.client.t.Helper()
	m := k.wait()
	k.client.expect(m.has(text), "%s at %s got %q, want %q", k.client.user, k.client.path, m.text, text)
}

func (k *call) cancel() {
	if c := k.client; c.pipe != nil || !c.modernClient {
		c.send(new(call), object{"method": "notifications/cancelled", "params": object{"requestId": k.id}}, 0)
		return
	}
	k.abort()
	synctest.Wait()
}

// resume reads the call's stream again from its first event.
func (k *call) resume() *call {
	k.client.expect(k.eventID.Load() != nil, "the call has no event ID")
	k.response.Store(message{})
	return k.client.roundTrip(k, http.MethodGet, nil, "")
}

// wantRetryTime checks that a rejection says when to retry.
func (k *call) wantRetryTime() {
	k.client.t.Helper()
	k.want("retry_after_ms")
	if head := k.head.Load(); head != nil && head.StatusCode >= http.StatusTooManyRequests {
		k.client.expect(head.Header.Get("Retry-After") != "", "HTTP %s has no Retry-After", head.Status)
	}
}

// fill starts calls that hang until one is rejected, and returns the others.
func (c *client) fill() (calls []*call) {
	for {
		k := c.start(job{Hang: true})
		if !k.pending() {
			k.want("requests in flight")
			k.wantRetryTime()
			return calls
		}
		calls = append(calls, k)
		c.expect(len(calls) <= c.requests, "%s has no limit on requests", c.user)
	}
}
