package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
)

const (
	modernVersion    = "2026-07-28"
	initializeParams = `"protocolVersion":"` + clientVersion + `","capabilities":` + withElicitation + `,"clientInfo":{"name":"bench","version":"1"}`
	initialized      = `{"jsonrpc":"2.0","method":"notifications/initialized"}`
)

// An mcpClient is an employee's MCP client. It is of the modern era until it opens a session. It sends
// each request to the next node, like a load balancer without affinity.
type mcpClient struct {
	company      *company
	user         *employee
	path         string
	capabilities string // of modern requests
	session      string
	lastID       int
	sent         atomic.Int64 // selects the node
}

func (c *company) newClient(user *employee, node int) *mcpClient {
	m := &mcpClient{company: c, user: user, path: "/mcp", capabilities: "{}"}
	m.sent.Store(int64(node))
	return m
}

// nextNode returns the node for a request.
func (m *mcpClient) nextNode() int { return int(m.sent.Add(1)-1) % nodes }

// do sends an HTTP request. The caller must close the body of the response.
func (m *mcpClient) do(ctx context.Context, method string, header http.Header, body string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, "https://"+m.company.addrs[m.nextNode()]+m.path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if header != nil {
		r.Header = header
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Accept", clientAccept)
	r.Header.Set("Authorization", "Bearer "+m.user.token.Load().AccessToken)
	if m.session != "" {
		r.Header.Set("Mcp-Session-Id", m.session)
		r.Header.Set("Mcp-Protocol-Version", clientVersion)
	}
	return m.company.client.Do(r)
}

// deliver sends an HTTP request, and requires only that it succeeds.
func (m *mcpClient) deliver(ctx context.Context, method, body string) error {
	text, err := readResponse(m.do(ctx, method, nil, body))
	return expect(text, err, "status 20")
}

// start sends an MCP request. name is the tool or task, and params are the members of its parameters.
func (m *mcpClient) start(ctx context.Context, method, name, params string) (*http.Response, error) {
	header := http.Header{}
	if m.session == "" {
		header = http.Header{"Mcp-Protocol-Version": {modernVersion}, "Mcp-Method": {method}}
		if name != "" {
			header.Set("Mcp-Name", name)
		}
		params += fmt.Sprintf(`,"_meta":{"io.modelcontextprotocol/protocolVersion":%q,"io.modelcontextprotocol/clientCapabilities":%s}`, modernVersion, m.capabilities)
	}
	m.lastID++
	return m.do(ctx, http.MethodPost, header, rpcRequest(m.lastID, method, strings.TrimPrefix(params, ",")))
}

// request is like start, but returns the whole response, which must contain want.
func (m *mcpClient) request(ctx context.Context, method, name, params, want string) ([]byte, error) {
	text, err := readResponse(m.start(ctx, method, name, params))
	if err := expect(text, err, want); err != nil {
		return nil, fmt.Errorf("%s %s: %w", method, name, err)
	}
	return text, nil
}

// call calls a tool, whose response must contain want.
func (m *mcpClient) call(ctx context.Context, tool, arguments, want string) error {
	_, err := m.request(ctx, "tools/call", tool, callParams(tool, arguments), want)
	return err
}

// initialize opens a session.
func (m *mcpClient) initialize(ctx context.Context) error {
	res, err := m.do(ctx, http.MethodPost, nil, rpcRequest(0, "initialize", initializeParams))
	text, err := readResponse(res, err)
	if err := expect(text, err, `"serverInfo"`); err != nil {
		return fmt.Errorf("cannot initialize: %w", err)
	}
	m.session = res.Header.Get("Mcp-Session-Id")
	return m.deliver(ctx, http.MethodPost, initialized)
}

func rpcRequest(id int, method, params string) string {
	return fmt.Sprintf(`{"jsonrpc":"2.0","id":%d,"method":%q,"params":{%s}}`, id, method, params)
}

func callParams(tool, arguments string) string {
	return fmt.Sprintf(`"name":%q,"arguments":%s`, tool, cmp.Or(arguments, "{}"))
}

// readResponse returns a response as "status CODE: BODY", and closes its body.
func readResponse(res *http.Response, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	return fmt.Appendf(nil, "status %d: %s", res.StatusCode, body), err
}

// expect returns err, or an error if text does not contain want.
func expect(text []byte, err error, want string) error {
	if err == nil && !bytes.Contains(text, []byte(want)) {
		return fmt.Errorf("got %#.600q, want %#q", text, want)
	}
	return err
}
