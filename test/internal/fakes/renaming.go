package fakes

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/goclient"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// The addresses at which clients reach what all upstreams have.
const (
	AggregatePath = "/mcp"             // names begin with their server's
	VirtualPath   = "/servers/all/mcp" // a virtual server that has everything under its own name
	FindPath      = "/mcp/find"        // tools are called through call_tool
)

// Paths lists the endpoints that offer the tools of all upstreams.
var Paths = []string{AggregatePath, VirtualPath, FindPath}

// A Renaming is a proxy for clients that have the names of one upstream built in. It translates
// those names for another endpoint, and translates the responses back.
type Renaming struct {
	Alias   string
	Address string
	Lists   bool // the client wants to see all tools, also where they are only searched
	front   *url.URL
}

// Start starts the proxy in front of a base URL, and returns the proxy's URL.
func (r Renaming) Start(t *testing.T, front string) string {
	t.Helper()
	var err error
	if r.front, err = url.Parse(front); err != nil {
		t.Fatal(err)
	}
	// The proxy cannot retry a POST, so it must not reuse a connection that is being closed. A node closes
	// unused connections, and any httptest.Server closes those of the default transport.
	s := clustertest.NewServer(&httputil.ReverseProxy{Transport: goclient.Direct, Rewrite: r.request, ModifyResponse: r.response, FlushInterval: -1, ErrorLog: DiscardLog})
	t.Cleanup(s.Close)
	return s.URL
}

// name returns the public name for a name that the client sent. The client can also send the name at
// /mcp, or a public name that it has read from another upstream.
func (r Renaming) name(name string) string {
	if r.Address == VirtualPath {
		return strings.TrimPrefix(name, r.Alias+"__")
	}
	if strings.Contains(name, "__") {
		return name
	}
	return r.Alias + "__" + name
}

func (r Renaming) uri(uri string) string {
	if strings.HasPrefix(uri, "gw://") {
		return uri
	}
	return "gw://" + r.Alias + "/" + uri
}

func (r Renaming) request(p *httputil.ProxyRequest) {
	p.Out.URL.Scheme, p.Out.URL.Host, p.Out.Host, p.Out.URL.Path = r.front.Scheme, r.front.Host, p.In.Host, r.Address
	if p.In.Body == nil {
		return
	}
	body, err := io.ReadAll(io.LimitReader(p.In.Body, goclient.MaxBody))
	if err != nil {
		return
	}
	var m map[string]any
	if json.Unmarshal(body, &m) == nil {
		if m["method"] == "tools/list" && r.Lists && r.Address == FindPath {
			p.Out.URL.Path = AggregatePath
		}
		if renamed := r.message(m); renamed {
			body, _ = json.Marshal(m)
			r.header(p.Out.Header, m)
		}
	}
	p.Out.Body, p.Out.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
}

// message renames the target of a request, and reports whether the request has a target.
func (r Renaming) message(m map[string]any) (renamed bool) {
	params, _ := m["params"].(map[string]any)
	at := func(object map[string]any, key string, f func(string) string) {
		if s, ok := object[key].(string); ok {
			object[key], renamed = f(s), true
		}
	}
	switch m["method"] {
	case "tools/call":
		at(params, "name", r.name)
		if r.Address == FindPath {
			params["arguments"] = map[string]any{"tool_name": params["name"], "tool_arguments": params["arguments"]}
			params["name"] = "call_tool"
		}
	case "prompts/get":
		at(params, "name", r.name)
	case "resources/read", "resources/subscribe", "resources/unsubscribe":
		at(params, "uri", r.uri)
	case "completion/complete":
		ref, _ := params["ref"].(map[string]any)
		at(ref, "name", r.name)
		at(ref, "uri", r.uri)
	}
	return renamed
}

// header has the header repeat the new name where it repeated the old one.
func (r Renaming) header(h http.Header, m map[string]any) {
	params, _ := m["params"].(map[string]any)
	meant, _ := params["arguments"].(map[string]any)
	switch old := h.Get("Mcp-Name"); {
	case old == "":
	case m["method"] == "tools/call" && r.Address == FindPath && r.name(old) == meant["tool_name"]:
		h.Set("Mcp-Name", "call_tool")
	case m["method"] == "resources/read":
		h.Set("Mcp-Name", r.uri(old))
	default:
		h.Set("Mcp-Name", r.name(old))
	}
}

func (r Renaming) response(answer *http.Response) error {
	back := strings.NewReplacer(`"gw://`+r.Alias+"/", `"`, `"name":"`+r.Alias+"__", `"name":"`, `"message":"`+r.Alias+": ", `"message":"`)
	in, out := answer.Body, bufio.NewReader(answer.Body)
	answer.Body = struct {
		io.Reader
		io.Closer
	}{&lines{from: out, back: back}, in}
	answer.ContentLength = -1
	answer.Header.Del("Content-Length")
	return nil
}

// lines applies replacements to each line that it reads. An event or a response is one line.
type lines struct {
	from *bufio.Reader
	back *strings.Replacer
	rest []byte
}

func (l *lines) Read(p []byte) (int, error) {
	if len(l.rest) == 0 {
		line, err := l.from.ReadString('\n')
		if line == "" && err != nil {
			return 0, err
		}
		l.rest = []byte(l.back.Replace(line))
	}
	n := copy(p, l.rest)
	l.rest = l.rest[n:]
	return n, nil
}
