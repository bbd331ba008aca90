package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/operations/configdiff"
)

// maxNamedKeys limits the keys in one line of the status.
const maxNamedKeys = 5

// knownNodes returns the sorted names of the members, and of this node even if it has no cluster yet.
func (h *Handlers) knownNodes() ([]string, error) {
	members, err := h.Membership.Known()
	nodes := []string{h.Node}
	for _, m := range members {
		nodes = append(nodes, m.Node)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes), err
}

func (h *Handlers) reloadConfig(ctx context.Context, _ *operation.Call, r *adminapi.ReloadConfigRequest) (result adminapi.ConfigReload, info adminapi.Info, err error) {
	if err := operation.RejectOptions(r.WriteOptions, true, true, operation.Idempotent); err != nil {
		return result, info, err
	}
	nodes, err := h.knownNodes()
	switch {
	case err != nil:
		return result, info, err
	case slices.Contains(nodes, r.Node):
		nodes = []string{r.Node}
	case r.Node != "":
		return result, info, fault.New(fault.NotFound, "node %.70q is not a member", r.Node).WithHint("use one of: %s", strings.Join(nodes, ", "))
	}
	for _, response := range operation.QueryNodes(ctx, nodes, h.Nodes.Reload) {
		if response.Err != nil {
			response.Value = adminapi.NodeReload{Node: response.Node, Error: nodeFailure(response.Err)}
		}
		result.Nodes = append(result.Nodes, response.Value)
	}
	return result, info, nil
}

func nodeFailure(err error) string {
	if kind := fault.Of(err); kind == fault.Timeout || kind == fault.OutcomeUnknown {
		return "it did not respond in time"
	}
	return fault.As(err).Message
}

// nodeSettings returns the report of each node that responds, and the reason for each other node.
func (h *Handlers) nodeSettings(ctx context.Context) (reports map[string]configdiff.Report, failures map[string]string, err error) {
	nodes, err := h.knownNodes()
	reports, failures = make(map[string]configdiff.Report), make(map[string]string)
	for _, response := range operation.QueryNodes(ctx, nodes, h.Nodes.Settings) {
		if response.Err != nil {
			failures[response.Node] = nodeFailure(response.Err)
		} else {
			reports[response.Node] = response.Value
		}
	}
	return reports, failures, err
}

func (h *Handlers) configDiff(ctx context.Context, c *operation.Call, r *adminapi.ConfigDiffRequest) (adminapi.ConfigDiff, adminapi.Info, error) {
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Any)
	if err != nil {
		return adminapi.ConfigDiff{}, info, err
	}
	view.Close()
	reports, failures, err := h.nodeSettings(ctx)
	diff := adminapi.ConfigDiff{Nodes: slices.Sorted(maps.Keys(reports)), Differences: []adminapi.ConfigDifference{}, NotCompared: failures}
	for _, d := range configdiff.Compare(reports) {
		diff.Differences = append(diff.Differences, adminapi.ConfigDifference(d))
	}
	return diff, info, err
}

// SettingsMismatch describes the settings that differ between the nodes that respond, or returns "".
func (h *Handlers) SettingsMismatch(ctx context.Context) string {
	reports, _, _ := h.nodeSettings(ctx)
	return mismatchOf(reports)
}

func mismatchOf(reports map[string]configdiff.Report) string {
	var keys []string
	for _, d := range configdiff.Compare(reports) {
		if !d.Placement() {
			keys = append(keys, d.String())
		}
	}
	if len(keys) == 0 {
		return ""
	}
	return "settings differ between nodes: " + firstKeys(keys) + "; to see the values, run: mcpraft config diff"
}

// settingsProblems returns the entries of the status for the nodes' configurations. They contain no values,
// because viewers can read them.
func (h *Handlers) settingsProblems(ctx context.Context) (problems []adminapi.Problem) {
	ctx, cancel := context.WithTimeout(ctx, operation.StatusTimeout)
	defer cancel()
	reports, _, _ := h.nodeSettings(ctx)
	if mismatch := mismatchOf(reports); mismatch != "" {
		problems = append(problems, failure("", mismatch))
	}
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		if r := reports[node]; r.Invalid {
			problems = append(problems, failure(node, "its configuration was invalid at the last reload; to see the errors, run: mcpraft config reload --node "+node))
		} else if len(r.RestartNeeded) > 0 {
			problems = append(problems, failure(node, "restart needed for "+firstKeys(r.RestartNeeded)))
		}
	}
	return problems
}

func firstKeys(keys []string) string {
	if len(keys) > maxNamedKeys {
		return fmt.Sprintf("%s and %d more", strings.Join(keys[:maxNamedKeys], ", "), len(keys)-maxNamedKeys)
	}
	return strings.Join(keys, ", ")
}
