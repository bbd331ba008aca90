package workload

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/jepsen/history"
)

// maxHeld bounds the sessions that a client uses at a time.
const maxHeld = 3

// A session that a client holds.
type session struct{ name, id string }

// sessions opens sessions on one node, uses them on others, lets a principal that
// has nothing to do with them try the same, ends them, and goes on using what was
// ended.
func (c *Client) sessions() func(context.Context) {
	var held, ended []session
	stranger := ""
	return func(ctx context.Context) {
		if stranger == "" {
			c.count++ // a name whose outcome is unknown may be taken
			token, err := newToken(ctx, c.Cluster, fmt.Sprint(c.subject, "-stranger-", c.count))
			if err != nil {
				return // no leader now
			}
			stranger = token
		}
		if len(held) == 0 || len(held) < maxHeld && c.rng.IntN(8) == 0 {
			if s, ok := c.open(c.node()); ok {
				held = append(held, s)
			}
			return
		}
		i := c.rng.IntN(len(held))
		switch n := c.rng.IntN(100); {
		case n < 60:
			c.use(history.Use, http.MethodPost, c.node(), held[i], c.token)
		case n < 75 && len(ended) > 0:
			c.use(history.Use, http.MethodPost, c.node(), ended[c.rng.IntN(len(ended))], c.token)
		case n < 92:
			method := []string{http.MethodPost, http.MethodGet, http.MethodDelete}[c.rng.IntN(3)]
			c.use(history.Foreign, method, c.node(), held[i], stranger)
		default:
			node := c.node()
			c.use(history.End, http.MethodDelete, node, held[i], c.token)
			c.use(history.Use, http.MethodPost, node, held[i], c.token)
			ended = append(ended[max(0, len(ended)+1-maxHeld):], held[i])
			held = append(held[:i], held[i+1:]...)
		}
	}
}

// open opens a session and says that the client is ready.
func (c *Client) open(node string) (session, bool) {
	s := session{name: c.value()}
	o := c.begin(node, history.Initialize, s.name)
	ctx, cancel := c.patience()
	defer cancel()
	_, header, err := c.exchange(ctx, packet{method: http.MethodPost, node: node, token: c.token, body: initialize}, &o)
	s.id = header.Get("Mcp-Session-Id")
	c.finish(&o, err)
	if err != nil || s.id == "" {
		return s, false
	}
	o = c.begin(node, history.Use, s.name)
	_, _, err = c.exchange(ctx, packet{method: http.MethodPost, node: node, session: s.id, token: c.token, body: initialized}, &o)
	c.finish(&o, err)
	return s, true
}

// use sends one request in a session, which is perhaps somebody else's.
func (c *Client) use(do, method, node string, s session, token string) {
	o := c.begin(node, do, s.name)
	o.Method = method
	ctx, cancel := c.patience()
	defer cancel()
	p := packet{method: method, node: node, session: s.id, token: token}
	if method == http.MethodPost {
		p.body = ping
	}
	if method == http.MethodGet {
		a, err := c.send(ctx, p)
		if err == nil {
			err = readStreamStart(a, &o)
			a.Body.Close()
		}
		c.finish(&o, err)
		return
	}
	_, _, err := c.exchange(ctx, p, &o)
	c.finish(&o, err)
}

// reconnectStream is the whole response to a session's GET from a node that cannot yet check the
// token or the session. Its status is 200, because clients do not reconnect after an error.
const reconnectStream = "retry: 1000\n\n"

// readStreamStart records the response to a session's GET in o. It returns nil if the node served
// the session, which is the case for any successful response that differs from reconnectStream.
func readStreamStart(a *http.Response, o *history.Operation) error {
	o.Status = a.StatusCode
	if err := statusFault(a, nil); err != nil {
		return err
	}
	start, err := io.ReadAll(io.LimitReader(a.Body, int64(len(reconnectStream))+1))
	o.Result = string(start)
	switch {
	case err == nil && o.Result == reconnectStream:
		return fault.New(fault.Unavailable, "the node asked the client to reconnect")
	case err != nil && strings.HasPrefix(reconnectStream, o.Result):
		return fault.New(fault.OutcomeUnknown, "cannot read the stream: %v", err)
	}
	return nil
}
