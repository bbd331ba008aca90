package cluster

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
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
			c.wantHealth(alias, adminapi.UpstreamListed, true, "idle: responded 2m ago", "Ready")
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

func TestAResponseToOneNodeEndsTheTimeoutsOfAnother(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startFaultyCluster(t)
		c.Lead(0) // the node that calls does not list
		var frozen atomic.Bool
		server := clustertest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if frozen.Load() {
				_, _ = io.Copy(io.Discard, r.Body)
				<-r.Context().Done()
				return
			}
			serveFaults(w, r)
		}))
		t.Cleanup(server.Close)
		c.MustAll("upstreams add wiki " + server.URL + " --request-timeout 1s")
		c.send(t.Context(), "wiki__good", "")
		frozen.Store(true)
		for range 3 {
			c.send(t.Context(), "wiki__good", "")
		}
		c.wantHealth("wiki", adminapi.UpstreamFailing, false, "failing", "Failing")
		frozen.Store(false)
		time.Sleep(2 * time.Minute)
		c.sendTo(t.Context(), 0, "wiki__good", "")
		c.wantHealth("wiki", adminapi.UpstreamListed, false, "listed  ", "Ready")
	})
}

func TestResponsesFromBeforeTheLossOfANodeDoNotShowHealth(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startFaultyCluster(t)
		c.Lead(0)
		want := func(idle bool, when string) {
			t.Helper()
			time.Sleep(time.Second)
			u, _, err := c.Client(0).Upstream(t.Context(), &adminapi.UpstreamRequest{Alias: "crm"})
			if err != nil || u.Idle != idle || !u.IsRecent(u.Responded) {
				t.Errorf("%s: idle is %v, with a response at %v, %v", when, u.Idle, u.Responded, err)
			}
		}
		c.sendTo(t.Context(), 0, "crm__good", "")
		want(false, "with all nodes")
		c.Nodes[1].Kill()
		want(true, "without a node")
		c.AwaitUnreachable(1)
		c.sendTo(t.Context(), 0, "crm__good", "")
		want(false, "after a later response")
		c.Start(1)
		c.Ready(1)
		c.Member(c.Nodes[1].ID, "reachable", func(m adminapi.Member) bool { return m.Reachable })
		want(true, "after the restart")
	})
}
