package cluster

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestTopTakesKeysWhileItsNodeHangs(t *testing.T) {
	keys := make(chan byte, 2)
	node := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		keys <- 't'
		keys <- 'q'
		<-r.Context().Done()
	}))
	defer node.Close()
	c, err := adminapi.New(adminapi.Config{Addrs: []string{node.URL}, Token: clitest.Token, Timeout: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	a, _, _ := clitest.NewApp()
	s := screen{App: a, keys: keys}
	if err := s.follow(ctx, c); err != nil || ctx.Err() != nil || s.table != 't' {
		t.Errorf("it ended with %v and the table %q; its minute: %v", err, s.table, ctx.Err())
	}
}

// TestTopFitsTheScreen with some of every table, and what is wrong first.
func TestTopFitsTheScreen(t *testing.T) {
	sample := adminapi.Sample{
		System: adminapi.SystemSample{CPU: new(12.0), Memory: new(uint64(1)), MemoryTotal: new(uint64(4))},
		App:    adminapi.AppSample{Sessions: 2, Messages: adminapi.MessageCount{Rate: new(7.25)}, ErrorRate: new(0.0), P50: new(1.5), P99: new(13.0)},
	}
	c := TopView{
		adminapi.Numbers{
			Cluster: []adminapi.AppSample{sample.App},
			Nodes: []adminapi.NodeNumbers{
				{Node: "n1", Samples: []adminapi.Sample{sample}}, {Node: "n2", Problem: "n2 is of a release that has no numbers"}, {Node: "n3", Problem: "connection refused"},
			},
			Servers: []adminapi.UseNumbers{{Name: "crm", Calls: 400, Errors: 1, Rate: 7, P50: new(1.5), P99: new(13.0)}},
			Users:   []adminapi.UseNumbers{{Name: "mcpraft#ci", Calls: 300, Rate: 5}, {Name: "corp#\x1b[2J", Calls: 100, Errors: 1, Rate: 2}},
		},
		&adminapi.ClusterStatus{
			Leader: "n1", Upstreams: []string{"crm", "files", "gone", "wiki"}, Failing: []string{"gone"},
			Problems: []string{"n3 is unreachable: connection refused", "upstream gone is failing: connection refused"},
			Members: []adminapi.MemberStatus{
				{Node: "n1", Role: "leader", State: "ready", Lag: new(uint64(0))},
				{Node: "n2", Role: "follower", State: "ready", Lag: new(uint64(4))},
				{Node: "n3", Role: "unknown", State: "unreachable"},
			},
		},
	}
	for n := range 20 {
		c.Tools = append(c.Tools, adminapi.UseNumbers{Name: fmt.Sprint("crm__", n), Calls: uint64(20 - n), P50: new(1.0), P99: new(float64(n * 1000))})
	}
	var got strings.Builder
	c.draw(&cli.Page{W: &got}, framing{table: 't', order: 2, lines: 26})
	const want = `n1 is the leader, 2 of 3 nodes ready   sessions 2   streams 0
7.2 messages/s   0 errors/s   p50 1.5 ms   p99 13 ms
n3 is unreachable: connection refused
upstream gone is failing: connection refused
n2 is of a release that has no numbers

NODE  ROLE      STATE        MSG/S  ERR/S  P99    CPU   MEMORY  DISK  LAG
n1    leader    ready        7.2    0      13 ms  12 %  25 %    ?     0
n2    follower  ready        ?      ?      ?      ?     ?       ?     4
n3    unknown   unreachable  ?      ?      ?      ?     ?       ?     ?

SERVER (3 of 4)  CALLS/S  CALLS/MIN  ERRORS/MIN  P50     P99    NOTE
gone             0        0          0           -       -      failing
crm              7.0      400        1           1.5 ms  13 ms  -
files            0        0          0           -       -      -

TOOL (5 of 20)  CALLS/S  CALLS/MIN  ERRORS/MIN  P50     P99
crm__19         0        1          0           1.0 ms  19 s
crm__18         0        2          0           1.0 ms  18 s
crm__17         0        3          0           1.0 ms  17 s
crm__16         0        4          0           1.0 ms  16 s
crm__15         0        5          0           1.0 ms  15 s

USER          REQUESTS/S  REQUESTS/MIN  ERRORS/MIN
ci            5.0         300           0
corp#\x1b[2J  2.0         100           1
`
	if got.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &got, want)
	}
}
