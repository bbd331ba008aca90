package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestServersOverTCPAndWebSocketServeClientsOfBothEras has each transport with servers of each era, and clients of
// each at the node that holds the server and at another. Then a node is killed, and the clients of the others go on
// in their sessions.
func TestServersOverTCPAndWebSocketServeClientsOfBothEras(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	c.Env = []string{"SSL_CERT_FILE=" + filepath.Join(c.Dir, "ca.crt")}
	var servers []*fakes.Connected
	for _, scheme := range []string{"tcp", "tls", "ws"} {
		servers = append(servers, fakes.StartConnected(c, scheme, goclient.LegacyEra), fakes.StartConnected(c, scheme, goclient.ModernEra))
	}
	servers = append(servers, fakes.StartConnected(c, "wss", ""))
	c.StartAll()
	if _, talk, code := c.Run("upstreams", "add", "far", "tcp://far.example:7443", "--disabled"); code == 0 || !strings.Contains(talk, "--plain") {
		t.Errorf("tcp:// beyond loopback: %d\n%s", code, talk)
	}
	for _, s := range servers {
		if out, talk, code := c.Run("upstreams", "add", s.Alias, s.URL, "--wait", "1m"); code != 0 || !strings.Contains(talk, " responded: ") {
			t.Fatalf("adding %s: %d\n%s%s", s.Alias, code, out, talk)
		}
	}
	victim := c.Holder(servers[0].Alias)
	var staying []*fixture.Visitor
	for _, s := range servers {
		var all []*fixture.Visitor
		for i := range 2 {
			node := (c.Holder(s.Alias) + i) % len(c.Nodes)
			for _, revision := range []string{goclient.LegacyEra, goclient.ModernEra} {
				v := fixture.Visit(c, s, node, revision)
				t.Run(fmt.Sprintf("%s/%s/%d hops", s.Alias, revision, i), v.DoAll)
				all = append(all, v)
				if node != victim && c.Holder(s.Alias) == victim {
					staying = append(staying, v)
				}
			}
		}
		for _, v := range all { // those who came later have silenced nobody
			t.Run(fmt.Sprintf("%s/%s/among others", s.Alias, v.Revision), v.Hears)
		}
	}
	c.Nodes[victim].KillNow()
	for _, v := range staying {
		t.Run(fmt.Sprintf("%s/%s/after the kill", v.Server.Alias, v.Revision), func(t *testing.T) {
			clustertest.Eventually(t, "an answer", func() bool { // a call may be on its way to the node that died
				_, err := v.Call(t.Context(), "add", map[string]any{"a": 1, "b": 2})
				return err == nil
			})
			v.DoAll(t)
		})
	}
	if c.Holder(servers[0].Alias) == victim {
		t.Errorf("%s is still held by the node that was killed", servers[0].Alias)
	}
}
