package workload

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	expiringTokens = 16 // the latest ones are presented
	issueEvery     = 4 * time.Second
)

// expiry issues tokens that expire at once or after ten minutes, and presents them at both ports of all nodes.
func (c *Client) expiry() func(context.Context) {
	var tokens []grant
	var issued time.Time
	return func(context.Context) {
		if len(tokens) > 0 && time.Since(issued) < issueEvery {
			c.presentExpiring(c.node(), tokens[c.rng.IntN(len(tokens))])
			return
		}
		c.count++
		o := c.begin(c.node(), history.IssueExpiring, fmt.Sprint(c.subject, "-", c.count))
		o.Limit = []time.Duration{10 * time.Minute, time.Second, time.Second}[c.count%3].Milliseconds()
		ctx, cancel := c.patience()
		defer cancel()
		made, _, err := c.admin[o.Node].CreateToken(ctx, &adminapi.CreateTokenRequest{Name: o.Key, Admin: true, TTL: adminapi.Duration(o.Limit)})
		if c.finish(&o, err); err == nil {
			tokens, issued = append(tokens[max(0, len(tokens)+1-expiringTokens):], grant{o.Key, made.Token}), time.Now()
		}
	}
}

// presentExpiring records a 401 as not_found, as present does.
func (c *Client) presentExpiring(node string, g grant) {
	if c.rng.IntN(2) == 0 {
		c.present(history.PresentExpiring, node, g)
		return
	}
	o := c.begin(node, history.PresentExpiring, g.name)
	o.Method = http.MethodPost
	ctx, cancel := c.patience()
	defer cancel()
	_, _, err := c.exchange(ctx, packet{method: o.Method, node: node, token: g.secret, body: initialize}, &o)
	if o.Status == http.StatusUnauthorized {
		err = fault.New(fault.NotFound, "%v", err)
	}
	c.finish(&o, err)
}
