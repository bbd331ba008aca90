package setup

import (
	"cmp"
	"context"
	"crypto/rand"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/clientfile"
	"github.com/mcpraft/mcpraft/internal/cmd/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	tokenLifetime = 366 * 24 * time.Hour // the longest that a cluster allows
	tokenRenewal  = 30 * 24 * time.Hour  // the age from which a run replaces a token
)

// clientContext returns the name of the context with a client's token. The names of its tokens
// start with the same text.
func clientContext(client string) string { return cli.LaptopContext + "-" + client }

// token returns the client's MCP-only token, which it creates or renews if necessary. A replaced token
// is left to expire, because a running client still uses it.
func (r *run) token(ctx context.Context, admin *adminapi.Client, client clientfile.Client) (string, error) {
	secret := r.journal.Tokens[client.Name]
	var expires adminapi.Time
	if secret != "" {
		t, _, err := admin.Token(ctx, &adminapi.TokenRequest{Name: cli.TokenName(secret)})
		if err != nil && fault.Of(err) != fault.NotFound {
			return "", err
		}
		expires = t.Expires
	}
	if time.Until(expires.Time()) < tokenLifetime-tokenRenewal {
		name := clientContext(client.Name) + "-" + strings.ToLower(rand.Text()[:6])
		created, _, err := admin.CreateToken(ctx, &adminapi.CreateTokenRequest{TokenSpec: adminapi.TokenSpec{
			Name: name, User: &adminapi.Principal{Issuer: "mcpraft", Subject: client.Name}, ClientID: client.Name, TTL: adminapi.DurationOf(tokenLifetime),
		}})
		if err != nil {
			return "", err
		}
		secret, expires, r.journal.Tokens[client.Name] = created.Token, created.Expires, created.Token
	}
	r.report.Expires = min(cmp.Or(r.report.Expires, expires), expires)
	if client.HTTP {
		return secret, nil
	}
	return secret, r.app.EditContexts(func(contexts *cli.Contexts) bool {
		contexts.Saved[clientContext(client.Name)] = cli.SavedContext{Addresses: r.node.context.Addresses, MCP: r.node.context.MCP, Token: secret}
		return true
	})
}

// entry returns the entry with which a client reaches an upstream, or all upstreams if alias is "".
func (n *node) entry(client clientfile.Client, alias, token string) clientfile.Entry {
	if client.HTTP {
		return clientfile.Entry{URL: n.context.MCP[0] + cli.Endpoint{Server: alias}.Path(), Headers: map[string]string{"Authorization": "Bearer " + token}}
	}
	e := clientfile.Entry{Command: n.binary, Args: []string{"stdio", "--context", clientContext(client.Name)}}
	if alias != "" {
		e.Args = append(e.Args, "--server", alias)
	}
	if dir := n.app.Getenv("XDG_CONFIG_HOME"); dir != "" { // clients do not pass it on
		e.Env = map[string]string{"XDG_CONFIG_HOME": dir}
	}
	return e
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
