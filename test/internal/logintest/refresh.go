package logintest

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// FollowLogin follows a login through add, connect, refresh, revoke and reconnect. The provider at
// issuer is behind watch, and issues short-lived tokens.
func FollowLogin(t *testing.T, c *SignInCluster, watch *fakes.TokenWatch, issuer string, verify func(string) (string, string)) {
	_, address := fakes.ServeAt(t, func(address string) *oauthtest.Server {
		return oauthtest.NewServer(address, issuer, verify, oauthtest.Streamable(true))
	})
	c.Must("upstreams", "add", "crm", address+"/mcp", "--login", "personal", "--wait", "0")
	ann := c.RegisterClient("Editor").SignIn("ann")
	const connected, link = `"text":"ann"`, "/connections/crm"
	ann.Settles(t, "crm", link)
	refreshes := func(n int) {
		t.Helper()
		before, _ := watch.Counts()
		clustertest.Eventually(t, "refreshes", func() bool {
			got := ann.Call(t.Context(), "crm", "whoami")
			if strings.Contains(got, link) {
				t.Fatalf("the login was lost: %s", got)
			}
			now, _ := watch.Counts()
			return now >= before+n && strings.Contains(got, connected)
		})
	}
	ann.Connect("crm")
	refreshes(2)
	ann.Connect("crm") // while the first login is valid
	refreshes(1)

	watch.Spoil.Store(true) // the provider now responds as it does to a revoked token
	ann.Settles(t, "crm", link)
	watch.Spoil.Store(false)
	ann.Connect("crm")
	refreshes(1)

	c.Says(0, "connections rm --yes --user "+CorpID("ann"), "1 connection")
	ann.Settles(t, "crm", link)
	if revoked := watch.Revocations.Load(); revoked == 0 {
		t.Error("no token was revoked at the provider")
	}
	ann.Connect("crm")
	refreshes(1)

	if got := ann.Refresh(); got != "ok" {
		t.Errorf("the refresh of the sign-in: %s", got)
	}
	c.Must("auth", "sign-out", CorpID("ann"))
	if got := ann.Refresh(); got != "invalid_grant" {
		t.Errorf("after the sign-out: %s", got)
	}
	ann.Client.SignIn("ann").Settles(t, "crm", connected)
}

// A loginLoad is users who keep calling through all nodes.
type loginLoad struct {
	mu      sync.Mutex
	served  map[string]int // calls that returned the user's own name
	lost    map[string]bool
	failed  int
	example string // of a failure
}

func (l *loginLoad) run(ctx context.Context, t *testing.T, u *User) {
	for tick := time.Tick(150 * time.Millisecond); ctx.Err() == nil; <-tick {
		got := u.Call(ctx, "crm", "announce")
		l.mu.Lock()
		switch {
		case strings.Contains(got, `"text":"`+u.Name+`"`):
			l.served[u.Name]++
		case strings.Contains(got, "/connections/crm"):
			l.lost[u.Name], l.example = true, got
		case strings.Contains(got, `"text":"user`), strings.HasPrefix(got, "401"):
			t.Errorf("%s got %s", u.Name, got)
		case ctx.Err() == nil:
			l.failed, l.example = l.failed+1, got
		}
		l.mu.Unlock()
	}
}

// settle waits until each user has been served again or has lost the login.
func (l *loginLoad) settle(t *testing.T, users []*User) {
	t.Helper()
	l.mu.Lock()
	before := maps.Clone(l.served)
	l.mu.Unlock()
	for _, u := range users {
		ctx, cancel := context.WithTimeout(t.Context(), 2*clustertest.Timeout) // a takeover takes 40 s
		for done := false; !done && ctx.Err() == nil; <-time.After(20 * time.Millisecond) {
			l.mu.Lock()
			done = l.served[u.Name] > before[u.Name] || l.lost[u.Name]
			l.mu.Unlock()
		}
		if ctx.Err() != nil {
			t.Fatalf("%s is not served: %s", u.Name, u.Call(t.Context(), "crm", "whoami"))
		}
		cancel()
	}
}

// RefreshUnderFaults has n users call a server with short-lived tokens, in three phases: without
// faults, with rolling restarts, and with kills and partitions. Each phase lasts at least d.
func RefreshUnderFaults(t *testing.T, watch *fakes.TokenWatch, issuer string, verify func(string) (string, string), n int, d time.Duration) {
	c := NewLoginCluster(t)
	c.Separable()
	c.StartAll()
	server, address := fakes.ServeAt(t, func(address string) *oauthtest.Server {
		return oauthtest.NewServer(address, issuer, verify, fakes.Stateful(t))
	})
	c.AddWithLogin("crm", address+"/mcp")
	var users []*User
	var updates []*atomic.Int64
	for i := range n {
		u := c.User(fmt.Sprint("user", i))
		u.Connect("crm")
		_, heard := u.Subscribe(t, "crm", goclient.LegacyEra)
		users, updates = append(users, u), append(updates, heard)
	}
	load := &loginLoad{served: make(map[string]int), lost: make(map[string]bool)}
	ctx, stop := context.WithCancel(t.Context())
	var calling sync.WaitGroup
	defer calling.Wait()
	defer stop()
	for _, u := range users {
		calling.Go(func() { load.run(ctx, t, u) })
	}
	phase := func(name string, least int, fault func(round int)) (lost, reuses int) {
		rounds := 0
		for began := time.Now(); rounds < least || time.Since(began) < d; rounds++ {
			fault(rounds)
			before, _ := watch.Counts()
			clustertest.Eventually(t, "more refreshes", func() bool { now, _ := watch.Counts(); return now >= before+n/2 })
			load.settle(t, users)
		}
		refreshes, reuses := watch.Counts()
		load.mu.Lock()
		defer load.mu.Unlock()
		served := 0
		for _, calls := range load.served {
			served += calls
		}
		t.Logf("after %d rounds of %s: %d calls served, %d failed, %d refreshes, %d tokens sent twice, %d of %d logins lost; last failure: %.300s",
			rounds, name, served, load.failed, refreshes, reuses, len(load.lost), n, load.example)
		return len(load.lost), reuses
	}

	if lost, reuses := phase("no faults", 2, func(int) {}); lost+reuses > 0 {
		clustertest.Violation(t, "without faults, no token may be sent twice and no login lost")
		t.FailNow()
	}
	for i, heard := range updates {
		clustertest.Eventually(t, users[i].Name+" gets notifications", func() bool { return heard.Load() > 0 })
	}
	if lost, reuses := phase("restarts", 3, func(round int) { c.StopAndStart(round % 3) }); lost+reuses > 0 {
		clustertest.Violation(t, "in a rolling restart, no token may be sent twice and no login lost")
		t.FailNow()
	}
	lost, reuses := phase("kills and partitions", 2, func(round int) {
		i := (c.Leader() + round/2%2) % 3
		if round%2 == 0 {
			c.Restart(i)
		} else {
			heal := c.Cut(i)
			c.AwaitUnreachable(i)
			heal()
		}
		c.Ready(i)
	})
	if lost > reuses || server.SharedSessions.Load() > 0 {
		clustertest.Violation(t, "%d logins were lost, but only %d refreshes were interrupted; %d requests used another user's session", lost, reuses, server.SharedSessions.Load())
	}
}
