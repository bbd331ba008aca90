package cluster

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// TestLoginsAreRefreshedOnce is the short version of the tests with real providers in test/proof/signin.
func TestLoginsAreRefreshedOnce(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		inner := clustertest.NewUnstartedServer(nil)
		watch, issuer := fakes.WatchTokens(t, inner.Listener.Addr().String())
		p := oauthtest.NewProvider(issuer, 2*time.Second)
		inner.Config.Handler = p
		inner.Start()
		t.Cleanup(inner.Close)
		logintest.RefreshUnderFaults(t, watch, issuer, p.Verify, 6, 0)
	})
}

// TestLoginsSurviveTroubleDuringARefresh holds or fails single refreshes at the provider.
func TestLoginsSurviveTroubleDuringARefresh(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, p := logintest.NewLoginCluster(t), fakes.StartProvider(t, time.Second)
		c.Separable()
		c.StartAll()
		_, address := p.Protect(t, oauthtest.Streamable(true))
		c.Must("upstreams", "add", "crm", address, "--login", "personal", "--wait", "0")
		alice := c.User("alice")
		alice.Connect("crm")
		// hold returns once the provider has rotated Alice's token for node i. That node gets the
		// response after release is called.
		hold := func(i int) (release func()) {
			var rotated atomic.Bool
			released := make(chan struct{})
			p.Intercept(func(w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
				p.Intercept(nil)
				next(w, r) // the response stays in the buffer
				rotated.Store(true)
				<-released
			})
			at := &logintest.User{C: &logintest.LoginCluster{Cluster: c.Cluster, URL: "http://" + c.Nodes[i].MCP, Transport: goclient.Direct}, Token: alice.Token}
			clustertest.Eventually(t, "a refresh", func() bool {
				ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
				defer cancel()
				at.Call(ctx, "crm", "whoami")
				return rotated.Load()
			})
			release = sync.OnceFunc(func() { close(released) })
			t.Cleanup(release)
			return release
		}
		stillConnected := func(after string) {
			t.Helper()
			alice.Settles(t, "crm", `"text":"alice"`)
			if counts := p.Counts(); counts.Reuses > 0 || counts.Logins != 1 {
				t.Fatalf("after %s: %+v", after, counts)
			}
		}

		for status, body := range map[int]string{503: `{"error":"invalid_grant"}`, 200: "<html>maintenance</html>"} {
			p.Intercept(func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
				w.WriteHeader(status)
				fmt.Fprint(w, body)
			})
			clustertest.Eventually(t, "a failed refresh", func() bool {
				return strings.Contains(alice.Call(t.Context(), "crm", "whoami"), fmt.Sprint("HTTP ", status))
			})
			c.Says(0, "connections ls", "retrying")
		}
		p.Intercept(nil)
		stillConnected("an outage of the provider")

		release := hold(0)
		heal := c.Cut(0)
		release()
		c.AwaitUnreachable(0)
		heal()
		stillConnected("a partition")

		release = hold(1)
		var stopping sync.WaitGroup
		stopping.Go(c.Nodes[1].Stop)
		clustertest.Eventually(t, "n2 closes its port", func() bool {
			nc, err := clustertest.Dial(c.Nodes[1].MCP)
			return err != nil || nc.Close() != nil
		})
		release()
		stopping.Wait()
		c.Start(1)
		c.Ready(1)
		stillConnected("a restart")

		release = hold(2)
		alice.CLI().Says(0, "upstreams logout crm", "disconnected")
		release()
		clustertest.Eventually(t, "the late tokens are revoked too", func() bool { return p.Counts().Revocations == 2 })
		alice.Settles(t, "crm", "is not connected")

		alice.Connect("crm")
		hold(0)
		c.Restart(0) // the only copy of the new token is lost
		alice.Settles(t, "crm", "needs a new login")

		alice.Connect("crm")
		p.ForgetClients()
		alice.Settles(t, "crm", "needs a new login")
		alice.Connect("crm") // registers a new client
		alice.Wants(t, "crm", "")
		c.Says(0, "upstreams set crm --login personal --unset login --wait 0 --yes", "all accounts were disconnected")
		if n := p.Counts().Registrations; n != 3 {
			t.Errorf("%d clients were registered, want 3", n)
		}
	})
}
