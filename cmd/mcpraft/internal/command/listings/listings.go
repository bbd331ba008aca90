// Package listings implements the commands that advertise servers in the portal and the Registry API.
// Call Commands to add them to the root command.
package listings

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/kindcmd"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	cmd := &cobra.Command{
		Use:   "listings",
		Short: "Advertise servers to users and editors",
		Long: `A listing describes a server in the portal, at PUBLIC_URL/portal, and in the MCP Registry API,
which editors browse at PUBLIC_URL. It gives nobody access: a user without a role for the server
sees whom to ask.`,
		Example: "  mcpraft listings ls",
	}
	kind := kindcmd.Kind(record.ListingKind)
	kind.Sample = "tracker"
	kind.Header = []string{"NAME", "SERVER", "VISIBLE TO", "STATUS", "DESCRIPTION"}
	kind.Row, kind.NamedRow = nil, row
	cmd.AddCommand(newPutCommand(a), kind.ListCommand(a), kind.ShowCommand(a), kind.RemoveCommand(a))
	return []*cobra.Command{cmd}
}

func row(p *cli.Page, o adminapi.Object) []string {
	var l record.Listing
	if json.Unmarshal(o.Spec, &l) != nil {
		return []string{o.Name}
	}
	var document struct{ Name, Version, Description string }
	if json.Unmarshal([]byte(l.Document), &document) == nil {
		l.Server = document.Name + "@" + document.Version
	}
	audience := cmp.Or(strings.Join(cli.Map(l.VisibleTo, p.Subject), ", "), "all users")
	if l.Public {
		audience = "public"
	}
	return []string{o.Name, l.Server, audience, cmp.Or(l.Status, record.ListingActive), cmp.Or(l.Description, document.Description)}
}
