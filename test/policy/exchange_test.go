package policy

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

const (
	exchangeSeeds    = 3
	exchangeSteps    = 12
	exchangeLifetime = 10 * time.Second // of exchanged tokens; it also covers clock_skew
)

// An exchangeUser calls with the token for an ID-JAG, and with the token of a sign-in if there is one.
type exchangeUser struct {
	*logintest.User                 // has the browser
	client          *logintest.User // can be nil
	signedIn        bool            // the gateway has the user's tokens from the identity provider
}

// TestUsersNeverShareAnExchangedToken runs random sequences of sign-ins, sign-outs, expiries and restarts. After
// each step, all users call at once. Each upstream returns the user for whom the token it received was issued.
func TestUsersNeverShareAnExchangedToken(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		for seed := range uint64(exchangeSeeds) {
			t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { runExchanges(t, rand.New(rand.NewPCG(seed, 0))) })
		}
	})
}

func runExchanges(t *testing.T, random *rand.Rand) {
	c, idp := logintest.StartAgentCluster(t, "cluster.profile=relaxed")
	vendor := c.StartVendor(idp, exchangeLifetime)
	_, inHouse := fakes.ServeAt(t, func(address string) http.Handler {
		return oauthtest.NewServer(address, "", idp.Verify, oauthtest.Streamable(true))
	})
	c.Says(0, "upstreams add crm "+vendor.Address+" --wait 0 "+vendor.Flags)
	c.Says(0, "upstreams add hr "+inHouse+"/mcp --wait 0 --login exchange --audience hr")
	editor := c.RegisterClient("Editor")
	var users []*exchangeUser
	for _, name := range []string{"ann", "bob", "cy"} {
		users = append(users, &exchangeUser{User: c.UserWith(name, c.Redeem(c.IDJAG(idp, name)))})
	}
	for range exchangeSteps {
		switch u := users[random.IntN(len(users))]; random.IntN(7) {
		case 0, 1:
			t.Log(u.Name, "signs in with a client")
			u.client, u.signedIn = editor.SignIn(u.Name).User, true
		case 2, 3:
			t.Log(u.Name, "opens the sign-in link, if there is one")
			if !u.signedIn {
				if err := u.ConnectAt(c.URL + "/connections/crm"); err != nil {
					t.Fatal(err)
				}
			}
			u.signedIn = true
		case 4:
			t.Log(u.Name, "is signed out")
			c.Says(0, "auth sign-out "+logintest.CorpID(u.Name))
			time.Sleep(exchangeLifetime + 2*propagation)
			*u = exchangeUser{User: c.UserWith(u.Name, c.Redeem(c.IDJAG(idp, u.Name)))}
		case 5:
			t.Log("the exchanged tokens expire")
			time.Sleep(exchangeLifetime)
		case 6:
			t.Log("a node restarts")
			c.StopAndStart(random.IntN(len(c.Nodes)))
		}
		time.Sleep(settlingTime)
		var calls sync.WaitGroup
		for _, u := range users {
			for _, alias := range []string{"crm", "hr"} {
				want := `"text":"` + u.Name + `"`
				if !u.signedIn {
					want = c.URL + "/connections/" + alias
				}
				for range c.Nodes {
					calls.Go(func() { u.Wants(t, alias, want) })
					if u.client != nil {
						calls.Go(func() { u.client.Wants(t, alias, want) })
					}
				}
			}
		}
		if calls.Wait(); t.Failed() {
			return
		}
	}
}
