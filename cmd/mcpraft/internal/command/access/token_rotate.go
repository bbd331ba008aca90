package access

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const homeUsage = "`ID` of the homes that --hand-over passes on (see mcpraft upstreams files)"

func newTokenRotateCommand(a *cli.App) *cobra.Command {
	var expires time.Duration
	var handOver bool
	var home string
	var prompt cli.Prompt
	cmd := &cobra.Command{
		Use:   "rotate NAME",
		Short: "Replace the secret of an API token and print it once",
		Long: `Give an API token a new secret and print it. The old secret stops working immediately. The
token retains its user, roles, other settings and expiration time; --expires renews it.
If the CLI itself uses the token, the saved context is updated.

If the token is how another user authenticates, the rotation disconnects that user's accounts.
In a terminal, the command then asks for confirmation. If that user has files at stdio servers,
the command fails until you discard them or add --hand-over.

The new token is written to a private file before the cluster is changed. If a later step
fails, the file remains and the error names it.`,
		Example: `  mcpraft token rotate ci
  mcpraft token rotate ci --expires 90d`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("expires") && expires < time.Second {
				return cli.UsageError(cmd, errors.New("invalid --expires: must be between 1s and 366d"))
			}
			target, err := a.Target()
			if err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				r := &adminapi.RotateTokenRequest{Name: args[0], Secret: rand.Text(), TTL: adminapi.DurationOf(expires), HandOver: handOver, Home: home}
				prompt.Name = r.Name
				if err := a.ReviewChange(ctx, c, r, prompt); err != nil {
					return err
				}
				return rotateToken(ctx, a, c, target, r)
			})
		},
	}
	cli.DurationVar(cmd.Flags(), &expires, "expires", 0, "new lifetime from now, 1s to 366d (default: retain the expiration time)")
	cmd.Flags().BoolVar(&handOver, "hand-over", false, "let the new secret reach the token's files at stdio servers")
	cmd.Flags().StringVar(&home, "home", "", homeUsage)
	prompt.AddFlag(cmd)
	return cmd
}

// rotateToken sends r and delivers the new token. A recovery file holds the token from before the
// request until the token is delivered, or until the request has certainly failed.
func rotateToken(ctx context.Context, a *cli.App, c *adminapi.Client, target cli.Target, r *adminapi.RotateTokenRequest) error {
	me, _, err := c.WhoAmI(ctx, &adminapi.WhoAmIRequest{})
	if err != nil {
		return err
	}
	prefix := "mcpraft_" + r.Name + "_"
	own := strings.HasPrefix(target.Token, prefix) && me.Expires != 0 // a bootstrap token can have the prefix, but never expires
	token, dir := prefix+r.Secret, os.TempDir()
	if saved, err := a.LoadContexts(); err == nil && own && target.TokenFrom == "" {
		dir = filepath.Dir(saved.Path()) // also proves that the context can be updated
	}
	file := filepath.Join(dir, "mcpraft-"+rand.Text()[:8]+".token")
	if err := cli.WritePrivate(file, []byte(token+"\n")); err != nil {
		return fault.New(fault.Invalid, "cannot store the new token, so nothing was changed: %v", err).
			WithHint("make %s writable", shell.Quote(dir))
	}
	rotated, _, err := c.RotateToken(ctx, r)
	switch kind := fault.Of(err); {
	case err == nil:
	case kind == fault.OutcomeUnknown, kind == fault.Timeout, kind == fault.Internal:
		return fault.New(fault.OutcomeUnknown, "cannot confirm the rotation of token %s, so either the old token or the new token in %s is valid: %s", r.Name, file, fault.As(err).Message).
			WithHint("%s", recoveryHint(file, own && target.TokenFrom == ""))
	default:
		_ = os.Remove(file) // the token in the file never became valid
		return err
	}
	defer cli.CatchSIGPIPE()()
	if own {
		err = replaceSavedToken(a, target, token)
	}
	created := adminapi.CreatedToken{Name: r.Name, Token: token, Expires: rotated.Expires, Revision: rotated.Revision}
	if err = errors.Join(err, a.Show(created, func(p *cli.Page) { p.Line("%s", token) })); err != nil {
		return fault.New(fault.Internal, "cannot save or print the new token %s, which is in %s: %v", r.Name, file, err).
			WithHint("%s", recoveryHint(file, own && target.TokenFrom == ""))
	}
	a.Note("token %s expires %s; it will not be shown again", r.Name, cli.FormatTime(rotated.Expires))
	return os.Remove(file)
}

func recoveryHint(file string, inContext bool) string {
	if inContext {
		return "to verify and save the new token, run: mcpraft login --token-file " + shell.Quote(file) + "; then remove the file"
	}
	return "to verify the new token, run: MCPRAFT_TOKEN=$(cat " + shell.Quote(file) + ") mcpraft auth whoami; then remove the file"
}

// replaceSavedToken replaces the target's token in every context that has it.
func replaceSavedToken(a *cli.App, target cli.Target, token string) error {
	saved, err := a.LoadContexts()
	if target.TokenFrom != "" {
		a.Note("the old token came from %s; replace it there", target.TokenFrom)
		if err != nil {
			return nil //nolint:nilerr // this command line does not need contexts
		}
	}
	if err != nil {
		return err
	}
	var updated []string
	for _, name := range saved.Names() {
		if c := saved.Saved[name]; c.Token == target.Token {
			c.Token = token
			saved.Saved[name], updated = c, append(updated, name)
		}
	}
	if len(updated) == 0 {
		return nil
	}
	if err := saved.Save(); err != nil {
		return err
	}
	a.Note("saved the new token in context %s", strings.Join(updated, ", "))
	return nil
}
