package mcp

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// undo removes the entry and revokes its token. The steps are independent: the token must be
// revoked even if the file is missing, invalid or read-only.
func (c *connection) undo(cmd *cobra.Command) error {
	names, backup, left := c.removeEntry()
	if fault.Of(left) == fault.Conflict {
		return left // connect did not create the entry
	}
	revoked := false
	var err error
	if len(names) > 0 || left != nil {
		err = c.app.WithClient(cmd, func(ctx context.Context, admin *adminapi.Client) error {
			made, err := c.createdTokens(ctx, admin)
			for _, name := range slices.Compact(slices.Sorted(slices.Values(append(made, names...)))) {
				revoked = c.revokeNamed(ctx, admin, name) || revoked
			}
			return err
		})
	}
	if err != nil {
		c.app.Note("cannot revoke the entry's token: %s", fault.As(err).Message)
		for _, name := range names {
			c.app.Note("when the cluster is reachable, run mcpraft token revoke %s", name)
		}
	}
	switch {
	case left != nil && fault.Of(left) == fault.NotFound && revoked:
		c.app.Note("%s", fault.As(left).Message) // nothing is left to do
	case left != nil:
		return left
	}
	r := connectResult{Client: c.client.Name, Name: c.flags.name, File: c.path, Backup: backup, Changed: left == nil}
	return c.app.Show(r, func(p *cli.Page) {
		p.Fields([2]string{"client", c.client.Title + ", disconnected"}, [2]string{"file", c.path}, [2]string{"backup", cli.FirstNonEmpty(backup, "-")})
	})
}

// removeEntry removes the entry from the file and returns the names of its tokens. It returns an
// error if the entry is missing or cannot be removed.
func (c *connection) removeEntry() (tokens []string, backup string, err error) {
	file, err := cli.OpenClientFile(c.path)
	if err != nil {
		return nil, "", err
	}
	old, had, err := c.client.Get(file.Text, c.flags.name)
	if err != nil {
		err = cli.FileError(c.path, err)
		if found := c.tokensIn(file.Text); len(found) == 1 { // with several, we cannot tell which is ours
			tokens = found
		}
		return tokens, "", fault.As(err).WithHint("remove the entry %q from the file by hand, or correct the file and run this again", c.flags.name)
	}
	switch {
	case !file.Exists:
		return nil, "", fault.New(fault.NotFound, "file %s not found", c.path)
	case !had:
		return nil, "", fault.New(fault.NotFound, "%s has no entry %q", c.path, c.flags.name).WithHint("if the entry has another name, add --name NAME")
	case !c.owns(old) && !c.flags.replace:
		return nil, "", c.foreign()
	}
	tokens = c.tokensIn([]byte(c.tokenOf(old)))
	if err := file.Writable(); err != nil {
		return tokens, "", err
	}
	backup, err = c.write(file, func(text []byte) ([]byte, error) { return c.client.Remove(text, c.flags.name) }, old)
	return tokens, backup, err
}

// tokensIn returns the names of the tokens in text that connect created for this client.
func (c *connection) tokensIn(doc []byte) (names []string) {
	text, _ := savedfile.Text(doc) // the caller has parsed it
	for _, token := range cli.APITokenPattern.FindAll(text, -1) {
		if name := cli.TokenName(string(token)); strings.HasPrefix(name, c.client.Name+"-") && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// createdTokens returns the names of the cluster's tokens that were created for this entry.
func (c *connection) createdTokens(ctx context.Context, admin *adminapi.Client) (names []string, err error) {
	r := &adminapi.TokensRequest{Limit: adminapi.MaxListLimit}
	for {
		list, _, err := admin.Tokens(ctx, r)
		if err != nil {
			return names, err
		}
		for _, t := range list.Items {
			if strings.HasPrefix(t.Name, c.tokenPrefix()) {
				names = append(names, t.Name)
			}
		}
		if r.After = list.Next; r.After == "" {
			return names, nil
		}
	}
}

// revoke revokes the token that connect created for e. A failure is reported but does not fail the
// command, because the token is MCP-only and expires.
func (c *connection) revoke(ctx context.Context, admin *adminapi.Client, e clientfile.Entry) {
	for _, name := range c.tokensIn([]byte(c.tokenOf(e))) { // skips tokens that were pasted in manually
		c.revokeNamed(ctx, admin, name)
	}
}

func (c *connection) revokeNamed(ctx context.Context, admin *adminapi.Client, name string) (done bool) {
	_, _, err := admin.RevokeToken(ctx, &adminapi.RevokeTokenRequest{WriteOptions: cli.IdempotentWrite(), Name: name})
	switch {
	case err == nil:
		c.app.Note("revoked token %s", name)
	case fault.Of(err) != fault.NotFound:
		c.app.Note("cannot revoke token %s: %s", name, err)
	}
	if err := c.removeContext(name); err != nil {
		c.app.Note("cannot remove context %s: %s", name, err)
	}
	return err == nil
}
