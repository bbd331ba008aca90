package e2e

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// TestWhatOneNodeHasMadeNoOtherDenies: a client throws away a token that gets 401, and a session
// that gets 404. So a follower that has not heard of a token or a server yet asks the leader, and
// one that was cut off a moment ago says that it cannot tell.
func TestWhatOneNodeHasMadeNoOtherDenies(t *testing.T) {
	t.Parallel()
	c := NewCluster(t, "absence", 3)
	c.settings = append(c.settings, "upstreams.allow_private=true")
	c.Separable()
	c.StartAll()
	server, leader := startCounted(t).URL+"/mcp", c.Leader()
	follower := (leader + 1) % len(c.nodes)
	admin, err := adminapi.New(adminapi.Config{Addrs: []string{c.nodes[leader].admin}, Token: c.token, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()

	// Each makes something, and gives the path and the token of a request that needs it.
	makers := map[string]func(name string) (path, token string, err error){
		"token": func(name string) (string, string, error) {
			made, _, err := admin.CreateToken(t.Context(), &adminapi.CreateTokenRequest{TokenSpec: adminapi.TokenSpec{Name: name}})
			return joined, made.Token, err
		},
		"upstream": func(name string) (string, string, error) {
			_, _, err := admin.PutUpstream(t.Context(), &adminapi.PutUpstreamRequest{Alias: name, UpstreamSpec: adminapi.UpstreamSpec{Transport: "http", URL: server}})
			return "/servers/" + name + "/mcp", c.token, err
		},
		"virtual": func(name string) (string, string, error) {
			spec := adminapi.VirtualSpec{Items: []adminapi.VirtualItem{{Of: "tool/*/*"}}}
			_, _, err := admin.PutVirtual(t.Context(), &adminapi.PutVirtualRequest{Name: name, VirtualSpec: spec})
			return "/servers/" + name + "/mcp", c.token, err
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
				answer, err := c.post("http://"+c.nodes[follower].mcp+path, map[string]string{"Authorization": "Bearer " + token},
					`{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"early","version":"1"}}}`)
				if err != nil {
					t.Errorf("using %s: %v", name, err)
					return
				}
				if text := body(t, answer); answer.StatusCode != want {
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
}
