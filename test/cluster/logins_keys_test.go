package cluster

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/MicahParks/keyfunc/v3"
	"github.com/golang-jwt/jwt/v5"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

func TestInHouseServersLearnWhoIsCalling(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		corp := fakes.StartIDP(t, "")
		c := logintest.NewLoginCluster(t, corp.Settings()...).StartNodes()
		keys, err := keyfunc.NewDefaultCtx(t.Context(), []string{c.URL + "/.well-known/jwks.json"})
		if err != nil {
			t.Fatal(err)
		}
		var assertions, headers sync.Map // by user
		var lastAssertion atomic.Value
		_, address := fakes.ServeAt(t, func(address string) http.HandlerFunc {
			verify := func(token string) (user, scope string) {
				lastAssertion.Store(token)
				claims := jwt.MapClaims{}
				if _, err := jwt.ParseWithClaims(token, claims, keys.Keyfunc, jwt.WithIssuer(c.URL), jwt.WithAudience(address+"/mcp"), jwt.WithExpirationRequired(), jwt.WithValidMethods([]string{"ES256"})); err != nil {
					return "", ""
				}
				user = fmt.Sprint(claims["sub"], claims["groups"])
				assertions.Store(user, token)
				return user, ""
			}
			server := oauthtest.NewServer(address, "", verify, fakes.Stateful(t))
			return func(w http.ResponseWriter, r *http.Request) {
				user, _ := verify(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
				headers.Store(user, r.Header.Get("X-Tenant")+"|"+r.Header.Get("X-Other"))
				server.ServeHTTP(w, r)
			}
		})
		c.Says(0, "upstreams add wiki "+address+"/mcp", "HTTP 401") // off by default
		c.Says(2, "upstreams set wiki --forward-header Cookie", "cannot be forwarded")
		c.Says(0, "upstreams set wiki --identity-header Authorization --forward-header X-Tenant", "wiki responded: 3 tools")
		fixture.AwaitListed(c.Cluster, 1)
		for name, group := range map[string]string{"ann": "support", "ben": "sales"} {
			u, want := c.UserWith(name, corp.Sign(t, "mcp", name, []string{fakes.DefaultScope}, group)), corp.URL+"#"+name+"["+group+"]"
			client := &http.Client{Transport: goclient.WithHeaders{RoundTripper: goclient.Bearer(u.Token), Header: http.Header{"X-Tenant": {name + " Köln \xe9"}, "X-Other": {"private"}}}}
			g := u.Dial(t, "", goclient.LegacyEra, nil, &mcp.StreamableClientTransport{Endpoint: c.URL + "/mcp", HTTPClient: client})
			for range c.Nodes {
				if got, err := g.Call(t.Context(), "wiki__whoami", nil); got != want {
					t.Errorf("the server sees %q, %v; want %q", got, err, want)
				}
			}
			if got, _ := headers.Load(want); got != name+" Köln \xe9|" {
				t.Errorf("the server got the headers %q from %s", got, name)
			}
			assertion, _ := assertions.Load(want)
			if got := c.UserWith(name, fmt.Sprint(assertion)).Call(t.Context(), "wiki", "whoami"); !strings.HasPrefix(got, "401") {
				t.Errorf("the gateway accepts its own assertion: %s", got)
			}
		}

		ann := c.UserWith("ann", corp.Sign(t, "mcp", "ann", []string{fakes.DefaultScope}, "support"))
		latest := func() any {
			ann.Call(t.Context(), "wiki", "whoami")
			return lastAssertion.Load()
		}
		var earlier []any
		for range c.Nodes {
			earlier = append(earlier, latest())
		}
		c.Must("keys", "rotate", "--revoke", "--yes")
		time.Sleep(time.Second)
		if slices.Contains(earlier, latest()) {
			t.Error("the server received an assertion of a revoked key")
		}
	})
}
