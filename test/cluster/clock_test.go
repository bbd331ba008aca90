package cluster

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

func TestNodeWithAWrongClockDecidesNoRequest(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newInstallation(t, 3)
		w.start()
		tcp := w.TCPAddrs()
		w.Settings = append(w.Settings, "listen.tcp.addr="+tcp[2])
		w.StopAndStart(2)
		n, admin := w.Nodes[2], w.Must("token", "create", "ops", "--admin")
		ann := &goclient.Person{T: t, Alias: "crm", Token: w.users[0]}
		const initialize = `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"t","version":"1"}}}`
		const call = `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"good",` + goclient.ModernParams + `}}`
		requests := []struct{ method, url, token, body string }{
			{"POST", n.MCP + "/mcp", ann.Token, initialize},
			{"POST", n.MCP + "/mcp", w.jwt("bob"), initialize},
			{"POST", n.MCP + "/mcp", w.Token, initialize},
			{"GET", n.MCP + "/scim/corp/v2/Users", scimToken, ""},
			{"GET", n.Admin + "/readyz", "", ""},
			{"GET", n.Admin + "/v1/upstreams", admin, ""},
			{"POST", n.Admin + "/console/signin", "", `{"token":"` + w.Token + `"}`},
			{"PUT", n.Admin + "/v1/registry/tool/search", w.Token, `{"location":"here"}`},
		}
		expect := func(ok bool) {
			t.Helper()
			for _, q := range requests {
				r, _ := http.NewRequestWithContext(t.Context(), q.method, "http://"+q.url, strings.NewReader(q.body))
				r.Header = http.Header{"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}}
				if q.token != "" {
					r.Header.Set("Authorization", "Bearer "+q.token)
				}
				res, err := http.DefaultClient.Do(r)
				if err != nil {
					t.Fatal(err)
				}
				if text := goclient.ReadBody(t, res); ok && res.StatusCode >= 300 || !ok && res.StatusCode != http.StatusServiceUnavailable {
					t.Errorf("%s %s: %d %s", q.method, q.url, res.StatusCode, text)
				}
			}
		}
		opened := ann.Send(http.MethodPost, n, "", "", initialize)
		opened.Body.Close()
		stream := ann.Send(http.MethodGet, n, opened.Header.Get("Mcp-Session-Id"), "", "")
		defer stream.Body.Close()
		connection := goclient.DialTCP(t, tcp[2], ann.Token, "/servers/crm/mcp")
		if response := connection.Ask(call); !strings.Contains(response, `"result"`) || stream.StatusCode != http.StatusOK {
			t.Fatalf("the connection gets %s, and the stream %d", response, stream.StatusCode)
		}

		n.ClockAhead.Store(int64(-3 * time.Minute))
		if response := connection.Ask(call); !strings.Contains(response, "the clock of node n3") {
			t.Errorf("an open connection gets %s", response)
		}
		expect(false)
		late := time.AfterFunc(10*time.Second, func() { t.Error("the stream stays open"); stream.Body.Close() })
		_, _ = io.Copy(io.Discard, stream.Body)
		late.Stop()
		time.Sleep(2 * time.Second) // for the alarm
		if out, said, _ := w.Run("status", "--addr", n.Admin); !strings.Contains(out, "3m0s behind") {
			t.Errorf("with the bootstrap token, status says:\n%s%s", out, said)
		}

		n.ClockAhead.Store(0)
		w.awaitHealth()
		expect(true)
	})
}

func TestTokensAndRulesExpireByOneClock(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "e2e", 1)
		c.StartAll()
		token := strings.TrimSpace(c.Must("token", "create", "ops", "--admin", "--expires", "1h"))
		c.Must("auth", "block", "user:mcpraft#mallory", "--for", "1h")
		c.Nodes[0].ClockAhead.Store(int64(2 * time.Hour)) // the only voter trusts its clock

		if out, said, _ := c.Run("auth", "can-i", "upstreams.list", "--as", "token/ops"); !strings.Contains(out+said, "expired at") {
			t.Errorf("can-i prints %s%s", out, said)
		}
		rules, _, err := c.Client().Access(t.Context(), new(adminapi.AccessRequest))
		if err != nil || len(rules.Blocks) != 1 || !rules.Blocks[0].Expired {
			t.Errorf("the blocks are %+v, with the error %v", rules.Blocks, err)
		}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.Nodes[0].Admin+"/v1/upstreams", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+token)
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		if text := goclient.ReadBody(t, res); !strings.Contains(text, "expired at") {
			t.Errorf("a request with the token gets %d %s", res.StatusCode, text)
		}
	})
}
