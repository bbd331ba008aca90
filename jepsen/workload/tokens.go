package workload

import (
	"context"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A grant is a token that a client has issued.
type grant struct{ name, secret string }

// tokens issues API tokens on one node, presents them to all, revokes them, and
// goes on presenting what was revoked.
func (c *Client) tokens() func(context.Context) {
	var held, revoked []grant
	return func(context.Context) {
		if len(held) == 0 || len(held) < maxHeld && c.rng.IntN(20) == 0 {
			if g, ok := c.issue(c.node()); ok {
				held = append(held, g)
			}
			return
		}
		i := c.rng.IntN(len(held))
		switch n := c.rng.IntN(100); {
		case n < 60:
			c.present(history.Present, c.node(), held[i])
		case n < 90 && len(revoked) > 0:
			c.present(history.Present, c.node(), revoked[c.rng.IntN(len(revoked))])
		case n >= 90:
			node := c.node()
			c.revoke(node, held[i])
			c.present(history.Present, node, held[i])
			revoked = append(revoked[max(0, len(revoked)+1-maxHeld):], held[i])
			held = append(held[:i], held[i+1:]...)
		}
	}
}

func (c *Client) issue(node string) (grant, bool) {
	c.count++
	o := c.begin(node, history.Issue, fmt.Sprint(c.subject, "-", c.count))
	ctx, cancel := c.patience()
	defer cancel()
	made, info, err := c.admin[node].CreateToken(ctx, &adminapi.CreateTokenRequest{Name: o.Key, Admin: true})
	told(&o, info)
	c.finish(&o, err)
	return grant{o.Key, made.Token}, err == nil
}

func (c *Client) revoke(node string, g grant) {
	o := c.begin(node, history.Revoke, g.name)
	ctx, cancel := c.patience()
	defer cancel()
	_, info, err := c.admin[node].RevokeToken(ctx, &adminapi.RevokeTokenRequest{Name: g.name})
	told(&o, info)
	c.finish(&o, err)
}

// present asks a node something that every holder of a token may ask.
func (c *Client) present(do, node string, g grant) {
	o := c.begin(node, do, g.name)
	client, err := adminapi.New(adminapi.Config{Addrs: []string{c.Cluster.Node(node).Admin}, Token: g.secret, Timeout: time.Minute})
	if err == nil {
		defer client.Close()
		ctx, cancel := c.patience()
		defer cancel()
		_, _, err = client.Leader(ctx, &adminapi.LeaderRequest{})
	}
	if fault.Of(err) == fault.Unauthenticated {
		err = fault.New(fault.NotFound, "%v", err) // an answer, here
	}
	c.finish(&o, err)
}
