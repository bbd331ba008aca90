package recovery

import (
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// A Step is one step of a point-in-time recovery, for an operator.
type Step struct {
	Text    string `json:"text"`
	Command string `json:"command"` // for a shell
}

// Steps returns the procedure that restores the point. Its commands name the point exactly, so they
// select it however the archive grows. config has the flags that select a node's configuration, and
// options has other flags of pitr restore.
func (p *PointPlan) Steps(config, options []string) []Step {
	command := func(args ...[]string) string {
		words := slices.Concat(args...)
		for i, word := range words {
			words[i] = shell.Quote(word)
		}
		return "mcpraft " + strings.Join(words, " ")
	}
	target := []string{"--to-index", strconv.FormatUint(p.Index, 10)}
	if p.Until.Label != "" {
		target = []string{"--to-label", p.Until.Label}
	}
	restore := command([]string{"pitr", "restore"}, target, []string{"--timeline", p.From.String()}, options, config)
	return []Step{
		{"On every node, stop the service and move its data aside.", "systemctl stop mcpraft && " + command([]string{"offline", "move-aside"}, config)},
		{"On one node, review the plan.", restore + " --dry-run"},
		{"On the same node, restore. Type the cluster name to confirm.", restore},
		{"On every node, start the service.", "systemctl start mcpraft"},
	}
}
