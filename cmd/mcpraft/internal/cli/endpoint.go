package cli

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/spf13/cobra"
)

// An Endpoint identifies one of the gateway's MCP endpoints.
type Endpoint struct {
	Server string             // upstream or virtual server; "" for all upstreams
	Only   exchange.Selection // only without Server
	Find   bool               // offer tool search instead of a tool list

	Stateless bool // accept server/discover even if an upstream is legacy
}

// AggregatePath is the path of the endpoint that combines all upstreams.
const AggregatePath = "/mcp"

// Path returns the URL path of the endpoint.
func (e Endpoint) Path() string {
	path := AggregatePath + e.Only.Path()
	if e.Server != "" {
		path = "/servers/" + url.PathEscape(e.Server) + AggregatePath
	}
	if e.Find {
		path += "/find"
	}
	if e.Stateless {
		path += "/stateless"
	}
	return path
}

// Values of --tools.
const (
	ToolsAll  = "all"  // list all tools
	ToolsFind = "find" // offer tool search
)

// EndpointFlags select an endpoint for a client.
type EndpointFlags struct {
	Server string
	Only   exchange.Selection // set by Check
	Tools  string             // ToolsAll or ToolsFind; "" chooses automatically

	only []string
}

// Add registers the flags. unsaid describes the default of --tools.
func (f *EndpointFlags) Add(a *App, cmd *cobra.Command, unsaid string) {
	flags := cmd.Flags()
	flags.StringVar(&f.Server, "server", "", "connect only to the upstream or virtual server with this `NAME` (default: all upstreams)")
	flags.StringVar(&f.Server, "upstream", "", "alias for --server `NAME`")
	flags.StringArrayVar(&f.only, "only", nil, "give the client only these comma-separated servers and `TOOLS`, such as crm,tracker__get_*")
	flags.StringVar(&f.Tools, "tools", "", "`all|find`: give the client the full tool list or a tool search (default: "+unsaid+")")
	_ = cmd.RegisterFlagCompletionFunc("server", ForFlag(a.CompleteServers))
	_ = cmd.RegisterFlagCompletionFunc("upstream", ForFlag(a.CompleteServers))
	_ = cmd.RegisterFlagCompletionFunc("tools", cobra.FixedCompletions([]string{ToolsAll, ToolsFind}, cobra.ShellCompDirectiveNoFileComp))
}

// Check rejects invalid values and combinations of the flags.
func (f *EndpointFlags) Check(cmd *cobra.Command) error {
	f.Only = exchange.Selection(strings.ReplaceAll(strings.Join(f.only, ","), " ", ""))
	switch {
	case f.only != nil && f.Only == "":
		return UsageError(cmd, fmt.Errorf("invalid --only: must not be empty"))
	case f.Only != "" && f.Server != "":
		return UsageError(cmd, fmt.Errorf("--only cannot be used with --server: name the server in --only, as in crm__get_*"))
	case cmd.Flags().Changed("server") && cmd.Flags().Changed("upstream"):
		return UsageError(cmd, fmt.Errorf("--upstream is an alias for --server: use only one of them"))
	case f.Tools != "" && f.Tools != ToolsAll && f.Tools != ToolsFind:
		return UsageError(cmd, fmt.Errorf("invalid --tools %q: must be all or find", f.Tools))
	}
	return f.Only.Check()
}
