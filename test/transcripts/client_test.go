package transcripts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A client is an MCP client that does what the transcript says.
type client struct {
	s            *stage
	name         string
	version      mcp.Version
	path         string // of the endpoint
	capabilities []byte
	http         *http.Client

	mu        sync.Mutex
	session   string
	visits    int      // so far
	requests  int64    // so far
	lastEvent string   // the newest event id
	asked     []mcp.ID // questions that it has not answered
	progress  []byte   // the token of the newest one; nil for none
	open      []*visit // connections
}

// A visit is one HTTP request and what comes back.
type visit struct {
	*client
	from   string   // node
	order  string   // of what it tells among that of others at the same time
	ids    []mcp.ID // that may be answered; a GET has those of all requests before it
	ctx    context.Context
	hangUp context.CancelFunc
}

// dialer is how somebody reaches others.
func (s *stage) dialer(name string) func(ctx context.Context, network, at string) (net.Conn, error) {
	return func(ctx context.Context, _, at string) (net.Conn, error) {
		host, _, _ := net.SplitHostPort(at)
		s.net.SetLatency(name, host, s.latency(name, host))
		return s.net.Host(name).Dial(ctx, at)
	}
}

func (c *client) info() []byte { return []byte(`{"name":"` + c.name + `","version":"1"}`) }

// send is the client's line of a transcript: a GET, a DELETE, or a POST of one message
// or several, which are a batch.
func (c *client) send(to, verb string, headers map[string]string, list ...*mcp.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.visits++
	v := &visit{client: c, from: to, order: fmt.Sprintf("2 %s %06d", c.name, c.visits)}
	v.ctx, v.hangUp = context.WithCancel(c.s.ctx)
	var body []string
	for _, m := range list {
		m = c.complete(m)
		if m.ID() != "" {
			v.ids = append(v.ids, m.ID()) // that of an answer, too: it may be refused
		}
		body = append(body, string(m.Bytes()))
	}
	if verb == http.MethodGet {
		for n := range c.requests {
			v.ids = append(v.ids, mcp.NumberID(n+1))
		}
	}
	text := strings.Join(body, ",")
	if len(list) > 1 {
		text = "[" + text + "]"
	}
	r, err := http.NewRequestWithContext(v.ctx, verb, "http://"+to+c.path, strings.NewReader(text))
	if err != nil {
		c.s.t.Fatal(err)
	}
	person, _, _ := strings.Cut(c.name, "@")
	r.Header.Set("Authorization", "Bearer "+person)
	r.Header.Set("Accept", "application/json, text/event-stream")
	if len(list) > 0 {
		r.Header.Set("Content-Type", "application/json")
	}
	c.address(r.Header, list)
	for name, value := range headers {
		owner, isID := strings.CutSuffix(value, "'s")
		switch {
		case isID && c.s.clients[owner] != nil:
			r.Header.Set(name, c.s.clients[owner].session)
		case name == "Last-Event-ID" && value == "":
			r.Header.Set(name, c.lastEvent)
		case value == "":
			r.Header.Del(name)
		default:
			r.Header.Set(name, value)
		}
	}
	c.open = append(c.open, v)
	c.s.running.Go(func() { v.hear(r) })
}

// complete gives m its id, and what each request says of its sender.
func (c *client) complete(m *mcp.Message) *mcp.Message {
	switch m.Kind() {
	case mcp.KindRequest:
		c.requests++
		m = m.WithID(mcp.NumberID(c.requests))
	case mcp.KindNotification:
		switch m.Method() {
		case mcp.Cancelled:
			return m.WithParams(mcp.WithField(m.Params(), []byte(mcp.NumberID(c.requests)), "requestId"))
		case mcp.Progress:
			return m.WithParams(mcp.WithField(m.Params(), c.progress, "progressToken"))
		}
	default:
		if len(c.asked) == 0 {
			return m.WithID(mcp.TextID("of nothing"))
		}
		last := len(c.asked) - 1
		m = m.WithID(c.asked[last])
		c.asked = c.asked[:last]
	}
	params := m.Params()
	set := func(value []byte, path ...string) {
		if mcp.Field(params, path...) == nil {
			params = mcp.WithField(params, value, path...)
		}
	}
	switch {
	case m.Kind() != mcp.KindRequest:
		return m
	case c.version.Modern():
		set(mcp.Quote(string(c.version)), "_meta", mcp.MetaProtocolVersion)
		set(c.capabilities, "_meta", mcp.MetaClientCapabilities)
		set(c.info(), "_meta", mcp.MetaClientInfo)
	case m.Method() == mcp.Initialize:
		set(mcp.Quote(string(c.version)), "protocolVersion")
		set(c.capabilities, "capabilities")
		set(c.info(), "clientInfo")
	default:
		return m
	}
	return m.WithParams(params)
}

// address sets the headers that the protocol wants.
func (c *client) address(h http.Header, list []*mcp.Message) {
	if !c.version.Modern() {
		if c.session != "" {
			h.Set(mcp.HeaderSession, c.session)
			h.Set(mcp.HeaderVersion, string(c.version))
		}
		return
	}
	h.Set(mcp.HeaderVersion, string(c.version))
	if len(list) == 0 || list[0].Method() == "" {
		return
	}
	h.Set(mcp.HeaderMethod, list[0].Method())
	if field := mcp.NameField(list[0].Method()); field != "" {
		name, _ := mcp.Text(mcp.Field(list[0].Params(), field))
		h.Set(mcp.HeaderName, mcp.EncodeHeader(name))
	}
}

// hear tells what comes back.
func (v *visit) hear(r *http.Request) {
	defer v.end()
	resp, err := v.http.Do(r)
	if err != nil {
		v.tell("", "(no answer)")
		return
	}
	defer resp.Body.Close()
	if session := resp.Header.Get(mcp.HeaderSession); session != "" {
		v.mu.Lock()
		v.session = session
		v.mu.Unlock()
	}
	head := v.s.head(resp.StatusCode, resp.Header)
	if strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream") {
		v.events(head, resp.Body)
		return
	}
	body, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		v.tell("", "(the connection breaks)")
	case len(body) > 0:
		v.read(head, body)
	case resp.StatusCode != http.StatusAccepted:
		v.tell(head, "")
	}
}

func (v *visit) end() {
	v.hangUp()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.open = slices.DeleteFunc(v.open, func(o *visit) bool { return o == v })
}

// tell tells what the client hears, until it hangs up.
func (v *visit) tell(head, text string) {
	if v.ctx.Err() == nil {
		v.s.tell(v.order, "%s -> %s%s: %s", v.from, v.name, head, text)
	}
}

// events tells those of a stream, up to its end: the answer, if there is one.
func (v *visit) events(head string, body io.Reader) {
	stream := sse.NewReader(body, 16<<20)
	answered := false
	for {
		e, err := stream.Next()
		switch {
		case err != nil && answered:
			return
		case errors.Is(err, io.EOF):
			v.tell("", "(the stream ends)")
			return
		case err != nil:
			v.tell("", "(the connection breaks)")
			return
		}
		if e.HasID {
			v.mu.Lock()
			v.lastEvent = e.ID
			v.mu.Unlock()
		}
		if len(e.Data) > 0 {
			answered = v.read(head, e.Data) || answered
			head = ""
		}
	}
}

// read tells what a body says, and reports whether the answer was in it. Questions wait
// for the client's answer; a ping is there for its event id alone.
func (v *visit) read(head string, body []byte) (answered bool) {
	list, _, err := mcp.ParseAny(body, mcp.FromUpstream)
	if err != nil {
		v.tell(head, string(body))
		return false
	}
	for _, m := range list {
		switch {
		case m.Method() == mcp.Ping:
			continue
		case m.Kind() == mcp.KindRequest:
			if _, err := strconv.ParseInt(string(m.ID()), 10, 32); err != nil {
				v.s.t.Errorf("%s received a request with the ID %s, want a 32-bit integer", v.name, m.ID())
			}
			v.mu.Lock()
			v.asked = append(v.asked, m.ID())
			v.progress = mcp.Meta(m.Params(), mcp.MetaProgressToken)
			v.mu.Unlock()
		case m.Method() == "" && slices.Contains(v.ids, m.ID()):
			answered = true
		case m.Method() == "" && m.ID() != "": // without one it is the whole request that was refused
			v.s.t.Errorf("%s asked under the ids %s and was answered %s", v.name, v.ids, m.Bytes())
		}
		m = v.s.trim(m)
		if m.Kind() == mcp.KindRequest {
			m = withoutToken(m)
		}
		v.tell(head, write(m))
	}
	return answered
}

// hangUp closes the newest connection.
func (c *client) hangUp() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.open) == 0 {
		c.s.t.Fatalf("%s has no connection", c.name)
	}
	c.open[len(c.open)-1].hangUp()
}
