package rest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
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
	*clustertest.Cluster
	t      *testing.T
	admin  *adminapi.Client
	traces fakes.BodyRecorder
}

func run(t *testing.T, api http.HandlerFunc, test func(*testing.T, *gateway)) {
	clustertest.Run(t, func(t *testing.T) {
		g := &gateway{Cluster: clustertest.New(t, "test", 3), t: t}
		collector := clustertest.NewServer(&g.traces)
		t.Cleanup(collector.Close)
		g.Settings = []string{
			"auth.public_url=https://gateway.example", "cache.memory=4MiB", "cluster.profile=relaxed", "log.level=debug",
			"telemetry.otlp.endpoint=" + collector.URL, "telemetry.traces.sample=100%",
		}
		g.StartAll()
		g.AwaitClusterVersion(fsm.MaxVersion)
		g.admin = g.adminAs(g.Token)
		clustertest.Serve(t, apiAddr, api)
		test(t, g)
	})
}

func (g *gateway) adminAs(token string) *adminapi.Client {
	return g.ClientWith(adminapi.Config{Token: token})
}

// logs returns the output of all nodes.
func (g *gateway) logs() (text string) {
	for _, n := range g.Nodes {
		text += n.Output.String()
	}
	return text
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
	return must(g.admin.Apply(g.t.Context(), &adminapi.ApplyRequest{Documents: documents, Force: true, Adopt: true}))
}

func (g *gateway) export(kind string) []adminapi.Document {
	return must(g.admin.Export(g.t.Context(), &adminapi.ExportRequest{Kind: kind})).Documents
}

func (g *gateway) token(name string, roles ...adminapi.HeldRole) string {
	defer time.Sleep(time.Second)
	return must(g.admin.CreateToken(g.t.Context(), &adminapi.CreateTokenRequest{Name: name, Roles: roles})).Token
}

// call returns the response to a call of a tool of the upstream shop, or the error of the connection.
func (g *gateway) call(node int, token, tool string) string {
	const call = `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"shop__%s","_meta":{
		"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`
	r, _ := http.NewRequestWithContext(g.t.Context(), http.MethodPost, "http://"+g.Nodes[node].MCP+"/mcp", strings.NewReader(fmt.Sprintf(call, tool)))
	r.Header = http.Header{
		"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"},
		"Mcp-Protocol-Version": {"2026-07-28"}, "Mcp-Method": {"tools/call"}, "Mcp-Name": {"shop__" + tool},
	}
	response, err := goclient.Direct.RoundTrip(r)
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
