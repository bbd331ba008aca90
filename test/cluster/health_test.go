package cluster

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/clustertest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// wantHealth checks that every node's lists and status, and the portal, agree on the health of an upstream.
func (c *faultyCluster) wantHealth(alias, state string, idle bool, cli, portal string) {
	c.T.Helper()
	ctx := c.T.Context()
	for i := range c.Nodes {
		shown, _, showErr := c.Client(i).Upstream(ctx, &adminapi.UpstreamRequest{Alias: alias})
		list, _, listErr := c.Client(i).Upstreams(ctx, &adminapi.UpstreamsRequest{States: true})
		status, _, err := c.Client(i).ClusterStatus(ctx, &adminapi.ClusterStatusRequest{})
		if showErr != nil || listErr != nil || err != nil {
			c.T.Fatal(showErr, listErr, err)
		}
		listed := list.Items[slices.IndexFunc(list.Items, func(u adminapi.Upstream) bool { return u.Alias == alias })]
		for _, u := range []adminapi.Upstream{shown, listed} {
			if u.State != state || u.Idle != idle || u.Responded == 0 {
				c.T.Errorf("node %d: %s is %s, idle %v, with a response at %v", i, alias, u.State, u.Idle, u.Responded)
			}
		}
		if slices.Contains(status.Failing, alias) != (state == adminapi.UpstreamFailing) || slices.Contains(status.Idle, alias) != idle {
			c.T.Errorf("node %d: failing are %v, and idle are %v", i, status.Failing, status.Idle)
		}
	}
	out := c.Must("upstreams", "ls")
	if !slices.ContainsFunc(strings.Split(out, "\n"), func(row string) bool { return strings.HasPrefix(row, alias) && strings.Contains(row, cli) }) {
		c.T.Errorf("want %q in:\n%s", cli, out)
	}
	if card := c.portal("servers", "article", ">"+alias+"<"); !strings.Contains(card, portal) {
		c.T.Errorf("the portal has %q, want %q", card, portal)
	}
}

func TestHealthyNeedsARecentResponse(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startFaultyCluster(t)
		var requests atomic.Int64
		server := clustertest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			serveFaults(w, r)
		}))
		t.Cleanup(server.Close)
		c.MustAll("upstreams add wiki " + server.URL)
		c.AddCommand("exits")
		c.wantHealth("wiki", adminapi.UpstreamListed, false, "listed  ", "Ready")
		c.wantHealth("exits", adminapi.UpstreamListed, false, "listed  ", "Ready")

		time.Sleep(10 * time.Second)
		traffic := requests.Load() + c.messages.Load()
		time.Sleep(2 * time.Minute)
		for _, alias := range []string{"wiki", "exits"} {
			c.wantHealth(alias, adminapi.UpstreamListed, true, "idle: responded 2m ago", "Idle, responded 2 minutes ago")
		}
		if more := requests.Load() + c.messages.Load() - traffic; more > 0 {
			t.Errorf("idle servers received %d requests", more)
		}
		c.send(t.Context(), "wiki__good", "")
		c.wantHealth("wiki", adminapi.UpstreamListed, false, "listed  ", "Ready")
	})
}

func TestOneRefusedConnectionStartsProbesUntilOneSucceeds(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startFaultyCluster(t)
		c.Lead(0) // so that no listing probes for the node that calls
		var requests atomic.Int64
		serve := func() *http.Server {
			l, err := clustertest.Listen("127.0.0.1:9000")
			if err != nil {
				t.Fatal(err)
			}
			s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				serveFaults(w, r)
			})}
			go func() { _ = s.Serve(l) }()
			t.Cleanup(func() { s.Close() })
			return s
		}
		server := serve()
		c.MustAll("upstreams add wiki http://127.0.0.1:9000/mcp")
		c.send(t.Context(), "wiki__good", "")
		server.Close()
		time.Sleep(time.Second)
		if _, message := c.send(t.Context(), "wiki__good", ""); !strings.Contains(message, "refused") {
			t.Fatal(message)
		}
		c.wantHealth("wiki", adminapi.UpstreamFailing, false, "failing", "Failing")
		c.Says(0, "status", "upstream wiki is failing: connection refused (seen on n2)")

		dials := c.network.dials.Load()
		time.Sleep(3 * time.Minute)
		if probes := c.network.dials.Load() - dials; probes < 3 || probes > 12 {
			t.Errorf("%d probes in three minutes", probes)
		}
		serve()
		before := requests.Load()
		time.Sleep(time.Minute + 5*time.Second)
		recovered := requests.Load()
		time.Sleep(30 * time.Second)
		if recovered == before || requests.Load() != recovered {
			t.Errorf("%d requests until the recovery, and %d afterward", recovered-before, requests.Load()-recovered)
		}
		if status := c.Must("status"); strings.Contains(status, "failing") {
			t.Error(status)
		}
	})
}
