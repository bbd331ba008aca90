package guardrails

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/toolschema"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newTestCommand(a *cli.App) *cobra.Command {
	var r adminapi.GuardrailTestRequest
	var as adminapi.Somebody
	var who, arguments, result string
	cmd := &cobra.Command{
		Use:   "test TOOL",
		Short: "Show what the guardrails would do with a sample call",
		Long: `Show what the guardrails would do with a sample call and its result. The outcome is allowed,
changed, held (for approval) or blocked, and the exit code is 0 for all of them.

The test sends nothing to the upstream, and stores no taint or approval. It does call the
webhooks and AuthZEN endpoints in scope. It warns if the call would not reach the guardrails,
for example because no role allows it.

TOOL can also be prompt/SERVER/NAME or resource/SERVER/URI. The --result file holds an MCP
result. Any other content becomes the text of a result.`,
		Example: `  mcpraft guardrails test crm__search --as alice@example.org --result sample.json
  mcpraft guardrails test crm__refund --args '{"amount": 900}' --taint untrusted`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if token, ok := strings.CutPrefix(who, "token/"); ok {
				as.Token = token
			} else {
				as.User = strings.TrimPrefix(who, "user:")
			}
			switch r.On = args[0]; {
			case result == "-" && strings.TrimPrefix(arguments, "@") == "-":
				return cli.UsageError(cmd, errors.New("only one of --args and --result can read standard input"))
			case who != "" || len(as.Groups) > 0:
				r.As = &as
			case as.Client != "" || len(as.Scopes) > 0:
				return cli.UsageError(cmd, errors.New("--client and --scope require --as or --group"))
			}
			if r.Arguments, err = readArguments(a, arguments); err != nil {
				return err
			}
			if r.Result, err = readResult(a, result); err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				test, _, err := c.TestGuardrails(ctx, &r)
				if err != nil {
					return err
				}
				a.LearnIssuerNames(ctx, c)
				return a.Show(test, func(p *cli.Page) { showTest(p, &test) })
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&who, "as", "", "`WHO` makes the call: ISSUER#NAME for a user, token/NAME for an API token (default: you)")
	f.StringArrayVar(&as.Groups, "group", nil, "`GROUP` that the user belongs to (repeatable)")
	f.StringVar(&as.Client, "client", "", "`ID` of the user's OAuth client")
	f.StringArrayVar(&as.Scopes, "scope", nil, "`SCOPE` of the user's token (repeatable)")
	f.StringVar(&arguments, "args", "", "arguments of the call: `JSON`, @FILE, or - for standard input")
	f.StringVar(&result, "result", "", "`FILE` with a sample result, or - for standard input")
	f.StringSliceVar(&r.Taints, "taint", nil, "assume that the caller also has these comma-separated `TAINTS`")
	return cmd
}

func readArguments(a *cli.App, given string) (json.RawMessage, error) {
	if given == "" {
		return nil, nil
	}
	object, err := toolschema.ReadObject(a, "--args", given, `use the form --args '{"amount": 900}'`)
	if err != nil {
		return nil, err
	}
	return json.Marshal(object)
}

// readResult returns the JSON in a file, or the file's text as a JSON string.
func readResult(a *cli.App, path string) (json.RawMessage, error) {
	if path == "" {
		return nil, nil
	}
	text, err := a.ReadText(path, adminapi.MaxGuardrailSample)
	switch {
	case err != nil:
		return nil, fault.New(fault.Invalid, "cannot read --result: %v", err)
	case json.Valid(text):
		return text, nil
	default:
		return json.Marshal(string(text))
	}
}

func showTest(p *cli.Page, t *adminapi.GuardrailTest) {
	if t.Warning != "" {
		p.Line("%s %s", p.Paint(cli.Yellow, "warning:"), t.Warning)
	}
	if v := t.Verdict; v.Why != "" && !v.Callable {
		p.Line("%s a real call fails regardless of the guardrails: %s", p.Paint(cli.Yellow, "warning:"), cli.VerdictText(v))
	}
	p.Fields(withValues(
		[2]string{"outcome", t.Outcome},
		[2]string{"message", t.Message},
		[2]string{"on", t.On},
		[2]string{"caller", p.WithIssuerName(t.Who)},
		[2]string{"in scope", cli.FirstNonEmpty(strings.Join(t.InScope, ", "), "no guardrails")},
	)...)
	for _, text := range t.Errors {
		p.Line("%s %s", p.Paint(cli.Yellow, "warning:"), text)
	}
	if len(t.Decisions) > 0 {
		p.Line("")
		p.GuardrailDecisions(t.Decisions)
	}
	showJSON(p, "Arguments that the upstream would receive:", t.Arguments)
	showJSON(p, "Result that the client would receive:", t.Result)
}
