package cluster

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A matrixClient declares every capability. It sends each message to the next of its URLs, or to a process.
type matrixClient struct {
	ctx               context.Context
	user, token       string
	modern            bool
	urls              []string
	process           net.Conn
	prefix, uriPrefix string

	sent    atomic.Int64
	pending sync.Map // channels for responses, by request ID
	running sync.WaitGroup

	mu       sync.Mutex
	session  string
	root     string
	received []string
}

const matrixCapabilities = `{"elicitation":{"form":{}},"sampling":{},"roots":{"listChanged":true}}`

// connect starts the client, and returns a function that ends it.
func (c *matrixClient) connect(ctx context.Context) (end func()) {
	var cancel context.CancelFunc
	c.ctx, cancel = context.WithCancel(ctx)
	c.root = "file:///" + c.user
	if c.process != nil {
		context.AfterFunc(c.ctx, func() { c.process.Close() })
		c.running.Go(func() { c.read(c.process) })
	}
	if !c.modern {
		c.request(mcp.Initialize, `{"protocolVersion":"2025-11-25","clientInfo":{"name":"matrix","version":"1"},"capabilities":`+matrixCapabilities+`}`)
		c.send(mcp.Notification(mcp.Initialized, nil))
		c.running.Go(func() { c.exchange(http.MethodGet, nil) })
		time.Sleep(100 * time.Millisecond)
	}
	return func() {
		if !c.modern {
			c.exchange(http.MethodDelete, nil)
		}
		cancel()
		c.running.Wait()
	}
}

func (c *matrixClient) send(m *mcp.Message) {
	if c.process != nil {
		fmt.Fprintf(c.process, "%s\n", m.Bytes())
		return
	}
	c.running.Go(func() { c.exchange(http.MethodPost, m) })
}

func (c *matrixClient) exchange(method string, m *mcp.Message) {
	if c.process != nil {
		return
	}
	var body []byte
	if m != nil {
		body = m.Bytes()
	}
	r, _ := http.NewRequestWithContext(c.ctx, method, c.urls[int(c.sent.Add(1))%len(c.urls)], bytes.NewReader(body))
	r.Header = http.Header{"Authorization": {"Bearer " + c.token}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}}
	c.mu.Lock()
	if c.session != "" {
		r.Header.Set(mcp.HeaderSession, c.session)
	}
	c.mu.Unlock()
	if c.modern {
		r.Header.Set(mcp.HeaderVersion, string(mcp.V20260728))
		r.Header.Set(mcp.HeaderMethod, m.Method())
		for _, field := range []string{"name", "uri"} {
			if name, ok := mcp.Text(mcp.Field(m.Params(), field)); ok {
				r.Header.Set("Mcp-Name", name)
			}
		}
	}
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return
	}
	defer res.Body.Close()
	if id := res.Header.Get(mcp.HeaderSession); id != "" {
		c.mu.Lock()
		c.session = id
		c.mu.Unlock()
	}
	c.read(res.Body)
}

// read handles the messages in lines of JSON or in an event stream.
func (c *matrixClient) read(r io.Reader) {
	for lines := bufio.NewScanner(r); lines.Scan(); {
		m, err := mcp.Parse([]byte(strings.TrimPrefix(lines.Text(), "data: ")), mcp.FromUpstream)
		if err != nil {
			continue
		}
		c.mu.Lock()
		c.received = append(c.received, string(m.Bytes()))
		c.mu.Unlock()
		id := m.ID()
		if m.Method() == mcp.Acknowledged {
			id, _ = mcp.ParseID(mcp.Meta(m.Params(), mcp.MetaSubscriptionID))
		}
		if m.Kind() == mcp.KindRequest {
			c.send(mcp.Answer(id, c.input(m.Method())))
		} else if waiting, ok := c.pending.LoadAndDelete(id); ok {
			waiting.(chan *mcp.Message) <- m
		}
	}
}

func (c *matrixClient) input(method string) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch method {
	case mcp.ElicitationCreate:
		return fmt.Appendf(nil, `{"action":"accept","content":{"name":%q}}`, c.user)
	case mcp.SamplingCreate:
		return fmt.Appendf(nil, `{"role":"assistant","model":"test","content":{"type":"text","text":%q}}`, c.user)
	}
	return fmt.Appendf(nil, `{"roots":[{"uri":%q}]}`, c.root)
}

// request returns the response or the acknowledgment, after any rounds of input.
func (c *matrixClient) request(method, text string) string {
	params := []byte(text)
	if c.modern {
		params = mcp.WithField(params, mcp.Quote(string(mcp.V20260728)), "_meta", mcp.MetaProtocolVersion)
		params = mcp.WithField(params, []byte(matrixCapabilities), "_meta", mcp.MetaClientCapabilities)
	}
	id, response := mcp.NumberID(c.sent.Add(int64(max(len(c.urls), 1)))), make(chan *mcp.Message, 1)
	c.pending.Store(id, response)
	c.send(mcp.Request(id, method, params))
	select {
	case m := <-response:
		if mcp.Field(m.Result(), "inputRequests") == nil {
			return string(m.Bytes())
		}
		for in := range mcp.InputRequests(m.Result()) {
			params = mcp.WithField(params, c.input(in.Method), "inputResponses", in.Key)
		}
		if state := mcp.Field(m.Result(), "requestState"); state != nil {
			params = mcp.WithField(params, state, "requestState")
		}
		return c.request(method, string(params))
	case <-time.After(time.Minute):
		return "no response"
	}
}

func (c *matrixClient) call(tool, key string) string {
	params := fmt.Appendf(nil, `{"name":%q,"arguments":{"key":%q}}`, c.prefix+tool, key)
	if c.modern && tool == "log" {
		params = mcp.WithField(params, mcp.Quote("warning"), "_meta", mcp.MetaLogLevel)
	}
	return c.request(mcp.ToolsCall, string(params))
}

// find returns a received message that contains all words, or "".
func (c *matrixClient) find(words ...string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.received {
		if !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(m, word) }) {
			return m
		}
	}
	return ""
}

// forget discards the messages that have been received, and returns them.
func (c *matrixClient) forget() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	received := c.received
	c.received = nil
	return received
}
