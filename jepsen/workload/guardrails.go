package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/jepsen/cluster"
	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// guardrailsAlias is the only upstream that has guardrails, so they do not affect other workloads.
const guardrailsAlias = "guardrails"

// RegisterGuardrails creates the guardrails and then their upstream, so that a node never has the
// upstream without the guardrails.
func (u *Upstream) RegisterGuardrails(ctx context.Context, l *cluster.Cluster) error {
	on := func(tool string) []string { return []string{"tool/" + guardrailsAlias + "/" + tool} }
	const short = notation.Duration(5 * time.Second)
	for name, g := range map[string]*record.Guardrail{
		"approve": {On: on(history.Refund), Action: record.ActionApprove, DecideWithin: short, UseWithin: short},
		"once":    {On: on(history.Pay), Action: record.ActionOnce, For: notation.Duration(2 * time.Hour)},
		"taint":   {On: on(history.Fetch), Taint: "web", For: notation.Duration(record.MaxTaintPeriod)}, // longer than any clock jump
		"block":   {On: on(history.Send), When: "'web' in caller.taints", Action: record.ActionBlock},
	} {
		if _, _, err := l.Nodes()[0].Client().PutObject(ctx, record.GuardrailKind, name, g, adminapi.WriteOptions{}); err != nil {
			return fmt.Errorf("cannot create the guardrail %s: %w", name, err)
		}
	}
	return register(ctx, l, guardrailsAlias, adminapi.UpstreamSpec{Transport: "http", URL: u.url})
}

// maxCallers is how many API tokens asCaller retains, so that a long run stays below the cluster's
// limit. Recent tokens remain valid, because their abandoned calls can still arrive.
const maxCallers = 16

// asCaller returns a step that runs one round in a session. The session belongs to a new principal
// at first, and after each round that returns false. Admin requests still use the client's first
// principal.
func (c *Client) asCaller(round func(context.Context, session) (reusable bool)) func(context.Context) {
	var in session
	var subjects []string
	reusable := false
	return func(ctx context.Context) {
		switch {
		case !reusable:
			c.count++
			subject := fmt.Sprint("jepsen-", c.name, "-", c.count)
			if token, err := newToken(ctx, c.Cluster, subject); err == nil {
				c.subject, c.token, in, reusable = subject, token, session{}, true
				subjects = append(subjects, subject)
			}
			if len(subjects) > maxCallers {
				c.revoke(c.node(), grant{name: subjects[0]})
				subjects = subjects[1:]
			}
		case in.id == "" || c.rng.IntN(20) == 0:
			if s, ok := c.open(c.node()); ok {
				in = s
			}
		default:
			reusable = round(ctx, in)
		}
	}
}

// atEachNode starts one goroutine for each node, with a copy of c. It returns a function that waits
// for them.
func (c *Client) atEachNode(do func(c *Client, node string)) (wait func()) {
	var wg sync.WaitGroup
	for _, node := range c.Cluster.Names() {
		copied := *c
		copied.name, copied.rng = c.name+"-"+node, rand.New(rand.NewPCG(c.rng.Uint64(), 0))
		wg.Go(func() { do(&copied, node) })
	}
	return wg.Wait
}

// callGuarded calls a tool that has a guardrail, and returns how the call ended. The operation is
// named after the tool.
func (c *Client) callGuarded(in session, node, tool, key, round string) (end string) {
	o := c.begin(node, tool, key)
	o.Value = round
	ctx, cancel := c.patience()
	defer cancel()
	body := request(int(o.Call), "tools/call", fmt.Sprintf(`{"name":%q,"arguments":{"key":%q}}`, tool, key)) // concurrent calls need distinct IDs
	m, _, err := c.exchange(ctx, packet{method: http.MethodPost, node: node, session: in.id, token: c.token, body: body}, &o)
	if err == nil {
		err = m.fault()
	}
	switch text := m.text(); {
	case err != nil:
	case !m.Result.IsError:
		o.Result = text
	case m.Result.Meta.Approval.ID != "" || strings.Contains(text, "blocked this call"):
		o.Approval, err = m.Result.Meta.Approval.ID, fault.New(fault.Precondition, "%s", text)
	case strings.HasPrefix(text, "Not executed."):
		err = fault.New(fault.Unavailable, "%s", text)
	default: // the tool ran, but its result was blocked
		err = fault.New(fault.OutcomeUnknown, "%s", text)
	}
	c.finish(&o, err)
	return o.End
}
