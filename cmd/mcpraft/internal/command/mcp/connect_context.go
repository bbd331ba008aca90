package mcp

import (
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// contextPlaceholder stands for a dedicated context until connect creates it. A dedicated context
// holds the MCP-only token of one entry, and has the name of that token.
const contextPlaceholder = "MCP_ONLY_CONTEXT"

// bootstrapUser is the identity of the bootstrap token. The token of mcpraft dev has another name.
var bootstrapUser = adminapi.Principal{Issuer: "mcpraft", Subject: "bootstrap"}

// contextFor returns the context with which a client runs mcpraft stdio: the selected context, or
// contextPlaceholder if that holds the bootstrap token. It checks the saved token, because the client
// does not inherit --token or MCPRAFT_TOKEN.
func (c *connection) contextFor(ctx context.Context, g *mcpconn.Gateway) (string, error) {
	name := g.Target.Context
	contexts, err := c.app.LoadContexts()
	if err != nil {
		return "", err
	}
	saved := contexts.Saved[name]
	if saved.SignedIn() {
		return name, nil
	}
	t := cli.Target{Addresses: g.Target.Addresses, CAFile: saved.CAFile, Token: saved.Token, Dial: g.Target.Dial}
	admin, err := t.Client(c.app.Flags.Timeout, t.Addresses...)
	if err != nil {
		return "", err
	}
	defer admin.Close()
	me, _, err := admin.WhoAmI(ctx, new(adminapi.WhoAmIRequest))
	switch kind := fault.Of(err); {
	case err == nil && me.User != bootstrapUser, kind == fault.Forbidden, kind == fault.Unauthenticated:
		return name, nil
	case err != nil && cli.TokenName(saved.Token) != "": // an API token, whose holder may reach only the MCP port
		return name, nil
	}
	return contextPlaceholder, nil
}

// contextOf returns the context with which e runs mcpraft stdio, or "".
func contextOf(e clientfile.Entry) string {
	if len(e.Args) < 3 || e.Args[0] != "stdio" || e.Args[1] != "--context" {
		return ""
	}
	return e.Args[2]
}

// withContext returns e, which must have a context, with the context name.
func withContext(e clientfile.Entry, name string) clientfile.Entry {
	e.Args = slices.Replace(slices.Clone(e.Args), 2, 3, name)
	return e
}

// dedicatedContext returns the named context if connect created it for this entry.
func (c *connection) dedicatedContext(name string) (cli.SavedContext, bool) {
	contexts, err := c.app.LoadContexts()
	if err != nil || !strings.HasPrefix(name, c.tokenPrefix()) {
		return cli.SavedContext{}, false
	}
	saved, ok := contexts.Saved[name]
	return saved, ok
}

// tokenOf returns the API token in e or in its dedicated context, or "".
func (c *connection) tokenOf(e clientfile.Entry) string {
	saved, _ := c.dedicatedContext(contextOf(e))
	return cli.FirstNonEmpty(cli.EntryToken(e), saved.Token)
}

// withPlaceholder replaces the dedicated context of e with contextPlaceholder, unless the cluster's
// addresses have changed.
func (c *connection) withPlaceholder(g *mcpconn.Gateway, e clientfile.Entry) clientfile.Entry {
	if saved, ok := c.dedicatedContext(contextOf(e)); ok && slices.Equal(saved.MCP, clientURLs(g)) {
		return withContext(e, contextPlaceholder)
	}
	return e
}

// clientURLs returns the MCP addresses for a dedicated context, whose token cannot discover them.
func clientURLs(g *mcpconn.Gateway) []string {
	if g.Public != "" {
		return []string{g.Public}
	}
	return slices.Sorted(slices.Values(g.Bases))
}

func (c *connection) saveContext(g *mcpconn.Gateway, name, token string) error {
	return c.app.EditContexts(func(contexts *cli.Contexts) bool {
		contexts.Saved[name] = cli.SavedContext{Addresses: g.Target.Addresses, CAFile: g.Target.CAFile, MCP: clientURLs(g), Token: token}
		return true
	})
}

// removeContext removes the dedicated context of the named token, if there is one.
func (c *connection) removeContext(name string) error {
	if _, ok := c.dedicatedContext(name); !ok {
		return nil
	}
	return c.app.EditContexts(func(contexts *cli.Contexts) bool {
		delete(contexts.Saved, name)
		return true
	})
}
