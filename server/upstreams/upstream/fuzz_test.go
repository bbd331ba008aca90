package upstream

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// A fixedTransport returns the same response to every request.
type fixedTransport struct {
	status      int
	contentType string
	body        []byte
}

func (f fixedTransport) Send(context.Context, *httpclient.Request) (httpclient.Response, error) {
	header := http.Header{"Content-Type": {f.contentType}, "Location": {"/elsewhere"}}
	return httpclient.Response{Status: f.status, Header: header, Length: -1, Body: io.NopCloser(bytes.NewReader(f.body))}, nil
}

// A countingBudget counts the bytes that have not been released.
type countingBudget struct{ held int64 }

func (c *countingBudget) Acquire(_ context.Context, n int64) error { c.held += n; return nil }
func (c *countingBudget) TryAcquire(n int64) bool                  { c.held += n; return true }
func (c *countingBudget) Release(n int64)                          { c.held -= n }

// Whatever an upstream answers, it is a message that answers the request, or an
// error that a stranger may read; and the budget gets back what it gave.
func FuzzAnswer(f *testing.F) {
	for _, body := range []string{
		`{"jsonrpc":"2.0","id":1,"result":{}}`, `{"jsonrpc":"2.0","id":"1","error":{"code":1,"message":"m"}}`,
		`[{"jsonrpc":"2.0","id":1,"result":{}}]`, "data: {\"jsonrpc\":\"2.0\",\"id\":1,\"result\":{}}\n\n",
		"id: 1\nretry: 5\ndata:\n\n: c\n\nevent: message\ndata: {\"jsonrpc\":\"2.0\",\"method\":\"notifications/progress\",\"params\":{\"progressToken\":1}}\n\n",
		"<html>", "", "\xef\xbb\xbf {", "session not found", `{"jsonrpc":"2.0","error":{"code":-32022,"message":"m","data":{"supported":["2026-07-28",1]}}}`,
	} {
		for _, contentType := range []string{"application/json", "text/event-stream", "text/plain"} {
			f.Add(200, contentType, []byte(body))
		}
		f.Add(404, "text/plain", []byte(body))
		f.Add(307, "", []byte(body))
	}
	f.Fuzz(func(t *testing.T, status int, contentType string, data []byte) {
		if status < 200 || status > 599 {
			return
		}
		budget := &countingBudget{}
		u := NewTest(TestConfig{Budget: budget})
		up, err := newUpstream(u, recordFor("http://up.example/"))
		if err != nil {
			t.Fatal(err)
		}
		up.sites.all[0].client = fixedTransport{status, contentType, data}
		st := &sessionState{site: up.sites.all[0], version: mcp.V20251125, id: "s"}
		p := &path{up: up, state: st}
		c, err := p.newCall(t.Context(), &Caller{}, mcp.Request("7", mcp.ToolsCall, []byte(`{"name":"t","_meta":{"progressToken":"p"}}`)))
		if err != nil {
			t.Fatal(err)
		}
		c.id = "1"
		c.timer = &callTimer{}
		ctx, clock := startCallTimer(t.Context(), c.timeout, c.timeout, 0)
		defer clock.stop()
		c.timer, c.serverRequests = clock, newServerRequests(up, nil, func(context.Context, *mcp.Message) error { return nil }, nil)
		answer, err := exchangeOnce(ctx, c)
		c.serverRequests.close()
		if budget.held != 0 {
			t.Errorf("%d bytes of the budget are lost", budget.held)
		}
		if err == nil {
			if !isResponseTo(answer, "1") || status >= 300 {
				t.Errorf("%d gave %s", status, answer.Bytes())
			}
			return
		}
		clear := fault.As(up.toFault(err))
		if clear.Kind == fault.Internal || clear.Message == "" || !printable(sanitize(clear.Message)) && !isText(clear.Message) {
			t.Errorf("%v became %v %q", err, clear.Kind, clear.Message)
		}
		if r, ok := errors.AsType[*rejection](err); ok {
			_ = r.Error()
			_ = r.provesSessionLost(true)
			_, _ = eraFromRejection(r, mcp.V20260728)
			_ = newestModern(r.supported())
		}
	})
}

// exchangeOnce is exchange without resuming, which would only repeat the response.
func exchangeOnce(ctx context.Context, c *call) (*mcp.Message, error) {
	res, err := c.site.send(ctx, &httpclient.Request{Method: http.MethodPost, URL: c.url, Header: c.header, Body: c.message.Bytes()})
	if err != nil {
		return nil, err
	}
	b, err := openBody(ctx, c.up.newMeter(), res)
	if err != nil {
		return nil, err
	}
	defer b.close()
	switch {
	case res.Status >= 300:
		return nil, readRejection(ctx, b)
	case b.format == formatStream:
		return c.readEvents(ctx, b)
	case b.format == formatJSON:
		return c.readJSON(ctx, b)
	}
	return nil, errNotJSONRPC
}

func isText(s string) bool {
	for _, r := range s {
		if r < ' ' {
			return false
		}
	}
	return true
}

func recordFor(url string) record.Upstream {
	return record.Upstream{Alias: "up", Transport: record.TransportHTTP, URL: url, Revision: 1}
}
