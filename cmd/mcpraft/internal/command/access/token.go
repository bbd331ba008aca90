package access

import (
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
)

func newTokenCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Manage API tokens and show the token that the CLI uses",
		Example: `  mcpraft token create ci --expires 30d
  mcpraft token ls
  mcpraft token revoke ci`,
	}
	cmd.AddCommand(newTokenCreateCommand(a), tokenKind.ListCommand(a), tokenKind.RemoveCommand(a), newTokenRolesCommand(a), newTokenRotateCommand(a), newTokenAdoptCommand(a), newTokenShowCommand(a))
	return cmd
}

func newTokenShowCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "show [NAME]",
		Short: "Print the token that the CLI uses, or describe an API token",
		Long: `Print the token that commands send, from --token, MCPRAFT_TOKEN or the context,
in that order. Keep it secret: anyone with the token has your permissions.

With NAME, describe that API token instead, and state whose rate limits and guardrails apply to it.`,
		Example: `  mcpraft token show --context dev
  mcpraft token show ci
  curl -H "Authorization: Bearer $(mcpraft token show)" http://127.0.0.1:7441/v1/status`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return showAPIToken(a, cmd, args[0])
			}
			t, err := a.Target()
			if err != nil {
				return err
			}
			if t.Token == "" {
				return fault.New(fault.NotFound, "no token found for %s", t.Addresses[0]).
					WithHint("set MCPRAFT_TOKEN, or save a token with mcpraft context add; mcpraft dev saves one in the context \"dev\"%s", t.Ignored)
			}
			view := struct {
				Context string `json:"context,omitempty"`
				Token   string `json:"token"`
			}{t.Context, t.Token}
			return a.Show(view, func(p *cli.Page) { p.Line("%s", t.Token) })
		},
	}
}
