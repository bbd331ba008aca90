package frontend

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// pathAuth names each caller after the endpoint that the token was checked for.
type pathAuth struct{}

func (pathAuth) Authenticate(ctx context.Context, _, token, path string) (exchange.Caller, error) {
	caller, err := fakeAuth{}.Authenticate(ctx, "", token, path)
	caller.Principal.Subject = path
	return caller, err
}

// eachIngress runs test for several prefixes, both stripped and forwarded. Sent is the prefix that
// reaches the node. A response has the endpoint as the authenticator and the handler saw it.
func eachIngress(t *testing.T, test func(t *testing.T, s *site, prefix, sent string)) {
	h := &fakeHandler{post: func(_ context.Context, q *exchange.Request, m *exchange.Message, _ exchange.Stream) (exchange.Answer, error) {
		seen := fmt.Sprint(q.Caller.Principal.Subject, " ", q.Prefix+q.Path())
		return exchange.Answer{Message: mcp.Answer(m.ID(), mcp.WithField(nil, mcp.Quote(seen), "seen"))}, nil
	}}
	for _, prefix := range []string{"/gateway", "/a/b", "/user/a@b", "/mcp", "/servers", "/servers/a/mcp", "/sse", "/find", "/health"} {
		for _, sent := range []string{"", prefix} {
			t.Run(fmt.Sprintf("%s stripped=%v", prefix, sent == ""), func(t *testing.T) {
				test(t, serve(t, h, func(c *setup) {
					c.PublicURL, c.SSE, c.Authenticator = "https://tools.example"+prefix, true, pathAuth{}
				}), prefix, sent)
			})
		}
	}
}

var endpointPaths = []string{"/mcp", "/mcp/find", "/servers/a/mcp", "/servers/mcp/mcp", "/servers/servers/mcp/find", "/mcp/stateless", "/servers/stateless/mcp/find/stateless"}

func TestPrefixIsOptionalOverHTTP(t *testing.T) {
	eachIngress(t, func(t *testing.T, s *site, prefix, sent string) {
		for _, path := range endpointPaths {
			// The fast path serves the first two requests; the second reuses the admission.
			for _, pragma := range []string{"", "", "no-cache"} {
				o := s.do(t, "POST", sent+path, ping, "Host", "tools.example", "Pragma", pragma)
				if want := `"` + path + " " + prefix + path + `"`; !strings.Contains(o.text, want) {
					t.Errorf("POST %s: %d %s, want %s", sent+path, o.StatusCode, o.text, want)
				}
			}
			http.DefaultClient.CloseIdleConnections()
		}
		for _, path := range []string{sent + "/nothing", prefix + "x/mcp/mcp"} {
			if o := s.do(t, "POST", path, ping); o.StatusCode != 404 || !strings.Contains(o.text, " "+prefix+"/servers/{name}/mcp") {
				t.Errorf("POST %s: %d %s", path, o.StatusCode, o.text)
			}
		}
		for _, path := range []string{"/readyz", "/livez"} {
			if o := s.do(t, "GET", sent+path, "", "Accept", ""); o.StatusCode != 200 {
				t.Errorf("GET %s: %d %s", sent+path, o.StatusCode, o.text)
			}
		}
	})
}

func TestSSEEndpointEventHasThePrefix(t *testing.T) {
	eachIngress(t, func(t *testing.T, s *site, prefix, sent string) {
		res, err := http.DefaultClient.Do(s.request(t, "GET", sent+"/servers/a/sse", ""))
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		events := &terminal{t: t, lines: bufio.NewReader(res.Body)}
		events.hears("event: endpoint")
		line, _ := events.lines.ReadString('\n')
		query, ok := strings.CutPrefix(strings.TrimSpace(line), "data: "+prefix+"/servers/a/messages?")
		if !ok {
			t.Fatalf("the endpoint event has %q", line)
		}
		if o := s.do(t, "POST", sent+"/servers/a/messages?"+query, asking(1, "any")); o.StatusCode != 202 {
			t.Fatalf("POST: %d %s", o.StatusCode, o.text)
		}
		events.hears()
		events.hears("event: message")
		events.hears(`"/servers/a/mcp ` + prefix + `/servers/a/mcp"`)
	})
}

func TestPrefixIsOptionalOverWebSocketAndTCP(t *testing.T) {
	eachIngress(t, func(t *testing.T, s *site, _, sent string) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		serveTCP(t, s.Frontend, l, 10)
		for base, transport := range map[string]pipe.Transport{"ws://" + s.addr: pipe.WebSocket{}, "tcp://" + l.Addr().String(): pipe.TCP{}} {
			p, err := transport.Open(t.Context(), pipe.Options{Endpoint: base + sent + "/servers/a/mcp", Header: pipe.Bearer(goodToken)})
			if err != nil {
				t.Fatalf("%s: %v", base, err)
			}
			_ = p.Close(nil)
		}
	})
}

func TestHealthChecksNeedNothingAndAreNotRecorded(t *testing.T) {
	var ready, live atomic.Bool
	f := newFront(t, &fakeHandler{}, func(c *setup) {
		c.ready, c.live = ready.Load, live.Load
		c.ended = func(_ *exchange.Message, method, path string) { t.Errorf("%s %s was recorded", method, path) }
	})
	check := func(readiness, liveness int) {
		t.Helper()
		for path, want := range map[string]int{"/": readiness, "/readyz": readiness, "/healthz/": readiness, "/health?verbose": readiness, "/livez": liveness} {
			for _, method := range []string{"GET", "HEAD"} {
				w := httptest.NewRecorder()
				f.ServeHTTP(w, httptest.NewRequest(method, "http://10.0.0.7:7440"+path, nil))
				body := map[int]string{200: `{"status":"ok"}`, 503: `{"status":"failing"}`}[want]
				if w.Code != want || strings.TrimSpace(w.Body.String()) != body {
					t.Errorf("%s %s: %d %s, want %d", method, path, w.Code, w.Body, want)
				}
			}
		}
	}
	strict := httptest.NewRecorder()
	if f.ServeHTTP(strict, httptest.NewRequest("GET", "/readyz?voter=true", nil)); strict.Code != 400 {
		t.Errorf("/readyz?voter=true: %d, want 400", strict.Code)
	}
	check(503, 503)
	live.Store(true)
	check(503, 200)
	ready.Store(true)
	check(200, 200)
	f.LetGo()
	check(503, 200)
}

func TestPreflightAllowsEveryRequestedHeader(t *testing.T) {
	const page = "https://pr-7.preview.example"
	s := serve(t, &fakeHandler{}, func(c *setup) { c.Origins, c.SSE = []string{"https://*.Preview.example:443/"}, true })
	requested := []string{"traceparent", "baggage", "x-api-key", "sentry-trace"}
	for i := range 100 {
		requested = append(requested, fmt.Sprint("mcp-param-", i))
	}
	for _, path := range append([]string{"/sse", "/messages", "/.well-known/oauth-protected-resource/mcp", "/readyz"}, endpointPaths...) {
		r := s.request(t, "OPTIONS", path, "", "Authorization", "", "Origin", page, "Access-Control-Request-Private-Network", "true")
		r.Header["Access-Control-Request-Headers"] = []string{requested[0], strings.Join(requested[1:], ",")}
		o := read(t, r)
		if o.StatusCode != 204 || o.Header.Get("Access-Control-Allow-Origin") != page || o.Header.Get("Access-Control-Allow-Private-Network") != "true" ||
			!strings.HasSuffix(o.Header.Get("Access-Control-Allow-Headers"), strings.Join(requested, ", ")) ||
			!strings.Contains(o.Header.Get("Vary"), "Access-Control-Request-Headers") {
			t.Errorf("%s: %d %v", path, o.StatusCode, o.Header)
		}
	}
}

func TestOnlyAnAllowedPageCanReadErrors(t *testing.T) {
	f := newFront(t, &fakeHandler{}, func(c *setup) {
		c.Origins = []string{"https://app.example"}
		c.firewall = func(r *http.Request, _ string) error {
			if r.URL.RawQuery == "blocked" {
				return fault.New(fault.Forbidden, "blocked")
			}
			return nil
		}
	})
	for _, test := range []struct {
		method, url string
		length      int64
		status      int
	}{
		{"POST", "http://localhost/mcp", MaxBody + 1, 413},
		{"POST", "http://localhost/mcp?blocked", 0, 403},
		{"POST", "http://other.example/mcp", 0, 403},
		{"POST", "http://localhost/mcp", 0, 401},
		{"PUT", "http://localhost/mcp", 0, 405},
		{"GET", "http://localhost/sse", 0, 404},
	} {
		for page, want := range map[string]string{"https://app.example": "https://app.example", "https://other.example": ""} {
			w, r := httptest.NewRecorder(), httptest.NewRequest(test.method, test.url, nil)
			r.ContentLength, r.Header["Origin"] = test.length, []string{page}
			f.ServeHTTP(w, r)
			h := w.Header()
			if h.Get("Access-Control-Allow-Origin") != want || h.Get("Vary") != "Origin" ||
				want != "" && (w.Code != test.status || !strings.Contains(h.Get("Access-Control-Expose-Headers"), "WWW-Authenticate")) {
				t.Errorf("%s %s from %s: %d %v", test.method, test.url, page, w.Code, h)
			}
		}
	}
}

func TestTooLargeNamesTheLimit(t *testing.T) {
	w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "http://localhost/mcp", nil)
	r.ContentLength = MaxBody + 1
	newFront(t, &fakeHandler{}).ServeHTTP(w, r)
	if body := w.Body.String(); !strings.Contains(body, `"limit":"4194304"`) || !strings.Contains(body, "mcp.max_request_size") {
		t.Errorf("%d %s", w.Code, body)
	}
}

func TestAnAdmittedConnectionRejectsAnOversizedBodyBeforeItArrives(t *testing.T) {
	s := serve(t, &fakeHandler{post: func(_ context.Context, _ *exchange.Request, m *exchange.Message, _ exchange.Stream) (exchange.Answer, error) {
		return exchange.Answer{Message: mcp.Answer(m.ID(), nil)}, nil
	}}, func(c *setup) { c.MaxRequestSize = 1000 })
	nc, err := net.Dial("tcp", s.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	in, small := bufio.NewReader(nc), wire("/mcp", ping, "Authorization: Bearer "+goodToken)
	large := strings.TrimSuffix(strings.Replace(small, fmt.Sprint("Length: ", len(ping)), "Length: 1001", 1), ping)
	for i, request := range []string{small, large} {
		if _, err := io.WriteString(nc, request); err != nil {
			t.Fatal(err)
		}
		response, err := http.ReadResponse(in, nil)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if want := []int{http.StatusOK, http.StatusRequestEntityTooLarge}[i]; response.StatusCode != want {
			t.Errorf("request %d has the status %d, want %d", i, response.StatusCode, want)
		}
	}
}
