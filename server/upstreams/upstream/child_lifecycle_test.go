package upstream_test

import (
	"context"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A leaderlessClaims is the claims of a node without a leader, which cannot release them.
type leaderlessClaims struct {
	nodeClaims
	releasing chan struct{}
	leader    chan struct{} // closed when there is one
}

func (p leaderlessClaims) Release(context.Context, string, uint64) error {
	select {
	case p.releasing <- struct{}{}:
	case <-p.leader:
	}
	<-p.leader
	return nil
}

func TestAChildEndsWithItsClaimWhileAnotherIsGivenUp(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	l := &clusterClaims{claims: make(map[string]record.Claim), changes: map[string]chan struct{}{"n1": make(chan struct{}, 1)}}
	claims := leaderlessClaims{nodeClaims{l, "n1"}, make(chan struct{}), make(chan struct{})}
	runner := process.NewRunner(process.Config{})
	u := upstream.NewTest(upstream.TestConfig{
		Lookup: func(alias string) (record.Upstream, error) {
			if alias != "kid" {
				return record.Upstream{}, fault.New(fault.NotFound, "no upstream %q", alias)
			}
			return record.Upstream{Alias: alias, Transport: record.TransportStdio, Command: "child"}, nil
		},
		Children: upstream.TestChildren{
			Self: "n1", Claims: claims, Changes: l.changes["n1"], Runner: runner,
			Command: func(string) (process.Command, bool) {
				return process.Command{Path: self, Env: []string{childVariable + "=1"}}, true
			},
		},
	})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = u.Run(t.Context()) })
	running.Go(func() { _ = runner.Run(t.Context()) })
	defer close(claims.leader)

	l.give(kid, "n1")
	pidOf(t, u, upstream.Caller{})
	l.give("stdio/removed/0", "n1")
	<-claims.releasing
	l.give(kid, "n2")
	waitUntil(t, "the process ends", func() bool {
		list, err := u.Processes(t.Context(), "n1", "kid")
		return err == nil && len(list) == 1 && list[0].PID == 0
	})
}

// A grantingClaims grants this node every claim that it requests.
type grantingClaims struct{ nodeClaims }

func (p grantingClaims) Find(_ context.Context, name, _ string, _ int, _ ...string) (record.Claim, error) {
	if _, err := p.Known(name); err != nil {
		p.give(name, p.self)
	}
	return p.Known(name)
}

// withABrokenCommand runs a test on a node on which no process can be started.
func withABrokenCommand(t *testing.T, rec record.Upstream, test func(t *testing.T, u *upstream.Upstreams, l *clusterClaims)) {
	synctest.Test(t, func(t *testing.T) {
		l := &clusterClaims{claims: make(map[string]record.Claim), changes: map[string]chan struct{}{"n1": make(chan struct{}, 1)}}
		rec.Alias, rec.Transport, rec.Command = "kid", record.TransportStdio, "child"
		u := upstream.NewTest(upstream.TestConfig{
			Lookup: func(string) (record.Upstream, error) { return rec, nil },
			Children: upstream.TestChildren{
				Self: "n1", Claims: grantingClaims{nodeClaims{l, "n1"}}, Changes: l.changes["n1"],
				Command: func(string) (process.Command, bool) {
					return process.Command{Path: "sh", EnvFiles: []string{"KEY=/no/such/file"}}, true
				},
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = u.Run(ctx) })
		test(t, u, l)
		cancel()
		running.Wait()
	})
}

func TestASessionWhoseProcessDidNotStartSoonTakesNoPlace(t *testing.T) {
	withABrokenCommand(t, record.Upstream{SessionMode: record.ModePerSession}, func(t *testing.T, u *upstream.Upstreams, l *clusterClaims) {
		if _, err := u.Open(t.Context(), "kid", upstream.Caller{Session: "a"}); fault.Of(err) != fault.Unavailable {
			t.Errorf("opened: %v", err)
		}
		if n := l.count(); n != 1 {
			t.Errorf("%d places are taken", n)
		}
		time.Sleep(3 * time.Minute)
		if n := l.count(); n != 0 {
			t.Errorf("%d places are taken after 3 minutes", n)
		}
	})
}

func TestAProcessThatFailedIsNotOursOnceItsClaimIsTaken(t *testing.T) {
	withABrokenCommand(t, record.Upstream{}, func(t *testing.T, u *upstream.Upstreams, l *clusterClaims) {
		_, _ = u.Open(t.Context(), "kid", upstream.Caller{})
		if list, err := u.Health(t.Context(), "n1", "kid"); err != nil || len(list) != 1 || !list[0].Failing {
			t.Errorf("it stands as %+v, %v", list, err)
		}
		l.give(kid, "n2")
		time.Sleep(time.Minute)
		if list, err := u.Health(t.Context(), "n1", "kid"); err != nil || len(list) != 0 {
			t.Errorf("on another node it stands here as %+v, %v", list, err)
		}
	})
}
