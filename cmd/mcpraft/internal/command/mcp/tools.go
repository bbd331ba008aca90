package mcp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/toolschema"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcpclient"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func newToolsCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "tools",
		Short: "List and call the tools of MCP servers",
		Long: `List and call the tools of MCP servers through the gateway, as an MCP client does.
Tools are named SERVER__TOOL. If that name is too long for models or has unsupported
characters, use the name that tools ls shows.

You can hide unneeded tools from all clients. To give some clients a selection of
tools, see mcpraft virtual.`,
		Example: `  mcpraft tools ls
  mcpraft tools find meeting calendar
  mcpraft tools call demo__add a=2 b=3`,
	}
	cmd.AddCommand(newToolsListCommand(a), newToolsFindCommand(a), newToolsShowCommand(a), newToolsCallCommand(a),
		newToolsHideCommand(a, true), newToolsHideCommand(a, false), newToolsOverrideCommand(a),
		newToolsReviewCommand(a), newToolsDecisionCommand(a, true), newToolsDecisionCommand(a, false), newToolsForgetCommand(a))
	return cmd
}

func newToolsShowCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:               "show NAME",
		Short:             "Show a tool and its arguments",
		Example:           `  mcpraft tools show demo__add`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeTools(a, false, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return mcpconn.WithGateway(a, cmd, func(ctx context.Context, g *mcpconn.Gateway) error {
				return g.WithTool(ctx, mcpclient.Config{}, args[0], func(ctx context.Context, f mcpconn.Match) error {
					tool, err := f.Tool(ctx)
					if err != nil {
						return err
					}
					return a.Show(mcpconn.PlainJSON(tool), func(p *cli.Page) { showTool(p, args[0], tool) })
				})
			})
		},
	}
}

// showTool prints a tool's description, arguments and an example call.
func showTool(p *cli.Page, name string, tool []byte) {
	p.Fields(
		[2]string{"name", name},
		[2]string{"title", cli.FirstNonEmpty(cli.JSONString(tool, "title"), cli.JSONString(tool, "annotations", "title"), "-")},
	)
	if said := strings.TrimSpace(cli.JSONString(tool, "description")); said != "" {
		p.Line("\n%s", cli.EscapeLines(said))
	}
	schema := toolschema.New(mcp.Field(tool, "inputSchema"))
	p.Line("\n%s", p.Paint(cli.Bold, "Arguments:"))
	if len(schema.Properties()) == 0 {
		p.Line("  none described by the server")
	}
	showProperties(p, "", schema, nil)
	p.Line("\n%s\n  %s", p.Paint(cli.Bold, "Example:"), toolschema.ExampleCall(name, schema))
}

// showProperties prints the properties of s recursively. above holds the enclosing schemas, so that
// a recursive schema is printed only once.
func showProperties(p *cli.Page, prefix string, s toolschema.Schema, above []toolschema.Schema) {
	same := func(one toolschema.Schema) bool {
		return slices.ContainsFunc(above, func(other toolschema.Schema) bool {
			return len(one.Raw) > 0 && len(other.Raw) > 0 && &one.Raw[0] == &other.Raw[0]
		})
	}
	if len(above) > maxShownDepth || slices.ContainsFunc(s.All(), same) {
		return
	}
	above = append(slices.Clip(above), s.All()...)
	for _, of := range s.Properties() {
		about := of.Kind()
		if of.Required {
			about += ", required"
		}
		if value := of.Field("default"); value != nil {
			about += ", default " + cli.PlainText(value)
		}
		p.Line("  %s  %s", p.Paint(cli.Bold, prefix+of.Name), about)
		if said := strings.TrimSpace(cli.JSONString(of.Raw, "description")); said != "" {
			p.Line("      %s", cli.EscapeLines(strings.ReplaceAll(said, "\n", "\n      ")))
		}
		showProperties(p, prefix+of.Name+".", of.Schema, above)
		for _, one := range of.All() {
			if items := one.Field("items"); items != nil {
				showProperties(p, prefix+of.Name+"[].", one.Member(items), above)
			}
		}
	}
}

// maxShownDepth limits the nesting of printed properties. -o json has the full schema.
const maxShownDepth = 16

func newToolsCallCommand(a *cli.App) *cobra.Command {
	var arguments string
	var to mcpconn.OutFile
	cmd := &cobra.Command{
		Use:   "call NAME [KEY=VALUE…]",
		Short: "Call a tool",
		Long: `Call a tool and print its result. Values are converted according to the tool's schema:
to a string if it accepts one, otherwise to a number, a boolean or JSON. To see the
arguments, run: mcpraft tools show NAME

  KEY=VALUE    a value
  KEY=@FILE    the contents of a file, - for standard input; KEY=@@VALUE for a literal @
  KEY:=JSON    a JSON value, regardless of the schema; also KEY:=@FILE

--json passes all arguments as one JSON object; KEY=VALUE overrides individual
arguments.

Text contents are printed as is, each starting on a new line. A result with only
structured data is printed as JSON. If standard output is not a terminal, the output is
byte for byte, and a result that is a single image is written raw. --out writes images
and other binary contents to a file (further items to FILE-2, …) and prints the text.
If the result has only text, --out writes the text to the file.

Progress and log messages appear on standard error during the call. If the server
requests input (elicitation), you are prompted in a terminal; otherwise the server gets
an error. Unless you set --timeout, only the gateway's timeout limits the call. If the
tool reports an error, the exit code is 1.`,
		Example: `  mcpraft tools call demo__add a=2 b=3
  mcpraft tools call search__query --json '{"q":"raft","limit":5}' -o json
  mcpraft tools call files__write_file path=notes.md content=@notes.md
  mcpraft tools call browser__screenshot --out page.png`,
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: completeTools(a, false, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			call := toolCall{app: a, name: args[0], to: to}
			var err error
			if call.flagArguments, err = toolschema.ReadArguments(a, args[1:], call.hint()); err != nil {
				return err
			}
			if arguments != "" {
				if call.object, err = toolschema.ReadObject(a, "--json", arguments, call.hint()); err != nil {
					return err
				}
			}
			if err := to.Check(); err != nil {
				return err
			}
			return mcpconn.WithGateway(a, cmd, func(ctx context.Context, g *mcpconn.Gateway) error {
				if !cmd.Flags().Changed("timeout") { // tool calls have no default timeout
					g.Limit = 0
				}
				return g.WithTool(ctx, mcpconn.ClientConfig(a), args[0], call.run)
			})
		},
	}
	cmd.Flags().StringVar(&arguments, "json", "", "all arguments as one JSON `OBJECT`, @FILE, or - for standard input")
	to.Add(cmd)
	return cmd
}

// A toolCall is a tool call specified on the command line.
type toolCall struct {
	app           *cli.App
	name          string // as typed
	flagArguments []toolschema.Argument
	object        map[string]json.RawMessage // value of --json, or nil
	to            mcpconn.OutFile
}

// progressToken requests progress notifications. It can be constant because a session runs one call
// at a time.
const progressToken = `{"progressToken":"call"}`

// The members of _meta in the result of a call that a guardrail has held or blocked.
const approvalMeta, guardrailMeta = "io.github.mcpraft/approval", "io.github.mcpraft/guardrail"

// hint returns a hint that points to the tool's argument documentation.
func (t *toolCall) hint() string {
	return "for the tool's arguments and an example, run: mcpraft tools show " + shell.Operands(t.name)
}

func (t *toolCall) run(ctx context.Context, f mcpconn.Match) error {
	arguments, err := t.arguments(ctx, f)
	if err != nil {
		return err
	}
	params := fmt.Appendf(nil, `{"name":%s,"arguments":%s,"_meta":%s}`, mcp.Quote(f.Name), arguments, progressToken)
	begun := time.Now()
	result, err := f.Call(ctx, mcp.ToolsCall, params)
	if refused, ok := errors.AsType[*fault.Error](err); ok && refused.Details["code"] == fmt.Sprint(mcp.CodeInvalidParams) && refused.Hint == "" {
		if _, missing := f.Tool(ctx); missing != nil { // the tool is missing, or not visible to the caller
			return refused.WithHint("%s", cli.FirstNonEmpty(fault.As(missing).Hint, "to list the tools that you can use, run: mcpraft tools ls"))
		}
		return refused.WithHint("%s", t.hint())
	}
	if err != nil {
		return err
	}
	failed := string(mcp.Field(result, "isError")) == "true"
	to := t.to
	if failed {
		to = mcpconn.OutFile{} // do not write an error to --out
	}
	if err := mcpconn.ShowResult(t.app, result, "content", to); err != nil {
		return err
	}
	outcome, approval := map[bool]string{false: "ok", true: "failed"}[failed], mcp.Field(result, "_meta", approvalMeta)
	if failed && approval != nil {
		outcome = "approval " + cli.JSONString(approval, "state")
	} else if failed && mcp.Field(result, "_meta", guardrailMeta) != nil {
		outcome = "blocked"
	}
	t.app.Note("%s  %s  %s", t.name, outcome, mcpconn.Elapsed(begun))
	if !failed {
		return nil
	}
	if approval != nil {
		t.app.Note("an approver can see the request with: mcpraft approvals show %s", shell.Operands(cli.JSONString(approval, "id")))
	} else if f.Item != nil {
		if lacks := t.missingArguments(f.Item, arguments); lacks != "" {
			t.app.Note("%s; %s", lacks, t.hint())
		}
	}
	return cli.ExitCode(fault.Internal.Exit())
}

// arguments returns the arguments object: the --json value, overridden by individual arguments
// converted to their schema types. It leaves missing arguments for the server to reject, because
// some schemas require more than their tools need.
func (t *toolCall) arguments(ctx context.Context, f mcpconn.Match) ([]byte, error) {
	values := maps.Clone(t.object)
	if values == nil {
		values = make(map[string]json.RawMessage)
	}
	var schema toolschema.Schema
	if len(t.flagArguments) > 0 {
		tool, err := f.Tool(ctx)
		if err != nil {
			return nil, err
		}
		schema = toolschema.New(mcp.Field(tool, "inputSchema"))
	}
	for _, one := range t.flagArguments {
		of, known := schema.Property(one.Key)
		if !known {
			t.app.Note("%s has no argument %s; %s", t.name, one.Key, t.hint())
		}
		value, err := one.As(of)
		if err != nil {
			hint := t.hint()
			if strings.HasPrefix(of.Kind(), "array") {
				hint = fmt.Sprintf("write a list as JSON: %s; %s", shell.Quote(one.Key+`=["a","b"]`), hint)
			}
			return nil, fault.New(fault.Invalid, "argument %s: %v", one.Key, err).WithHint("%s", hint)
		}
		values[one.Key] = value
	}
	return json.Marshal(values)
}

// missingArguments describes the required arguments that are missing, or returns "".
func (t *toolCall) missingArguments(tool, arguments []byte) string {
	var missing []string
	schema := toolschema.New(mcp.Field(tool, "inputSchema"))
	for _, name := range schema.Required() {
		if of, _ := schema.Property(name); mcp.Field(arguments, name) == nil && of.Field("default") == nil {
			missing = append(missing, name)
		}
	}
	if len(missing) == 0 {
		return ""
	}
	return fmt.Sprintf("%s requires %s, which %s missing", t.name, strings.Join(missing, " and "), map[bool]string{true: "is", false: "are"}[len(missing) == 1])
}
