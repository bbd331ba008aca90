package upstreams

import (
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// incompatibleLines describes the tools of u that model providers reject, and the next steps. It
// returns nil if there are none.
func incompatibleLines(u adminapi.Upstream) []string {
	c := u.Catalogue
	if c == nil || len(c.Incompatible) == 0 {
		return nil
	}
	var lines, names []string
	for _, t := range c.Incompatible {
		if len(names) == 0 || names[len(names)-1] != t.Name {
			names = append(names, t.Name)
		}
		lines = append(lines,
			fmt.Sprintf("  %s: its input schema has %s", t.Name, t.Reason),
			fmt.Sprintf("    rejected by %s; fix in the server: %s", strings.Join(t.Providers, ", "), t.Fix))
	}
	if more := int(c.IncompatibleTools) - len(names); more > 0 {
		lines = append(lines, fmt.Sprintf("  and %d more", more))
	}
	tools := cli.Plural(int(c.IncompatibleTools), "tool")
	if u.WithholdIncompatible {
		return append([]string{"--withhold-incompatible hides " + tools + " from clients:"}, lines...)
	}
	return append(append([]string{"warning: " + tools + " can make a model provider reject every request of a client:"}, lines...),
		"to withhold all such tools, run: mcpraft upstreams set "+u.Alias+" --withhold-incompatible",
		"to hide one tool, run: mcpraft tools hide "+shell.Operands(names[0]))
}

// warningLines adds to incompatibleLines the limits of clients that the endpoints with u exceed.
func warningLines(u adminapi.Upstream) []string {
	if u.Catalogue == nil {
		return nil
	}
	return append(incompatibleLines(u), cli.Map(u.Catalogue.ClientWarnings, func(w string) string { return "warning: " + w })...)
}

func showWarnings(p *cli.Page, u adminapi.Upstream) {
	for i, line := range warningLines(u) {
		if i == 0 {
			p.Line("")
		}
		p.Line("%s", line)
	}
}
