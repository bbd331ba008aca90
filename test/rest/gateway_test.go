package rest

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/servers"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

const (
	// These addresses are on the in-memory network. Logins require HTTPS or a loopback address.
	apiAddr      = "127.0.0.1:25000"
	providerAddr = "127.0.0.1:25001"

	operations = `"operations":[{"name":"get","request":"GET /orders"},{"name":"pay","request":"POST /payments"}]`
	shop       = `"url":"http://` + apiAddr + `/v1",` + operations
)

// A gateway is a cluster in front of one API.
type gateway struct {
	*servers.Cluster
	t            *testing.T
	admin        *adminapi.Client
	logs, traces recorder
}

func run(t *testing.T, api http.HandlerFunc, test func(*testing.T, *gateway)) {
	bubble.Run(t, func(t *testing.T) {
		g := &gateway{t: t}
		g.Cluster = servers.Start(t, servers.Options{Configure: func(_ string, c *server.Config) {
			c.Logger = slog.New(slog.NewTextHandler(&g.logs, &slog.HandlerOptions{Level: slog.LevelDebug}))
			c.Traces = trace.Options{URL: "http://collector/v1/traces", Transport: &g.traces, Sample: 1, PerSecond: 1000}
			c.Auth.PublicURL, c.Cache.Memory = "https://gateway.example", 4<<20
		}})
		g.admin = g.Admin()
		g.Serve(apiAddr, api)
		test(t, g)
	})
}

// A recorder stores log lines or exported spans.
type recorder struct {
	mu   sync.Mutex
	text strings.Builder
}

func (r *recorder) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.Write(p)
}

func (r *recorder) RoundTrip(request *http.Request) (*http.Response, error) {
	_, err := io.Copy(r, request.Body)
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, err
}

func (r *recorder) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.String()
}

// must returns the result of an admin request that prepares a test.
func must[T any](result T, _ adminapi.Info, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func encode(v any) string {
	data, _ := json.Marshal(v)
	return string(data)
}

func document(kind, name, members string) adminapi.Document {
	return adminapi.Document{Kind: kind, Name: name, Spec: []byte("{" + members + "}")}
}

func credential(members, secret string) adminapi.Document {
	d := document("credential", "key", members)
	d.Secret = secret
	return d
}

// apply applies documents, and waits for the catalog.
func (g *gateway) apply(documents ...adminapi.Document) adminapi.Plan {
	defer time.Sleep(3 * time.Second)
	return must(g.admin.Apply(g.t.Context(), &adminapi.ApplyRequest{ApplySpec: adminapi.ApplySpec{Documents: documents, Force: true, Adopt: true}}))
}

func (g *gateway) export(kind string) []adminapi.Document {
	return must(g.admin.Export(g.t.Context(), &adminapi.ExportRequest{Kind: kind})).Documents
}

func (g *gateway) token(name string, roles ...adminapi.HeldRole) string {
	defer time.Sleep(time.Second)
	return must(g.admin.CreateToken(g.t.Context(), &adminapi.CreateTokenRequest{TokenSpec: adminapi.TokenSpec{Name: name, Roles: roles}})).Token
}

// call returns the response to a call of a tool of the upstream shop, or the error of the connection.
func (g *gateway) call(node, token, tool string) string {
	const call = `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"shop__%s","_meta":{
		"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`
	r, _ := http.NewRequestWithContext(g.t.Context(), http.MethodPost, servers.MCPURL(node)+"/mcp", strings.NewReader(fmt.Sprintf(call, tool)))
	r.Header = http.Header{
		"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"},
		"Mcp-Protocol-Version": {"2026-07-28"}, "Mcp-Method": {"tools/call"}, "Mcp-Name": {"shop__" + tool},
	}
	response, err := g.HTTPClient("client").Do(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return string(body)
}

// expect calls a tool, and checks that the response contains want.
func (g *gateway) expect(token, tool, want string) string {
	g.t.Helper()
	got := g.call(g.Leader(), token, tool)
	if !strings.Contains(got, want) {
		g.t.Errorf("%s returned %.2000s, want %s", tool, got, want)
	}
	return got
}
