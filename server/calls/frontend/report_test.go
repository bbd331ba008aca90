package frontend

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// answering does what the method of a message says.
func answering() *fakeHandler {
	answer := func(m *exchange.Message) (*mcp.Message, error) {
		m.Server, m.Item = "time", "now"
		switch m.Method() {
		case "tools/call":
			return mcp.Answer(m.ID(), []byte(`{"content":[],"isError":true}`)), nil
		case "prompts/get":
			return mcp.Failed(m.ID(), &mcp.Error{Code: -32602, Message: "no such prompt"}), nil
		case "resources/read":
			return nil, fault.New(fault.Quota, "enough")
		case "tools/list":
			panic("broken")
		}
		if m.Kind() != mcp.KindRequest {
			return nil, nil
		}
		return mcp.Answer(m.ID(), nil), nil
	}
	return &fakeHandler{
		post: func(_ context.Context, _ *exchange.Request, m *exchange.Message, s exchange.Stream) (exchange.Answer, error) {
			if m.Method() == mcp.SubscriptionsListen {
				_ = s.Send(sse.Event{Data: []byte("1")})
			}
			a, err := answer(m)
			return exchange.Answer{Message: a}, err
		},
		batch: func(_ context.Context, r *exchange.Request, list []*exchange.Message, _ exchange.Stream) (answers []*mcp.Message, err error) {
			if !r.HasSession {
				return nil, fault.New(fault.Invalid, "a batch needs a session")
			}
			for _, m := range list {
				a, err := answer(m)
				m.Ended(a, err)
				if a != nil {
					answers = append(answers, a)
				}
			}
			return answers, nil
		},
		listen: func(_ context.Context, _ *exchange.Request, s exchange.Stream) error {
			return s.Send(sse.Event{Data: []byte("1")})
		},
		end: func(context.Context, *exchange.Request) error { return fault.New(fault.NotFound, "no such session") },
	}
}

func TestWhatBecameOfEachMessageIsReportedOnce(t *testing.T) {
	call := func(method string) string { return fmt.Sprintf(`{"jsonrpc":"2.0","id":7,"method":%q}`, method) }
	for _, c := range []struct {
		name, method, path, text string
		headers                  []string
		want                     []string // method, server, item, result and error
	}{
		{"a request", "POST", "/mcp", ping, nil, []string{"ping time now ok "}},
		{"a notification", "POST", "/mcp", `{"jsonrpc":"2.0","method":"a/b"}`, nil, []string{"notification time now ok "}},
		{"an error of the tool", "POST", "/mcp", call("tools/call"), nil, []string{"tools/call time now tool_error tool_error"}},
		{"an error of the server", "POST", "/mcp", call("prompts/get"), nil, []string{"prompts/get time now failed -32602"}},
		{"an error of the handler", "POST", "/mcp", call("resources/read"), nil, []string{"resources/read time now refused quota"}},
		{"a handler that breaks", "POST", "/mcp", call("tools/list"), nil, []string{"tools/list time now lost internal"}},
		{"a subscription", "POST", "/mcp", call(mcp.SubscriptionsListen), nil, []string{"subscriptions/listen time now ok "}},
		{"one that is too large", "POST", "/mcp", strings.Replace(call(mcp.SubscriptionsListen), "}", `,"params":{"a":"`+strings.Repeat("a", maxSubscription)+`"}}`, 1), nil, []string{"subscriptions/listen   refused too_large"}},
		{
			"a batch", "POST", "/mcp", "[" + ping + "," + call("resources/read") + `,{"jsonrpc":"2.0","method":"a/b"}]`,
			[]string{headerSession, "s"},
			[]string{"ping time now ok ", "resources/read time now refused quota", "notification time now ok "},
		},
		{"a batch that is refused", "POST", "/mcp", "[" + ping + "," + ping + "]", nil, []string{"ping   refused invalid", "ping   refused invalid"}},
		{"a stream", "GET", "/servers/time/mcp", "", []string{headerSession, "s"}, []string{"GET time  ok "}},
		{"the end of a session", "DELETE", "/servers/time/mcp", "", []string{headerSession, "s"}, []string{"DELETE time  refused not_found"}},
		{"no credentials", "POST", "/servers/time/mcp", ping, []string{"Authorization", ""}, []string{"POST time  refused unauthenticated"}},
		{"a foreign page", "POST", "/mcp", ping, []string{"Origin", "https://evil.example"}, []string{"POST   refused forbidden"}},
		{"no JSON", "POST", "/mcp", "{", nil, []string{"POST   refused -32700"}},
		{"a method of one's own", "BREW", "/mcp", "", nil, []string{"other   refused method_not_allowed"}},
	} {
		var log bytes.Buffer
		ended := 0
		f := newFront(t, answering(), func(c *setup) {
			c.Logger = slog.New(slog.NewJSONHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
			c.ended = func(m *exchange.Message, method, endpoint string) {
				if ended++; m.Request == nil || method != "POST" && m.Message != nil || endpoint == "" {
					t.Errorf("the audit log hears of %+v, by %s at %q", m, method, endpoint)
				}
			}
		})
		r := httptest.NewRequest(c.method, "http://localhost"+c.path, strings.NewReader(c.text))
		dress(r, append(c.headers, "User-Agent", "tester/1")...)
		f.ServeHTTP(httptest.NewRecorder(), r)
		var got []string
		for line := range bytes.Lines(log.Bytes()) {
			if !bytes.Contains(line, []byte(`"msg":"mcp message"`)) {
				continue
			}
			var said struct{ Method, Upstream, Item, Result, Error, Remote, Agent string }
			if err := json.Unmarshal(line, &said); err != nil {
				t.Fatal(err)
			}
			got = append(got, strings.Join([]string{said.Method, said.Upstream, said.Item, said.Result, said.Error}, " "))
			if said.Remote != "192.0.2.1" || said.Agent != "tester/1" {
				t.Errorf("%s: by %q from %q", c.name, said.Agent, said.Remote)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
		counted := 0.0
		for _, byResult := range f.metrics.messages {
			for _, counter := range byResult {
				counted += testutil.ToFloat64(counter)
			}
		}
		if counted != float64(len(c.want)) || ended != len(c.want) {
			t.Errorf("%s: %v were counted, and the audit log heard of %d, want %d", c.name, counted, ended, len(c.want))
		}
	}
}

func TestANodeWithoutAnAuditLogTakesNoMessages(t *testing.T) {
	f := newFront(t, answering(), func(c *setup) {
		c.refuses = func() error { return fault.New(fault.Unavailable, "the disk is full") }
	})
	r, w := httptest.NewRequest("POST", "http://localhost/mcp", strings.NewReader(ping)), httptest.NewRecorder()
	dress(r)
	f.ServeHTTP(w, r)
	if w.Code != fault.Unavailable.Status() || !strings.Contains(w.Body.String(), "the disk is full") {
		t.Errorf("status %d: %s", w.Code, w.Body)
	}
}
