package cluster

import (
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
)

func TestASealedURLSurvivesBeingReadAndWrittenBack(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, fake := clustertest.New(t, "e2e", 1), fakeserver.New(t.Context(), fakeserver.Modern)
		var sent atomic.Value
		server := clustertest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			sent.Store(r.URL.RawQuery + " " + r.Header.Get("X-Tenant"))
			fake.ServeHTTP(w, r)
		}))
		server.Start()
		t.Cleanup(func() { server.CloseClientConnections(); server.Close() })
		c.StartAll()
		c.AwaitClusterVersion(fsm.MaxVersion)
		expectKey := func(key string) {
			t.Helper()
			c.Must("upstreams", "refresh", "search")
			if got, want := sent.Load(), "key="+key+" north"; got != want {
				t.Errorf("the server received %q, want %q", got, want)
			}
		}
		revision := func() uint64 {
			var u adminapi.Upstream
			c.RunJSON(&u, "upstreams", "show", "search")
			return u.Revision
		}

		address := server.URL + "/?key=planted-1"
		c.Must("upstreams", "add", "search", address, server.URL+"/?token=spare", "--header", "X-Tenant: north")
		c.Must("upstreams", "set", "search", "--request-timeout", "1m")
		expectKey("planted-1")

		before := revision()
		c.Must("upstreams", "set", "search", "--url", address)
		export, file := c.Must("export"), filepath.Join(c.Dir, "export.yaml")
		listed := server.URL + "/?key=HIDDEN#redacted"
		for _, text := range []string{export, strings.Replace(export, listed, address, 1)} {
			c.WriteFile("export.yaml", text)
			c.Must("apply", "-f", file, "--owner", "files", "--adopt")
		}
		if now := revision(); now != before {
			t.Errorf("unchanged settings have moved the revision from %d to %d", before, now)
		}

		c.WriteFile("export.yaml", strings.Replace(export, listed, server.URL+"/?key=planted-2", 1))
		c.Must("apply", "-f", file, "--owner", "files", "--adopt")
		expectKey("planted-2")
	})
}
