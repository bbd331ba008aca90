package cluster

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestWhatOneNodeHasMadeNoOtherDenies: a client throws away a token that gets 401, and a session
// that gets 404. So a follower that has not heard of a token or a server yet asks the leader, and
// one that was cut off a moment ago says that it cannot tell.
func TestWhatOneNodeHasMadeNoOtherDenies(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "absence", 3)
		c.Settings = append(c.Settings, "upstreams.allow_private=true")
		c.Separable()
		c.StartAll()
		server, leader := fakes.StartCounted(t).URL+"/mcp", c.Leader()
		follower := (leader + 1) % len(c.Nodes)
		admin := c.ClientWith(adminapi.Config{Token: c.Token, Timeout: time.Minute}, leader)

		// Each makes something, and gives the path and the token of a request that needs it.
		makers := map[string]func(name string) (path, token string, err error){
			"token": func(name string) (string, string, error) {
				made, _, err := admin.CreateToken(t.Context(), &adminapi.CreateTokenRequest{Name: name})
				return fakes.AggregatePath, made.Token, err
			},
			"upstream": func(name string) (string, string, error) {
				_, _, err := admin.PutUpstream(t.Context(), &adminapi.PutUpstreamRequest{Alias: name, Transport: "http", URL: server})
				return "/servers/" + name + "/mcp", c.Token, err
			},
			"virtual": func(name string) (string, string, error) {
				spec := adminapi.VirtualSpec{Items: []adminapi.VirtualItem{{Of: "tool/*/*"}}}
				_, _, err := admin.PutVirtual(t.Context(), &adminapi.PutVirtualRequest{Name: name, VirtualSpec: spec})
				return "/servers/" + name + "/mcp", c.Token, err
			},
		}
		round := func(n, want int) {
			var all sync.WaitGroup
			for kind, maker := range makers {
				all.Go(func() {
					name := fmt.Sprint(kind, n)
					path, token, err := maker(name)
					if err != nil {
						t.Errorf("making %s: %v", name, err)
						return
					}
					answer, err := goclient.Post(c, "http://"+c.Nodes[follower].MCP+path, map[string]string{"Authorization": "Bearer " + token},
						`{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"early","version":"1"}}}`)
					if err != nil {
						t.Errorf("using %s: %v", name, err)
						return
					}
					if text := goclient.ReadBody(t, answer); answer.StatusCode != want {
						t.Errorf("using %s: %s, want %d\n%s", name, answer.Status, want, text)
					}
				})
			}
			all.Wait()
		}
		for n := range 15 {
			round(n, http.StatusOK)
		}
		defer c.Cut(follower)()
		round(15, http.StatusServiceUnavailable)
	})
}
