package setup

import (
	"cmp"
	"context"
	"crypto/rand"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// clientContext returns the name of the context with a client's token. The names of its tokens
// start with the same text.
func clientContext(client string) string { return cli.LaptopContext + "-" + client }

// saveToken saves the client's context with its MCP-only token, which it creates or renews if necessary.
func (r *run) saveToken(ctx context.Context, admin *adminapi.Client, client clientfile.Client) (err error) {
	name, secret := clientContext(client.Name), r.journal.Tokens[client.Name]
	var expires adminapi.Time
	if secret != "" {
		if expires, err = cli.RenewToken(ctx, admin, secret); err != nil && fault.Of(err) != fault.NotFound {
			return err
		}
	}
	if time.Until(expires.Time()) <= 0 {
		created, _, err := admin.CreateToken(ctx, &adminapi.CreateTokenRequest{
			Name: name + "-" + strings.ToLower(rand.Text()[:6]), User: &adminapi.Principal{Issuer: "mcpraft", Subject: client.Name},
			LiteralUser: true, ClientID: client.Name, TTL: adminapi.DurationOf(cli.LaptopTokenLifetime),
		})
		if err != nil {
			return err
		}
		secret, expires, r.journal.Tokens[client.Name] = created.Token, created.Expires, created.Token
	}
	r.report.Expires = min(cmp.Or(r.report.Expires, expires), expires)
	return r.app.EditContexts(func(contexts *cli.Contexts) bool {
		contexts.Saved[name] = cli.SavedContext{Addresses: r.node.context.Addresses, MCP: r.node.context.MCP, Token: secret}
		return true
	})
}

// entry returns the entry with which a client reaches an upstream, or all upstreams if alias is "". Even a
// client that supports URLs runs mcpraft stdio, which renews its token and never uses a proxy for loopback.
func (n *node) entry(client clientfile.Client, alias string, sandbox bool) clientfile.Entry {
	line, _ := n.app.LaptopCommand(clientContext(client.Name)) // configure has found the binary and the contexts
	if alias != "" {
		line = append(line, "--server", alias)
	}
	if sandbox {
		line = append(line, "--sandbox")
	}
	return clientfile.Entry{Command: line[0], Args: line[1:]}
}

// revokeTokens revokes the tokens of the selected clients.
func (r *run) revokeTokens(ctx context.Context) error {
	g, err := r.node.gateway()
	if err != nil {
		return err
	}
	defer g.Admin.Close()
	for request := (&adminapi.TokensRequest{Limit: adminapi.MaxListLimit}); ; {
		page, _, err := g.Admin.Tokens(ctx, request)
		for _, t := range page.Items {
			if err == nil && r.selects(t.ClientID) && strings.HasPrefix(t.Name, clientContext(t.ClientID)+"-") {
				_, _, err = g.Admin.RevokeToken(ctx, &adminapi.RevokeTokenRequest{WriteOptions: cli.IdempotentWrite(), Name: t.Name})
			}
		}
		if request.After = page.Next; err != nil || page.Next == "" {
			return err
		}
	}
}
