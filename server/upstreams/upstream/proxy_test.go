package upstream_test

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A fakeProxy connects every client to one server, regardless of the requested host.
type fakeProxy struct {
	to     string
	refuse int // status

	mu     sync.Mutex
	asked  []string
	copies sync.WaitGroup
}

func (p *fakeProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.asked = append(p.asked, r.Method+" "+r.RequestURI)
	if p.refuse != 0 {
		w.WriteHeader(p.refuse)
		return
	}
	if r.Method != http.MethodConnect {
		forwardPlain(w, r, p.to)
		return
	}
	up, err := net.Dial("tcp", p.to)
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	down, _, err := w.(http.Hijacker).Hijack()
	if err != nil {
		up.Close()
		return
	}
	io.WriteString(down, "HTTP/1.1 200 OK\r\n\r\n")
	p.copies.Go(func() { io.Copy(up, down); up.Close() })
	p.copies.Go(func() { io.Copy(down, up); down.Close() })
}

// forwardPlain forwards a request that does not use a tunnel.
func forwardPlain(w http.ResponseWriter, r *http.Request, to string) {
	r.URL.Host, r.RequestURI = to, ""
	res, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	defer res.Body.Close()
	w.WriteHeader(res.StatusCode)
	io.Copy(w, res.Body)
}

func TestUpstreamsAreReachedByTheProxy(t *testing.T) {
	for _, scheme := range []string{"http", "https"} {
		f := legacy()
		f.sessions = false
		server := httptest.NewUnstartedServer(f)
		roots := x509.NewCertPool()
		if server.Start(); scheme == "https" {
			server.Close()
			server = httptest.NewTLSServer(f)
			roots.AddCert(server.Certificate())
		}
		p := &fakeProxy{to: server.Listener.Addr().String()}
		before := httptest.NewServer(p)
		ups := upstream.NewTest(upstream.TestConfig{
			TLS: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots},
			Lookup: func(string) (record.Upstream, error) {
				return record.Upstream{Alias: "up", Transport: "http", URL: scheme + "://example.com/mcp", Revision: 1}, nil
			},
			Proxy: func(*url.URL) (*url.URL, error) { return url.Parse(before.URL) },
		})
		call := func() (*mcp.Message, error) {
			return ups.Call(t.Context(), "up", user("a"), mcp.Request("1", "tools/call", []byte(`{"name":"t"}`)), nil)
		}
		if answer, err := call(); err != nil || answer.Kind() != mcp.KindResult {
			t.Errorf("%s: the call gave %v, %v", scheme, answer, err)
		}
		want := map[string]string{"http": "POST http://example.com/mcp", "https": "CONNECT example.com:443"}[scheme]
		before.CloseClientConnections()
		server.CloseClientConnections()
		p.mu.Lock()
		if p.asked[0] != want {
			t.Errorf("the proxy was asked %v, want %s", p.asked, want)
		}
		p.refuse = http.StatusForbidden
		p.mu.Unlock()
		p.copies.Wait()
		if scheme == "https" {
			_, err := call()
			if fault.Of(err) != fault.Unreachable || !strings.Contains(fault.As(err).Message, "proxy") {
				t.Errorf("a refusal of the proxy is %v", err)
			}
		}
		before.Close()
		server.Close()
	}
}

func TestProxyFailureNamesTheProxy(t *testing.T) {
	untrusted := httptest.NewTLSServer(legacy())
	defer untrusted.Close()
	for name, test := range map[string]struct {
		scheme    string
		proxy     http.Handler // nil if it is down
		blameless bool
	}{
		"down":             {scheme: "https"},
		"down, no tunnel":  {scheme: "http"},
		"407, no tunnel":   {scheme: "http", proxy: &fakeProxy{refuse: http.StatusProxyAuthRequired}},
		"502, no tunnel":   {scheme: "http", proxy: &fakeProxy{refuse: http.StatusBadGateway}},
		"disconnects":      {scheme: "https", proxy: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })},
		"silent":           {scheme: "https", proxy: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })},
		"untrusted server": {scheme: "https", proxy: &fakeProxy{to: untrusted.Listener.Addr().String()}, blameless: true},
	} {
		proxy := httptest.NewServer(test.proxy)
		if test.proxy == nil {
			proxy.Close()
		}
		addr := proxy.Listener.Addr().String()
		rec := record.Upstream{Alias: "up", Transport: "http", URL: test.scheme + "://up.example/mcp"}
		if name == "silent" {
			rec.RequestTimeout = 200
		}
		ups := upstream.NewTest(upstream.TestConfig{
			Lookup: func(string) (record.Upstream, error) { return rec, nil },
			Proxy:  func(*url.URL) (*url.URL, error) { return url.Parse("http://ann:hunter2@" + addr) },
		})
		_, err := ups.Open(t.Context(), "up", user("a"))
		want := strings.ToUpper(test.scheme) + "_PROXY (" + addr + ")"
		if f := fault.As(err); strings.Contains(f.Message, want) == test.blameless || strings.Contains(f.Message+f.Hint, "hunter2") {
			t.Errorf("%s: %s", name, f.Message)
		}
		_ = proxy.Config.Close()
	}
}
