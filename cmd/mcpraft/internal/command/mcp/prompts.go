package mcp

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/toolschema"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func newPromptsCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "prompts",
		Short: "List and get the prompts of MCP servers",
		Example: `  mcpraft prompts ls
  mcpraft prompts get demo__review language=go`,
	}
	cmd.AddCommand(newPromptsListCommand(a), newPromptsGetCommand(a))
	return cmd
}

// A promptView is one entry in a prompt list.
type promptView struct {
	Name        string   `json:"name"`
	Description string   `json:"description,omitempty"`
	Arguments   []string `json:"arguments,omitempty"`
}

func newPromptsListCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "ls [SERVER]",
		Short: "List the prompts of one or all MCP servers",
		Long: `List the prompts of one MCP server or of all enabled servers, using their names at the
aggregate endpoint. Servers with a stale or missing catalog are reported on standard
error, and the exit code is 8.`,
		Example:           `  mcpraft prompts ls demo`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: a.CompleteServers,
		RunE: func(cmd *cobra.Command, args []string) error {
			return mcpconn.WithGateway(a, cmd, func(ctx context.Context, g *mcpconn.Gateway) error {
				return mcpconn.ShowNamed(ctx, g, args, mcp.PromptsList, "prompts",
					func(item []byte) promptView {
						return promptView{cli.JSONString(item, "name"), cli.JSONString(item, "description"), promptArguments(item)}
					},
					[]string{"NAME", "ARGUMENTS", "DESCRIPTION"},
					func(r promptView) []string {
						return []string{r.Name, fmt.Sprint(len(r.Arguments)), mcpconn.FirstLine(r.Description)}
					})
			})
		},
	}
}

// promptArguments returns the names of a prompt's arguments.
func promptArguments(prompt []byte) []string {
	var list []struct {
		Name string `json:"name"`
	}
	_ = mcp.Unmarshal(mcp.Field(prompt, "arguments"), &list) // ignore missing or malformed arguments
	names := make([]string, 0, len(list))
	for _, argument := range list {
		names = append(names, argument.Name)
	}
	return slices.Clip(names)
}

func newPromptsGetCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "get NAME [KEY=VALUE…]",
		Short: "Get a prompt with its arguments filled in",
		Long: `Get a prompt. Pass arguments as KEY=VALUE, or KEY=@FILE to read a file (KEY=@@VALUE for a
literal @). To see a prompt's arguments, run: mcpraft prompts ls UPSTREAM -o json

If standard output is not a terminal, a single-message prompt is written byte for
byte. With several messages, each message follows its role.`,
		Example: `  mcpraft prompts get demo__review language=go code=x+1
  mcpraft prompts get demo__review language=go code=@main.go`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			given, err := toolschema.ReadArguments(a, args[1:], "to see each prompt's arguments, run: mcpraft prompts ls -o json")
			if err != nil {
				return err
			}
			values := make(map[string]string)
			for _, one := range given {
				values[one.Key] = one.Text
			}
			arguments, err := json.Marshal(values)
			if err != nil {
				return err
			}
			return mcpconn.WithGateway(a, cmd, func(ctx context.Context, g *mcpconn.Gateway) error {
				return g.WithNamed(ctx, mcpconn.ClientConfig(a), mcp.PromptsList, "prompts", args[0], func(ctx context.Context, f mcpconn.Match) error {
					if err := checkPromptArguments(args[0], f.Item, values); err != nil {
						return err
					}
					params := fmt.Appendf(nil, `{"name":%s,"arguments":%s}`, mcp.Quote(f.Name), arguments)
					result, err := f.Call(ctx, mcp.PromptsGet, params)
					if err != nil {
						return err
					}
					var shown error
					if err := a.Show(mcpconn.PlainJSON(result), func(p *cli.Page) { shown = showMessages(a, p, mcp.Field(result, "messages")) }); err != nil {
						return err
					}
					return shown
				})
			})
		},
	}
}

// checkPromptArguments returns an error if values lacks a required argument. prompt is the list
// entry, or nil if unknown.
func checkPromptArguments(name string, prompt []byte, values map[string]string) error {
	var list []struct {
		Name        string `json:"name"`
		Description string `json:"description"`
		Required    bool   `json:"required"`
	}
	_ = mcp.Unmarshal(mcp.Field(prompt, "arguments"), &list) // ignore missing or malformed arguments
	var missing, takes []string
	for _, one := range list {
		about := one.Name
		if one.Description != "" {
			about += " (" + one.Description + ")"
		}
		takes = append(takes, about)
		if _, given := values[one.Name]; one.Required && !given {
			missing = append(missing, one.Name)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return fault.New(fault.Invalid, "%s requires %s", name, strings.Join(missing, " and ")).
		WithHint("pass each argument as NAME=VALUE; the prompt accepts %s", strings.Join(takes, ", "))
}

func showMessages(a *cli.App, p *cli.Page, messages []byte) error {
	var list []struct {
		Role    string          `json:"role"`
		Content json.RawMessage `json:"content"`
	}
	if err := json.Unmarshal(messages, &list); err != nil {
		return fault.New(fault.Integrity, "cannot parse the messages in the response: %v", err)
	}
	for i, m := range list {
		contents, err := mcpconn.ParseContents(m.Content)
		if err != nil {
			return err
		}
		if i > 0 && p.Exact {
			p.Line("")
		}
		if !p.Exact || len(list) > 1 {
			p.Line("%s:", p.Paint(cli.Bold, m.Role))
		}
		if err := mcpconn.ShowContents(a, p, contents, "use -o json to see it"); err != nil {
			return err
		}
	}
	return nil
}
