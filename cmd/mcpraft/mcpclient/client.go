package mcpclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	protocol     = mcp.V20251125
	maxMessage   = 16 << 20         // bytes per message
	maxPages     = 1000             // pages per list
	maxResumes   = 10               // consecutive resumptions of a stream without an event
	replyTimeout = 10 * time.Second // timeout for posting a response to the server
	endTimeout   = 2 * time.Second  // timeout for ending a session
)

// Config configures a Client.
type Config struct {
	URLs  []string // the same endpoint on one or more nodes, tried in order
	Token string   // bearer token

	// CurrentToken, if not nil, replaces Token. It is called for each request.
	CurrentToken func() string

	TLS     *tls.Config // nil means the system defaults
	Name    string      // client name, for the server's logs
	Version string      // client version, for the server's logs

	// Dial opens a connection. If nil, the client dials TCP. Tests use it to supply another network.
	Dial func(ctx context.Context, addr string) (net.Conn, error)

	// Notify, if not nil, is called for each notification, in order of arrival.
	Notify func(method string, params []byte)
	// Answer handles server-to-client requests, such as elicitation/create. If it is nil, the
	// client does not declare the elicitation capability.
	Answer func(ctx context.Context, method string, params []byte) (result []byte, err error)

	// Capabilities, if not empty, is the JSON object to declare instead of the one that Answer implies.
	Capabilities string
}

// A Client is one MCP session. It is not safe for concurrent use.
type Client struct {
	c        Config
	endpoint *Endpoint
	session  string
	version  string // negotiated
	last     int64  // ID of the latest request
}

// New returns a Client. It sends nothing until Open is called.
func New(c Config) *Client {
	return &Client{c: c, endpoint: NewDialedEndpoint(c.URLs, c.Token, c.TLS, c.Dial).WithCurrentToken(c.CurrentToken)}
}

// A Server is the server's description of itself from initialization.
type Server struct {
	Version string // negotiated protocol version
	Result  []byte // the initialize result
}

// Open initializes the session.
func (c *Client) Open(ctx context.Context) (Server, error) {
	capabilities := "{}"
	if c.c.Answer != nil {
		capabilities = `{"elicitation":{}}`
	}
	params := fmt.Sprintf(`{"protocolVersion":%q,"capabilities":%s,"clientInfo":{"name":%s,"version":%s}}`,
		protocol, cmp.Or(c.c.Capabilities, capabilities), mcp.Quote(cmp.Or(c.c.Name, "mcpraft")), mcp.Quote(cmp.Or(c.c.Version, "0")))
	result, err := c.Call(ctx, mcp.Initialize, []byte(params))
	if err != nil {
		return Server{}, err
	}
	version, ok := mcp.Text(mcp.Field(result, "protocolVersion"))
	if !ok {
		return Server{}, fault.New(fault.Unreachable, "not an MCP server: its response to initialize has no protocolVersion")
	}
	c.version = version
	return Server{Version: version, Result: result}, c.post(ctx, mcp.Notification(mcp.Initialized, nil))
}

// Close ends the session. Failures are ignored, because the session will expire.
func (c *Client) Close(ctx context.Context) {
	defer c.endpoint.Close()
	if c.session == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTimeout)
	defer cancel()
	resp, err := c.send(ctx, http.MethodDelete, nil, "")
	if err == nil {
		resp.Body.Close()
	}
}

// Roam switches to the next address for the following requests.
func (c *Client) Roam() { c.endpoint.Next(c.endpoint.URL()) }

// Call sends a request and returns its result. An error reported by the server is returned as a
// *fault.Error with the server's message.
func (c *Client) Call(ctx context.Context, method string, params []byte) ([]byte, error) {
	c.last++
	id := mcp.NumberID(c.last)
	resp, err := c.send(ctx, http.MethodPost, mcp.Request(id, method, params).Bytes(), "")
	if err != nil {
		return nil, err
	}
	if method == mcp.Initialize {
		c.session = resp.Header.Get(mcp.HeaderSession)
	}
	answer, err := c.await(ctx, resp, id)
	if err != nil {
		return nil, err
	}
	if e := mcp.FromToolError(answer).Err(); e != nil {
		return nil, failure(0, e)
	}
	return answer.Result(), nil
}

// List calls each once for every item in the named member of the results of method. It follows
// cursors as [mcp.Paginate] does, and skips repeated items.
func (c *Client) List(ctx context.Context, method, member string, each func(item []byte) error) error {
	var stopped error
	err := mcp.Paginate(member, maxPages, func(cursor []byte) ([]byte, error) {
		if cursor == nil {
			return c.Call(ctx, method, []byte("{}"))
		}
		return c.Call(ctx, method, mcp.WithField(nil, cursor, "cursor"))
	}, func(item []byte, repeated bool) bool {
		if !repeated {
			stopped = each(item)
		}
		return stopped == nil
	})
	switch {
	case errors.Is(err, mcp.ErrNoList):
		return fault.New(fault.Integrity, "the response to %s has no list of %s", method, member)
	case errors.Is(err, mcp.ErrTooManyPages):
		return fault.New(fault.TooLarge, "the list has more than %d pages", maxPages)
	case err != nil:
		return err
	}
	return stopped
}

// post sends a message that expects no response.
func (c *Client) post(ctx context.Context, m *mcp.Message) error {
	resp, err := c.send(ctx, http.MethodPost, m.Bytes(), "")
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, maxMessage)) // drain so that the connection is reused
	return nil
}

// send returns the response from the first address that accepts the request. An HTTP error status
// is returned as an error.
func (c *Client) send(ctx context.Context, method string, body []byte, lastEvent string) (*http.Response, error) {
	header := make(http.Header)
	if c.session != "" {
		header.Set(mcp.HeaderSession, c.session)
	}
	if c.version != "" {
		header.Set(mcp.HeaderVersion, c.version)
	}
	if lastEvent != "" {
		header.Set(mcp.HeaderLastEventID, lastEvent)
	}
	resp, err := c.endpoint.Send(ctx, method, header, body)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode >= 300 {
		if m, err := mcp.Parse(body, mcp.FromUpstream); err == nil && m.Method() == mcp.ToolsCall {
			return CheckedCall(resp)
		}
	}
	return Checked(resp)
}

// await reads messages until the response to id arrives, handling server-to-client requests along
// the way.
func (c *Client) await(ctx context.Context, resp *http.Response, id mcp.ID) (*mcp.Message, error) {
	if !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream") {
		defer resp.Body.Close()
		text, err := io.ReadAll(io.LimitReader(resp.Body, maxMessage+1))
		if err != nil {
			return nil, lost(err)
		}
		return findResponse(text, id)
	}
	s := stream{client: c, id: id}
	for {
		answer, err := s.read(ctx, resp.Body)
		resp.Body.Close()
		if answer != nil || err != nil {
			return answer, err
		}
		if resp, err = s.resume(ctx); err != nil {
			return nil, err
		}
	}
}

func findResponse(text []byte, id mcp.ID) (*mcp.Message, error) {
	m, err := mcp.Parse(text, mcp.FromUpstream)
	if err != nil {
		return nil, fault.New(fault.Integrity, "the response is not a JSON-RPC message: %v", err)
	}
	if m.ID() != id {
		return nil, fault.New(fault.Integrity, "the response is for request %s, not %s", m.ID(), id)
	}
	return m, nil
}

func lost(err error) error {
	return fault.New(fault.OutcomeUnknown, "the connection was lost before the response arrived: %v", err).
		WithHint("the request may have been executed: check before you retry")
}

// A stream is the event stream of one request, which can span several connections.
type stream struct {
	client *Client
	id     mcp.ID
	event  string        // last event ID
	retry  time.Duration // reconnect delay requested by the server
	empty  int           // consecutive connections without an event
}

// read reads events from one connection. It returns nil, nil if the connection ends without the
// response.
func (s *stream) read(ctx context.Context, body io.Reader) (*mcp.Message, error) {
	events := sse.NewReader(body, maxMessage)
	s.empty++
	for {
		e, err := events.Next()
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if errors.Is(err, sse.ErrTooLarge) {
			return nil, fault.New(fault.TooLarge, "a message from the server has more than %d bytes", maxMessage)
		}
		if err != nil {
			return nil, nil //nolint:nilerr // the stream has ended: the caller resumes it
		}
		s.empty = 0
		if e.HasID {
			s.event = e.ID
		}
		s.retry = cmp.Or(e.Retry, s.retry)
		if len(e.Data) == 0 {
			continue
		}
		m, err := mcp.Parse(e.Data, mcp.FromUpstream)
		if err != nil {
			return nil, fault.New(fault.Integrity, "an event is not a JSON-RPC message: %v", err)
		}
		if done, err := s.dispatch(ctx, m); done || err != nil {
			return m, err
		}
	}
}

// dispatch dispatches a message and reports whether it is the awaited response.
func (s *stream) dispatch(ctx context.Context, m *mcp.Message) (bool, error) {
	switch m.Kind() {
	case mcp.KindNotification:
		if s.client.c.Notify != nil {
			s.client.c.Notify(m.Method(), m.Params())
		}
		return false, nil
	case mcp.KindRequest:
		return false, s.client.reply(ctx, m)
	default:
		return m.ID() == s.id, nil
	}
}

// resume reconnects and resumes the stream after the last event.
func (s *stream) resume(ctx context.Context) (*http.Response, error) {
	if s.event == "" || s.empty > maxResumes {
		return nil, lost(io.ErrUnexpectedEOF)
	}
	var err error
	for ; s.empty <= maxResumes; s.empty++ {
		if wait.Sleep(ctx, cmp.Or(s.retry, time.Second)) != nil {
			return nil, ctx.Err()
		}
		var resp *http.Response
		if resp, err = s.client.send(ctx, http.MethodGet, nil, s.event); err == nil {
			return resp, nil
		}
		if !fault.Of(err).Retryable() {
			return nil, err
		}
	}
	return nil, err
}

// reply responds to a server-to-client request.
func (c *Client) reply(ctx context.Context, m *mcp.Message) error {
	answer := mcp.Failed(m.ID(), &mcp.Error{Code: mcp.CodeMethodNotFound, Message: "this client does not support " + m.Method()})
	switch {
	case m.Method() == mcp.Ping:
		answer = mcp.Answer(m.ID(), nil)
	case c.c.Answer != nil:
		result, err := c.c.Answer(ctx, m.Method(), m.Params())
		if err == nil {
			answer = mcp.Answer(m.ID(), result)
		} else if ctx.Err() != nil {
			return ctx.Err()
		} else {
			answer = mcp.Failed(m.ID(), &mcp.Error{Code: mcp.CodeDeclined, Message: err.Error()})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	return c.post(ctx, answer)
}

// failure converts a JSON-RPC error to a fault. Errors from a node include their kind. Errors from
// an upstream have only a code.
func failure(status int, e *mcp.Error) *fault.Error {
	f := fault.New(kindOf(status), "%s", e.Message)
	reason, _ := mcp.Text(mcp.Field(e.Data, "gateway", "reason"))
	if reason == "node_lost" {
		f.Kind = fault.OutcomeUnknown
	} else if kind := fault.Parse(reason); kind != fault.Internal {
		f.Kind = kind
	} else if status == 0 || status == http.StatusOK {
		f.Kind = kindOfCode(e.Code)
	}
	if hint, ok := mcp.Text(mcp.Field(e.Data, "hint")); ok {
		f.Hint = hint
	} else if advice, ok := mcp.Text(mcp.Field(e.Data, "details", "advice")); ok {
		f.Hint = advice
	}
	if id, ok := mcp.Text(mcp.Field(e.Data, "request_id")); ok {
		f = f.WithDetail("request_id", id)
	}
	return f.WithDetail("code", strconv.Itoa(e.Code))
}

func kindOfCode(code int) fault.Kind {
	switch code {
	case mcp.CodeInvalidParams, mcp.CodeInvalidRequest, mcp.CodeParse:
		return fault.Invalid
	case mcp.CodeMethodNotFound:
		return fault.Unsupported
	case mcp.CodeResourceNotFound:
		return fault.NotFound
	}
	return fault.Internal
}

// kindOf maps an HTTP status to a fault kind.
func kindOf(status int) fault.Kind {
	switch status {
	case http.StatusBadRequest:
		return fault.Invalid
	case http.StatusUnauthorized:
		return fault.Unauthenticated
	case http.StatusForbidden:
		return fault.Forbidden
	case http.StatusNotFound:
		return fault.NotFound
	case http.StatusMethodNotAllowed:
		return fault.MethodNotAllowed
	case http.StatusRequestEntityTooLarge:
		return fault.TooLarge
	case http.StatusTooManyRequests:
		return fault.Quota
	case http.StatusServiceUnavailable:
		return fault.Unavailable
	case http.StatusBadGateway:
		return fault.Unreachable
	case http.StatusGatewayTimeout:
		return fault.Timeout
	}
	return fault.Internal
}
