package trial

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcpclient"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A client is one simulated MCP client. It has one session and makes one call at a time.
type client struct {
	trial *Trial
	name  string
	urls  []string
	long  bool // makes only long calls

	*mcpclient.Client           // nil if no session is open
	n                 int       // calls so far
	last              time.Time // time of the last successful response
}

func newClient(t *Trial, i int) *client {
	c := &client{trial: t, name: fmt.Sprintf("%s-%d", t.name, i), long: i%longOnes == longOnes-1}
	for n := range t.c.URLs { // each client starts at a different node
		c.urls = append(c.urls, t.c.URLs[(i+n)%len(t.c.URLs)])
	}
	return c
}

func (c *client) work(ctx context.Context) {
	tick := time.NewTicker(pace)
	defer tick.Stop()
	for ctx.Err() == nil {
		c.call(context.WithoutCancel(ctx))
		if c.n++; c.n%callsPerNode == 0 && c.Client != nil {
			c.Roam()
		}
		_ = wait.For(ctx, tick.C)
	}
	if c.Client != nil {
		c.Close(ctx)
	}
}

// call makes the next call and records its outcome.
func (c *client) call(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	kind, key := Repeatable, ""
	tool, arguments, want := "add", fmt.Sprintf(`{"a":%d,"b":1}`, c.n), fmt.Sprintf(`{"sum":%d}`, c.n+1)
	switch {
	case c.long:
		kind = Long
		tool, arguments, want = "slow", `{"steps":5,"delay_ms":200}`, "took 5 steps"
	case c.n%2 == 1:
		kind, key = Once, fmt.Sprintf("%s-%d", c.name, c.n)
		tool, arguments, want = "count", `{"key":`+string(mcp.Quote(key))+`}`, ""
	}
	tries := 0
	for {
		tries++
		result, err := c.try(ctx, tool, arguments)
		again := kind != Once && err != nil || provesNotExecuted(err)
		if again && ctx.Err() == nil {
			if wait.Sleep(ctx, retry) == nil {
				continue
			}
		}
		c.trial.record(c, call{kind: kind, key: key, tries: tries, err: checkResult(ctx, result, want, err)})
		return
	}
}

// provesNotExecuted reports whether err proves that the call was not executed, because the session
// no longer exists.
func provesNotExecuted(err error) bool {
	refusal, ok := errors.AsType[*mcpclient.Refusal](err)
	return ok && refusal.Status == http.StatusNotFound
}

// errLost means that a call got no response, or a response that does not match it.
var errLost = errors.New("lost")

// checkResult returns nil if the call succeeded and its result contains want.
func checkResult(ctx context.Context, result []byte, want string, err error) error {
	switch {
	case ctx.Err() != nil:
		return errLost
	case err != nil:
		return err
	case string(mcp.Field(result, "isError")) == "true":
		return fault.New(fault.Internal, "the tool returned an error: %s", result)
	case !strings.Contains(string(result), want):
		return errLost
	}
	return nil
}

// try makes one attempt at a call, opening a session first if needed.
func (c *client) try(ctx context.Context, tool, arguments string) ([]byte, error) {
	if c.Client == nil {
		session := mcpclient.New(mcpclient.Config{URLs: c.urls, Token: c.trial.c.Token, TLS: c.trial.c.TLS, Name: "trial"})
		if _, err := session.Open(ctx); err != nil {
			session.Close(ctx)
			return nil, err
		}
		c.Client = session
		c.trial.opened()
	}
	result, err := c.Call(ctx, mcp.ToolsCall, fmt.Appendf(nil, `{"name":%s,"arguments":%s,"_meta":{"progressToken":1}}`, mcp.Quote(c.trial.c.Prefix+tool), arguments))
	if provesNotExecuted(err) {
		c.Client = nil
	}
	return result, err
}

// A call is the outcome of one tool call.
type call struct {
	kind  Kind
	key   string // set for a call that must not be repeated
	tries int
	err   error
}

// record records the outcome of a call.
func (t *Trial) record(c *client, made call) {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	tally := t.kinds[made.kind]
	tally.Calls++
	if made.key != "" {
		t.calls[made.key] = made.err == nil
	}
	switch {
	case made.err == nil:
		tally.OK++
		if made.tries > 1 {
			tally.Again++
		}
		if gap := now.Sub(c.last); !c.long && !c.last.IsZero() && gap > t.gap {
			t.gap, t.ended = gap, now.Sub(t.startedAt)
		}
		c.last = now
	case errors.Is(made.err, errLost):
		tally.Lost++
	default:
		tally.Failed++
		t.reasons[reason(made.err)]++
	}
}

func (t *Trial) opened() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open++
}

// reason reduces err to a category for counting: its kind and the start of its message, without
// addresses or request details.
func reason(err error) string {
	e := fault.As(err)
	words, _, _ := strings.Cut(e.Message, ": ")
	if at := strings.Index(words, "http://"); at >= 0 {
		rest := strings.SplitN(words[at:], " ", 2)
		words = words[:at] + "the node"
		if len(rest) == 2 {
			words += " " + rest[1]
		}
	}
	return strings.ReplaceAll(e.Kind.String(), "_", " ") + ": " + words
}
