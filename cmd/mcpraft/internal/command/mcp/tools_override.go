package mcp

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/toolschema"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// An overrideChange holds the arguments of tools override.
type overrideChange struct {
	app                        *cli.App
	spec                       adminapi.OverrideToolsSpec
	set                        []string
	readOnly, destructive, yes bool
}

func newToolsOverrideCommand(a *cli.App) *cobra.Command {
	o := overrideChange{app: a}
	cmd := &cobra.Command{
		Use:   "override [NAME]",
		Short: "Fix the arguments or hints of tools",
		Long: `Fix arguments of a server's tools, or correct their hints. Without NAME, list the overrides.
NAME is a tool name from tools ls, in which a wildcard (*) matches any text. A new override
replaces the override for the same NAME.

--set removes an argument from the schema that clients see, and the gateway inserts the value
into every call. Values have the syntax of tools call, and are not secret. A selected tool that
lacks the argument is withheld from clients, also if it appears later. Other arguments, such
as a search query, remain unrestricted.

Roles, guardrails and the cache use the corrected hints. --read-only applies only to the tools
that NAME matches now. --destructive also applies to later tools, and wins a conflict.`,
		Example: `  mcpraft tools override demo__add --set b=1
  mcpraft tools override demo__echo --read-only
  mcpraft tools override
  mcpraft tools override demo__add --remove`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: completeTools(a, false, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.check(cmd, args); err != nil {
				return cli.UsageError(cmd, err)
			}
			return a.WithClient(cmd, o.run)
		},
	}
	f := cmd.Flags()
	f.StringArrayVar(&o.set, "set", nil, "fix an argument, as `KEY=VALUE` or KEY:=JSON; repeatable")
	f.StringArrayVar(&o.spec.Except, "except", nil, "do not apply to the tools with this `NAME`; repeatable")
	f.BoolVar(&o.readOnly, "read-only", false, "mark the tools as read-only")
	f.BoolVar(&o.destructive, "destructive", false, "mark the tools as destructive")
	f.BoolVar(&o.spec.Remove, "remove", false, "remove the override for NAME")
	f.BoolVar(&o.yes, "yes", false, "withhold tools without confirmation")
	cli.AddDryRun(cmd, &o.spec.DryRun)
	return cmd
}

// check validates the flags, and completes o.spec except for its values.
func (o *overrideChange) check(cmd *cobra.Command, args []string) error {
	terms := []string{"set", "read-only", "destructive", "except"}
	term := slices.IndexFunc(terms, cmd.Flags().Changed)
	switch {
	case cli.FirstNonEmpty(args...) == "" && (term >= 0 || o.spec.Remove):
		return errors.New("specify the tools, such as crm__search or 'crm__*'")
	case len(args) == 0:
		return nil
	case o.spec.Remove && term >= 0:
		return fmt.Errorf("--remove cannot be used with --%s", terms[term])
	case o.readOnly && o.destructive:
		return errors.New("--read-only cannot be used with --destructive")
	case !o.spec.Remove && !o.readOnly && !o.destructive && len(o.set) == 0:
		return errors.New("specify --set, --read-only, --destructive or --remove; to list the overrides, omit NAME")
	}
	o.spec.Tools, o.spec.Hint = args[0], cli.TextIf(o.readOnly, record.HintReadOnly)+cli.TextIf(o.destructive, record.HintDestructive)
	return nil
}

func (o *overrideChange) run(ctx context.Context, c *adminapi.Client) (err error) {
	if o.spec.Tools == "" {
		return listOverrides(ctx, o.app, c)
	}
	if o.spec.Set, err = o.values(ctx, c); err != nil {
		return err
	}
	a, r := o.app, &adminapi.OverrideToolsRequest{OverrideToolsSpec: o.spec}
	r.DryRun = true
	done, _, err := c.OverrideTools(ctx, r)
	if err != nil {
		return err
	}
	for _, t := range done.Withheld {
		a.Note("withholds %s: %s", t.Name, t.Reason)
	}
	var effects []string
	if n := len(done.Withheld); n > 0 {
		effects = append(effects, "withhold "+cli.Plural(n, "tool")+" from all clients, unless you exempt them with --except")
	}
	if len(done.Lifted) > 0 {
		effects = append(effects, "remove "+strings.Join(done.Lifted, ", ")+" from the override, unless you repeat them")
	}
	if len(effects) > 0 && !o.spec.DryRun {
		if err := a.Confirm(strings.Join(effects, ", and "), done.Server, o.yes); err != nil {
			return err
		}
	}
	if r.DryRun = o.spec.DryRun; r.DryRun {
		a.Note("dry run: nothing was changed")
	} else if done, _, err = c.OverrideTools(ctx, r); err != nil {
		return err
	}
	for _, old := range done.Removed {
		if row := overrideRow(done.Server, old); !r.Remove {
			a.Note("replaces the override for %s, which had: %s", row[0], strings.Trim(row[2]+" "+row[3], " -"))
		}
	}
	if done.Tools == 0 && !r.Remove {
		a.Note("no listed tool matches %s; the override applies to the tools that appear later", r.Tools)
	}
	return a.Show(done, func(p *cli.Page) { drawOverrides(p, []serverOverrides{{done.Server, done.Overrides}}) })
}

// values converts the values of --set like those of a call, with the schemas of the selected tools.
func (o *overrideChange) values(ctx context.Context, c *adminapi.Client) (map[string]record.JSONText, error) {
	const hint = "write --set KEY=VALUE; to see the arguments of a tool, run: mcpraft tools show NAME"
	arguments, err := toolschema.ReadArguments(o.app, o.set, hint)
	if err != nil || len(arguments) == 0 {
		return nil, err
	}
	schemas, values := o.schemas(ctx, c), make(map[string]record.JSONText)
	for _, one := range arguments {
		value, err := one.As(toolschema.New(nil)) // the node reports an argument that no tool has
		for _, s := range schemas {
			if property := mcp.Field(s.Raw, "properties", one.Key); property != nil {
				if value, err = one.As(s.Member(property)); err == nil {
					break
				}
			}
		}
		if err != nil {
			return nil, fault.New(fault.Invalid, "invalid --set %s: %v", one.Key, err).WithHint("%s", hint)
		}
		values[one.Key] = record.JSONText(value)
	}
	return values, nil
}

// schemas returns the servers' own input schemas of the selected tools. The request itself reports errors.
func (o *overrideChange) schemas(ctx context.Context, c *adminapi.Client) (list []toolschema.Schema) {
	parse := func(text string) record.Pattern {
		p, _ := record.ParsePattern(cli.TextIf(!strings.Contains(text, "/"), "tool/") + text)
		return p
	}
	of := parse(o.spec.Tools)
	for r := (&adminapi.DefinitionsRequest{Alias: of.Server, All: true, Limit: adminapi.MaxListLimit}); ; {
		page, _, err := c.Definitions(ctx, r)
		for _, d := range page.Items {
			name := record.NameLookup(func(string, string) string { return d.Public }).Tool(of.Server, d.Name)
			if d.Kind == "tool" && of.CoversTool(name) && !slices.ContainsFunc(o.spec.Except, func(text string) bool { return parse(text).MatchTool(name) }) {
				list = append(list, toolschema.New(mcp.Field(d.Now, "inputSchema")))
			}
		}
		if r.After = page.Next; err != nil || r.After == "" {
			return list
		}
	}
}

// A serverOverrides is one entry in the list of overrides.
type serverOverrides struct {
	Server    string                `json:"server"`
	Overrides []record.ToolOverride `json:"overrides"`
}

func listOverrides(ctx context.Context, a *cli.App, c *adminapi.Client) error {
	list := []serverOverrides{} // non-nil, to encode as []
	for r := (&adminapi.UpstreamsRequest{Limit: adminapi.MaxListLimit}); ; {
		page, _, err := c.Upstreams(ctx, r)
		if err != nil {
			return err
		}
		for _, u := range page.Items {
			if len(u.Overrides) > 0 {
				list = append(list, serverOverrides{u.Alias, u.Overrides})
			}
		}
		if r.After = page.Next; r.After == "" {
			return a.Show(list, func(p *cli.Page) { drawOverrides(p, list) })
		}
	}
}

func drawOverrides(p *cli.Page, list []serverOverrides) {
	var rows [][]string
	for _, s := range list {
		for _, o := range s.Overrides {
			for i := range o.Tools {
				rows = append(rows, overrideRow(s.Server, record.ToolOverride{Tools: o.Tools[i:], Except: o.Except, Set: o.Set, Hint: o.Hint}))
			}
		}
	}
	if len(rows) == 0 {
		p.Line("no overrides")
		return
	}
	p.Table([]string{"TOOLS", "EXCEPT", "FIXED ARGUMENTS", "HINT"}, rows)
}

// overrideRow returns the cells for the first pattern of o, with names that the command accepts.
func overrideRow(server string, o record.ToolOverride) []string {
	name := func(own string) string {
		return cli.FirstNonEmpty(cli.TextIf(strings.Contains(own, "/"), "tool/"+server+"/"+own), mcpconn.WireName(server, own))
	}
	values := cli.Map(slices.Sorted(maps.Keys(o.Set)), func(key string) string { return key + "=" + string(o.Set[key]) })
	return cli.Map([]string{name(o.Tools[0]), strings.Join(cli.Map(o.Except, name), ", "), strings.Join(values, " "), strings.ReplaceAll(o.Hint, "_", "-")},
		func(cell string) string { return cli.FirstNonEmpty(cell, "-") })
}
