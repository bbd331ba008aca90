package access

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

func newTokenAdoptCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "adopt NAME",
		Short: "End an API token's link to its creators, and retain its secret",
		Long: `Make the bootstrap token the only creator of an API token. Run this with the bootstrap token.
The secret keeps working, and the rate limits and guardrails of the former creators no longer apply.

Blocking or offboarding a former creator no longer stops the token. If that person may still
have the secret, use mcpraft token rotate instead.`,
		Example: `  mcpraft token adopt ci`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				receipt, info, err := c.AdoptToken(ctx, &adminapi.AdoptTokenRequest{Name: args[0]})
				if err != nil {
					return err
				}
				defer a.Note("blocking or offboarding a former creator no longer stops it; if that person leaves, run: mcpraft token rotate %s", args[0])
				return a.Show(cli.NewChange(receipt, info), func(p *cli.Page) { p.Line("adopted token %s; its secret is unchanged", args[0]) })
			})
		},
	}
}

// showAPIToken describes a stored token, with the people and tokens whose restrictions it has.
func showAPIToken(a *cli.App, cmd *cobra.Command, name string) error {
	return askRules(a, cmd, func(ctx context.Context, c *adminapi.Client) error {
		t, _, err := c.Token(ctx, &adminapi.TokenRequest{Name: name})
		if err != nil {
			return err
		}
		return a.Show(t, func(p *cli.Page) {
			var fields [][2]string
			for i, value := range tokenKind.NamedRow(p, t) {
				if value != "" {
					fields = append(fields, [2]string{strings.ToLower(tokenKind.Header[i]), value})
				}
			}
			p.Fields(fields...)
			if t.Limited {
				p.Line("\nThe token is limited to the current access of its user %s, whose rate limits and guardrails apply.", p.User(t.User))
			} else if !auth.Reserved(t.User.Issuer) {
				p.Line("\nThe rate limits and guardrails of its user %s apply.", p.User(t.User))
				p.Line("The token can exceed that user's access. To limit it, run:\n  mcpraft token rotate %s", t.Name)
			}
			creators := slices.DeleteFunc(slices.Clone(t.Creators), func(creator adminapi.Principal) bool {
				return creator == t.User || !fsm.PassesRestrictions(record.Principal(creator))
			})
			if len(creators) > 0 {
				p.Line("\nThe token shares the rate limits and guardrails of its creators: %s", strings.Join(cli.Map(creators, p.User), ", "))
				p.Line("To end that without a new secret, run this with the bootstrap token:\n  mcpraft token adopt %s", t.Name)
			}
		})
	})
}
