package e2e

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestTheGoSDKSurvivesKills lets the go-sdk's client work in both eras through a
// balancer while every node in turn is killed and started again: nothing is lost, no
// call is done twice, and a session keeps its id.
func TestTheGoSDKSurvivesKills(t *testing.T) {
	t.Parallel()
	c, upstream := clustertest.Start(t, 3), fakes.StartCounted(t)
	if out, talk, code := c.Run("upstreams", "add", "demo", upstream.URL+"/mcp"); code != 0 {
		t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
	}
	for i := range c.Nodes {
		c.Ready(i)
	}
	url := fakes.StartBalancer(t, "", c.MCPAddrs()...).URL + "/servers/demo/mcp"
	revisions := []string{"2025-11-25", "2026-07-28"}
	outputs, done := make([]string, len(revisions)), make(chan struct{})
	var running sync.WaitGroup
	for i, revision := range revisions {
		load := &goLoad{client: goclient.Connect(t, "go "+revision, url, c.Token, revision)}
		running.Go(func() { outputs[i] = load.run(t.Context(), 25*time.Second) })
	}
	go func() {
		running.Wait()
		close(done)
	}()
	kills := fixture.KillInTurn(c, done, 2*time.Second)
	for i, revision := range revisions {
		fixture.CheckSteps(t, "go-sdk, "+revision, outputs[i], upstream)
	}
	t.Logf("%d kills", kills)
}

// stepLimit is how long a client of the tests waits for an answer.
const stepLimit = 15 * time.Second

// A goLoad does with a client of the go-sdk what test/e2e/peers/programs/load.mjs does with those
// in TypeScript, and writes the same lines.
type goLoad struct {
	client *goclient.Session

	mu    sync.Mutex
	lines strings.Builder
}

func (l *goLoad) say(o fixture.Step) {
	line, err := json.Marshal(o)
	if err != nil {
		panic(err) // it is made of texts and numbers
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	fmt.Fprintf(&l.lines, "%s\n", line)
}

// step does one thing, for stepLimit at most.
func (l *goLoad) step(ctx context.Context, kind, key string, work func(context.Context) error) (ok bool) {
	begun := time.Now()
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	o := fixture.Step{Kind: kind, Key: key, Outcome: "ok"}
	if err := work(ctx); err != nil {
		o.Outcome, o.Why = "failed", err.Error()
	}
	o.MS = int(time.Since(begun).Milliseconds())
	l.say(o)
	return o.Why == ""
}

func (l *goLoad) tool(ctx context.Context, kind, key, name string, arguments map[string]any) (ok bool) {
	return l.step(ctx, kind, key, func(ctx context.Context) error {
		_, err := l.client.Call(ctx, name, arguments)
		return err
	})
}

// run works for that long: one quick step after the other, and beside them one long
// call after the other. It gives what it wrote.
func (l *goLoad) run(ctx context.Context, last time.Duration) string {
	l.say(fixture.Step{Kind: "session", Key: l.client.ID(), Outcome: "ok"})
	end, name := time.Now().Add(last), rand.Text()[:10]
	var both sync.WaitGroup
	both.Go(func() {
		for n := 0; time.Now().Before(end) && ctx.Err() == nil; n++ {
			key := fmt.Sprintf("%s-%d", name, n)
			l.tool(ctx, "count", key, "count", map[string]any{"key": key})
			if n%5 == 0 {
				l.step(ctx, "list", key, func(ctx context.Context) error {
					_, err := l.client.ListTools(ctx, nil)
					return err
				})
			}
			if n%7 == 0 {
				l.tool(ctx, "confirm", key, "confirm", map[string]any{"question": "go on?"})
			}
		}
	})
	both.Go(func() {
		answered := false // for a while it goes on when each of its few calls has met a kill
		for n := 0; (time.Now().Before(end) || !answered && time.Since(end) < time.Minute) && ctx.Err() == nil; n++ {
			key := fmt.Sprintf("%s-slow-%d", name, n)
			answered = l.tool(ctx, "slow", key, "slow", map[string]any{"steps": 4, "delay_ms": 400}) || answered
			l.tool(ctx, "silent", key, "slow", map[string]any{"steps": 1, "delay_ms": 6000})
		}
	})
	both.Wait()
	l.say(fixture.Step{Kind: "session", Key: l.client.ID(), Outcome: "ok"})
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines.String()
}
