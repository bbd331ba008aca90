package policy

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// A connection exchanges JSON-RPC messages with the gateway, over any transport. Only mcpraft stdio
// repeats a request.
type connection struct {
	*scenario
	kind    clientKind
	path    string
	own     *process                   // named in each request; can be nil
	receive func(*connection, message) // called for every message; must not block

	pipe    *pipe.Pipe // nil for Streamable HTTP without mcpraft stdio
	session string
	posts   atomic.Int64
	lastID  atomic.Int64
	pending sync.Map // response channels by request ID
}

// disconnected replaces a response that cannot arrive.
var disconnected = message{Error: &rpcError{}, text: "no response"}

// open connects and initializes. After a failure, requests return errors.
func (c *connection) open() {
	options := pipe.Options{
		Header: pipe.Bearer(c.token),
		Dial:   dialFrom(c.alias),
		Deliver: func(batch [][]byte) {
			for _, data := range batch {
				c.deliver(parse(data))
			}
		},
	}
	switch node := c.nextNode(); c.transport {
	case "ws":
		options.Endpoint = "ws://" + node.MCP + c.path
		c.pipe, _ = pipe.WebSocket{}.Open(c.ctx, options)
	case "tcp":
		options.Endpoint = "tcp://" + node.TCP + c.path
		c.pipe, _ = pipe.TCP{}.Open(c.ctx, options)
	case "sse":
		options.Endpoint = "http://" + node.MCP + strings.Replace(c.path, "/mcp", "/sse", 1)
		c.pipe, _ = pipe.SSE{}.Open(c.ctx, options)
	}
	if c.bridged {
		c.pipe = c.openBridge(options)
	}
	if c.pipe != nil {
		c.background.Go(func() {
			select {
			case <-c.ctx.Done():
			case <-c.pipe.Done():
				c.record(connectionClosed, "")
			}
			_ = c.pipe.Close(nil)
		})
	}
	c.initialize(c.ctx)
}

func (c *connection) initialize(ctx context.Context) {
	if !c.kind.modern() {
		c.request(ctx, "initialize", object{"protocolVersion": c.kind.version, "capabilities": c.kind.capabilities()})
		c.send(ctx, nil, object{"method": "notifications/initialized"})
	}
}

func (k clientKind) capabilities() object {
	all := object{}
	if k.links {
		all["elicitation"] = object{"form": object{}, "url": object{}}
	} else if k.forms {
		all["elicitation"] = object{}
	}
	if k.tasks && k.modern() {
		all["extensions"] = object{tasksExtension: object{}}
	} else if k.tasks {
		all["tasks"] = object{}
	}
	return all
}

// nextNode returns a running node, as a load balancer does. A client with a process has only one node.
func (c *connection) nextNode() *clustertest.Node {
	if c.own != nil {
		return c.homeNode()
	}
	i := c.home
	if c.balanced {
		i += int(c.posts.Add(1))
	}
	for c.ctx.Err() == nil && !c.routable(c.Nodes[c.nodes[i%len(c.nodes)]]) {
		if i++; i%len(c.nodes) == 0 && c.event.traits&restores != 0 { // all nodes can be down
			time.Sleep(10 * time.Millisecond)
		}
	}
	return c.Nodes[c.nodes[i%len(c.nodes)]]
}

func (s *scenario) homeNode() *clustertest.Node { return s.Nodes[s.nodes[s.home]] }

// routable reports whether a node gets requests. Only a planned restart removes it before its drain.
func (c *cluster) routable(n *clustertest.Node) bool {
	return n.Running() && (c.event.traits&drainsNodes == 0 || c.draining.Load() != n)
}

// request returns the response to a request. It cancels the request if ctx is done first.
func (c *connection) request(ctx context.Context, method string, params object) message {
	id, response := c.lastID.Add(1), make(chan message, 1)
	c.pending.Store(fmt.Sprint(id), response)
	meta := object{"progressToken": id}
	if c.inClient() {
		meta[senderMeta] = c.mark
	}
	if c.kind.modern() {
		meta["io.modelcontextprotocol/protocolVersion"] = modernVersion
		meta["io.modelcontextprotocol/clientCapabilities"] = c.kind.capabilities()
	}
	c.send(ctx, id, object{"method": method, "params": merge(params, object{"_meta": meta})})
	if c.pipe != nil {
		select {
		case m := <-response:
			return m
		case <-c.pipe.Done():
		case <-ctx.Done():
		}
	}
	if len(response) > 0 {
		return <-response
	}
	if ctx.Err() != nil && (c.pipe != nil || !c.kind.modern()) {
		c.send(c.ctx, nil, object{"method": "notifications/cancelled", "params": object{"requestId": id}})
	}
	return disconnected
}

func (c *connection) deliver(m message) {
	if m.text == "" {
		return
	}
	c.noteRequestIDs(m)
	c.receive(c, m)
	if m.Method == "" {
		if response, ok := c.pending.LoadAndDelete(string(m.ID)); ok {
			response.(chan message) <- m
		}
	}
}

// send sends one message. Over HTTP, it also reads the response, and resumes a broken stream.
func (c *connection) send(ctx context.Context, id any, members object) {
	body := encode(envelope(id, members))
	if c.pipe != nil {
		if c.own != nil && c.draining.Load() == c.homeNode() {
			c.record(delayed, "")
		}
		_ = c.pipe.Write(ctx, []byte(body+"\n"))
		return
	}
	lastEvent := c.roundTrip(ctx, http.MethodPost, body, "")
	for range 10 {
		if _, open := c.pending.Load(fmt.Sprint(id)); !open || lastEvent == "" || !sleep(ctx, time.Second) {
			return
		}
		lastEvent = c.roundTrip(ctx, http.MethodGet, "", lastEvent)
	}
}

// roundTrip delivers the messages of one HTTP response, and returns the latest event ID.
func (c *connection) roundTrip(ctx context.Context, method, body, lastEvent string) string {
	sent := parse([]byte(body))
	r, _ := http.NewRequestWithContext(ctx, method, "http://"+c.nextNode().MCP+c.path, strings.NewReader(body))
	for name, value := range map[string]string{
		"Authorization": "Bearer " + c.currentToken(), tenantHeader: "sales", "Content-Type": "application/json", "Accept": "application/json, text/event-stream",
		"Mcp-Protocol-Version": c.kind.version, "Mcp-Session-Id": c.session, "Last-Event-Id": lastEvent,
		"Mcp-Method": sent.Method, "Mcp-Name": cmp.Or(sent.Params.Name, sent.Params.TaskID),
	} {
		if value != "" {
			r.Header.Set(name, value)
		}
	}
	if c.nodeJS {
		r.Header.Set("User-Agent", "node")
	}
	if c.own != nil {
		r.Header.Set(processHeader, c.own.id)
	}
	response, err := c.http.Do(r)
	if err != nil {
		if isReply := method == http.MethodPost && sent.Method == ""; isReply && sleep(ctx, time.Second) { // the node is down
			return c.roundTrip(ctx, method, body, lastEvent)
		}
		return lastEvent
	}
	defer response.Body.Close()
	if sent.Method == "initialize" {
		c.session = response.Header.Get("Mcp-Session-Id")
	}
	if !strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
		data, _ := io.ReadAll(response.Body)
		m := parse(data)
		if sent.Method != "" {
			m.ID = sent.ID // an HTTP error has no ID
		}
		c.deliver(m)
		return lastEvent
	}
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		switch field, value, _ := strings.Cut(lines.Text(), ":"); field {
		case "id":
			lastEvent = strings.TrimSpace(value)
		case "data":
			c.deliver(parse([]byte(value)))
		}
	}
	return lastEvent
}
