package apply

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A result is the output of apply and diff.
type result struct {
	adminapi.Plan
	Index    uint64 `json:"index"`
	Timeline string `json:"timeline"`
}

const maxConflicts = 5 // shown in table output

// actions lists the actions in the order of a summary.
var actions = []struct {
	name, mark, past string
	color            cli.Color
}{
	{adminapi.PlanRemove, "-", "removed", cli.Red},
	{adminapi.PlanCreate, "+", "created", cli.Green},
	{adminapi.PlanUpdate, "~", "updated", cli.Yellow},
	{adminapi.PlanAdopt, "~", "adopted", cli.Yellow},
	{adminapi.PlanRelease, "~", "released", cli.Yellow},
}

// show prints r, with the changed fields if it is a dry run. It returns an error if r has conflicts.
func (r *result) show(a *cli.App, dryRun bool) error {
	err := a.Show(r, func(p *cli.Page) {
		counts := make(map[string]int)
		for _, c := range r.Changes {
			counts[c.Action]++
			showChange(p, &c, dryRun)
		}
		var summary []string
		for _, action := range actions {
			if n := counts[action.name]; n > 0 && dryRun {
				summary = append(summary, fmt.Sprintf("%d to %s", n, action.name))
			} else if n > 0 {
				summary = append(summary, fmt.Sprintf("%d %s", n, action.past))
			}
		}
		totals := strings.Join(append(summary, fmt.Sprintf("%d unchanged", r.Unchanged)), ", ")
		switch {
		case len(r.Changes) == 0:
			p.Line("no changes: %s  plan %s", totals, r.Digest)
		case dryRun:
			p.Line("%s  plan %s", totals, r.Digest)
		default:
			p.Line("%s  plan %s  index %d", totals, r.Digest, r.Index)
		}
		if r.Impact != nil {
			showImpact(p, r.Impact)
		}
	})
	if r.Impact != nil {
		a.NoteCoverage(&r.Impact.Coverage)
	}
	if a.Flags.Output != cli.FormatJSON && a.Flags.Output != cli.FormatYAML {
		a.ShowConsequences(r.Consequences)
		for _, warning := range r.Warnings {
			a.Note("warning: %s", warning)
		}
		for _, conflict := range r.Conflicts[:min(len(r.Conflicts), maxConflicts)] {
			a.Note("conflict: %s", conflict)
		}
	}
	if err != nil || len(r.Conflicts) == 0 {
		return err
	}
	return fault.New(fault.Conflict, "apply would fail, because owner %s does not own all objects in the files", r.Owner).
		WithHint("name their owner with --owner, or add --adopt; for the state directory, run: mcpraft diff --resume")
}

func showChange(p *cli.Page, c *adminapi.PlannedChange, dryRun bool) {
	name := record.ObjectID{Kind: c.Kind, Name: c.Name}.String() + cli.TextIf(c.Drift, " (reverts a forced change)") + cli.Prefixed(" from owner ", c.FormerOwner)
	for _, action := range actions {
		if action.name == c.Action && dryRun {
			p.Line("%s", p.Paint(action.color, action.mark+" "+action.name+" "+name))
		} else if action.name == c.Action {
			p.Line("%s %s", action.past, name)
		}
	}
	if !dryRun || c.After == nil {
		return
	}
	showFields(p, "", c.Before, c.After)
	inURL := func(parameter string) string { return "in the URL: " + parameter }
	showLines(p, cli.Map(c.SwitchesBefore, inURL), cli.Map(c.SwitchesAfter, inURL))
	if c.SecretChanged && len(c.SwitchesBefore)+len(c.SwitchesAfter) > 0 { // the node compares the URL as a whole
		p.Line("    (hidden values may also change)")
	} else if c.SecretChanged {
		p.Line("    (the secret changes)")
	}
}

// showFields prints the fields that differ between two JSON objects. old is nil for a new object.
func showFields(p *cli.Page, indent string, old, now []byte) {
	var before, after map[string]json.RawMessage
	_, _ = json.Unmarshal(old, &before), json.Unmarshal(now, &after)
	indented := func(line string) string { return indent + line }
	keys := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
		switch {
		case key == "keep_secret", bytes.Equal(before[key], after[key]): // that placeholder is meaningful only in an export
		case key == "operations":
			showOperations(p, before[key], after[key])
		default:
			showLines(p, cli.Map(linesOf(key, before[key]), indented), cli.Map(linesOf(key, after[key]), indented))
		}
	}
}

// linesOf returns a field as YAML, or nil if it has no value.
func linesOf(key string, value json.RawMessage) []string {
	if value == nil {
		return nil
	}
	object, _ := json.Marshal(map[string]json.RawMessage{key: value}) // value is valid JSON
	text, _ := cli.ToYAML(object)
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
}

// showLines prints two versions of a field. Their common start and end appear once.
func showLines(p *cli.Page, before, after []string) {
	for len(before) > 0 && len(after) > 0 && before[0] == after[0] {
		p.Line("    %s", before[0])
		before, after = before[1:], after[1:]
	}
	common := 0
	for common < min(len(before), len(after)) && before[len(before)-1-common] == after[len(after)-1-common] {
		common++
	}
	for _, line := range before[:len(before)-common] {
		p.Line("%s", p.Paint(cli.Red, "-   "+line))
	}
	for _, line := range after[:len(after)-common] {
		p.Line("%s", p.Paint(cli.Green, "+   "+line))
	}
	for _, line := range after[len(after)-common:] {
		p.Line("    %s", line)
	}
}
