package credential

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/sealedurl"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestTheLeaderSealsAndResealsStoredURLsWithoutAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		replica, ring := solo.New(t), &sealer{key: "k1"}
		c := node(replica, ring, "a")
		stored := func() record.Upstream {
			view, err := replica.Machine.View()
			if err != nil {
				t.Fatal(err)
			}
			defer view.Close()
			u, err := view.Upstream(0, "search")
			if err != nil {
				t.Fatal(err)
			}
			return u
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = c.SealURLs(ctx, 1) }()
		synctest.Wait()

		replica.Must(t, self, &fsm.PutUpstream{Upstream: record.Upstream{
			Alias: "search", Transport: record.TransportHTTP, URL: "https://a.example/?key=planted-1", FallbackURLs: []string{"https://a.example/?key=planted-2"},
			Origin: &record.UpstreamOrigin{Name: "com.example/search", Version: "1.0.0", Inputs: map[string]string{"key": "planted-1"}},
		}})
		plain := stored()
		check := func() {
			t.Helper()
			u := stored()
			if !ring.Current(u.SealedURLs) || strings.Contains(fmt.Sprint(u.URLSecrets()), "planted") {
				t.Errorf("not sealed with %s: %+v", ring.key, u.URLSecrets())
			}
			if err := sealedurl.OpenComplete(ring, &u); err != nil || !reflect.DeepEqual(u, plain) {
				t.Errorf("opened as %+v, %v; want %+v", u, err, plain)
			}
		}
		c.Changed([]fsm.Change{{Kind: fsm.ChangedUpstream, Key: "search"}})
		time.Sleep(2 * sealURLsPause)
		synctest.Wait()
		check()

		ring.key = "k2"
		if err := c.resealAll(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		check()
	})
}
