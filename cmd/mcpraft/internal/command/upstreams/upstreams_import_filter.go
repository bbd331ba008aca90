package upstreams

import (
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/workspace"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// applyRules adds the tools that the client always denies to the filter of s. It returns the other rules for s,
// which the cluster cannot express.
func (r *importRun) applyRules(s *clientfile.Named) workspace.Rules {
	project := cli.FirstNonEmpty(s.Project, r.from.Folder)
	return slices.DeleteFunc(r.rules.For(s.Name, project), func(rule workspace.Rule) bool {
		return (rule.Project == "" || rule.Project == project) && s.Tools.Apply(rule.Rule, s.Name)
	})
}

// hidingSteps returns the requests that make a client's tool filter apply to an upstream. The last
// rule that matches a tool decides, so their order matters.
func hidingSteps(alias string, f clientfile.ToolFilter) (steps []adminapi.HideToolsSpec) {
	add := func(names []string, show bool) {
		if len(names) > 0 {
			patterns := cli.Map(names, func(name string) string { return "tool/" + alias + "/" + name })
			steps = append(steps, adminapi.HideToolsSpec{Tools: patterns, Show: show})
		}
	}
	if f.Restricted {
		add([]string{"*"}, false)
	}
	add(f.Include, true)
	add(f.Exclude, false)
	return steps
}

// filterCommands returns hidingSteps as command lines, for a server that the import does not add.
func filterCommands(alias string, f clientfile.ToolFilter) []string {
	return cli.Map(hidingSteps(alias, f), func(step adminapi.HideToolsSpec) string {
		verb := "hide"
		if step.Show {
			verb = "unhide"
		}
		return "mcpraft tools " + verb + " " + strings.Join(cli.Map(step.Tools, shell.Quote), " ")
	})
}

// addFiltered hides the tools that the file disables and then adds the server. Every node applies
// the changes in this order, so the tools are never callable.
func (r *importRun) addFiltered(ctx context.Context, s clientfile.Named, i *imported, add func() error) error {
	alias, hidden := i.Alias, false
	defer func() {
		if hidden && i.Alias == "" {
			i.Hint = "the rules that hide its tools remain; to remove them, run: mcpraft tools unhide --server " + alias
		}
	}()
	filter, err := r.withClusterRules(ctx, s.Tools)
	for _, step := range hidingSteps(alias, filter) {
		if err == nil {
			_, _, err = r.c.HideTools(ctx, &adminapi.HideToolsRequest{WriteOptions: cli.IdempotentWrite(), HideToolsSpec: step})
			hidden = hidden || err == nil
		}
	}
	switch kind := fault.Of(err); {
	case kind == fault.Forbidden, kind == fault.Invalid, kind == fault.Quota, kind == fault.Unsupported:
		i.skip("cannot hide the tools that the file disables: %s", fault.As(err).Message)
		return nil
	case err != nil:
		return err
	}
	if err := add(); err != nil || i.Alias == "" {
		return err
	}
	i.reportFilter(filter)
	return nil
}

// withClusterRules returns f with an exclusion for each rule that hides tools of every server,
// because showing the included tools would override such a rule. The API reveals a rule only
// through a tool that the rule hides.
func (r *importRun) withClusterRules(ctx context.Context, f clientfile.ToolFilter) (clientfile.ToolFilter, error) {
	if len(f.Include) == 0 {
		return f, nil
	}
	tools, err := mcpconn.ListTools(ctx, r.c, nil, new(true))
	for _, t := range tools {
		if t.Hidden == nil {
			continue
		}
		if name, ok := strings.CutPrefix(t.Hidden.Of, "tool/*/"); ok && !slices.Contains(f.Exclude, name) {
			f.Exclude = append(slices.Clip(f.Exclude), name)
		}
	}
	return f, err
}

// reportFilter adds the hidden tools to the result of an import.
func (i *imported) reportFilter(f clientfile.ToolFilter) {
	i.Hidden = f.Exclude
	text := strings.Join(f.Exclude, ", ")
	if f.Restricted {
		i.Hidden, text = append([]string{"*"}, f.Exclude...), "all"
		i.Only = slices.DeleteFunc(slices.Clone(f.Include), func(name string) bool { return slices.Contains(f.Exclude, name) })
		if len(i.Only) > 0 {
			text += " except " + strings.Join(i.Only, ", ")
		}
		if len(f.Exclude) > 0 && strings.Contains(text+strings.Join(f.Exclude, ""), "*") {
			text += ", and also " + strings.Join(f.Exclude, ", ")
		}
	}
	if text != "" {
		i.Reason = strings.TrimPrefix(i.Reason+"; hidden tools: "+text, "; ")
	}
}
