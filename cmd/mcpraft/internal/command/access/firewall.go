package access

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newFirewallCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "firewall",
		Short: "Control which addresses can connect to the cluster",
		Long: `Manage the cluster firewall, an ordered list of rules that controls access to the MCP and
admin ports. The first matching rule applies. Changes take effect on all nodes within a
second, including on open connections. The firewall never affects loopback or the port
that nodes use to communicate with each other.`,
		Example: `  mcpraft firewall export > firewall.yaml
  mcpraft firewall put firewall.yaml
  mcpraft firewall test --from 10.1.2.3 --port admin`,
	}
	cmd.AddCommand(newFirewallShowCommand(a), newFirewallPutCommand(a), newFirewallTestCommand(a), newFirewallExportCommand(a))
	return cmd
}

// A FirewallFile is the file format of the firewall rules.
type FirewallFile struct {
	Default string         `json:"default" yaml:"default"`
	Rules   []firewallLine `json:"rules" yaml:"rules"`
}

type firewallLine struct {
	Action      string `json:"action" yaml:"action"`
	Protocol    string `json:"protocol" yaml:"protocol"`
	Source      string `json:"source,omitempty" yaml:"source,omitempty"`
	Destination string `json:"destination,omitempty" yaml:"destination,omitempty"`
	Port        string `json:"port,omitempty" yaml:"port,omitempty"`
	Comment     string `json:"comment,omitempty" yaml:"comment,omitempty"`
}

func newFirewallShowCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	cmd := &cobra.Command{
		Use:     "show",
		Short:   "Show the firewall rules in order",
		Example: `  mcpraft firewall show`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			options, err := read.Options(cmd)
			if err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				f, _, err := c.Firewall(ctx, &adminapi.FirewallRequest{ReadOptions: options})
				if err != nil {
					return err
				}
				return a.Show(f, func(p *cli.Page) {
					var rows [][]string
					for i, r := range f.Rules {
						rows = append(rows, []string{
							strconv.Itoa(i + 1), r.Action, r.Protocol, cli.FirstNonEmpty(r.Source, "any"), cli.FirstNonEmpty(r.Destination, "any"), cli.FirstNonEmpty(r.Port, "-"), cli.FirstNonEmpty(r.Comment, "-"),
						})
					}
					p.Table([]string{"RULE", "ACTION", "PROTOCOL", "SOURCE", "DESTINATION", "PORT", "COMMENT"}, rows)
					p.Line("default for the mcp and admin ports: %s  revision %d", f.Default, f.Revision)
				})
			})
		},
	}
	read.Add(cmd)
	return cmd
}

func newFirewallExportCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	cmd := &cobra.Command{
		Use:     "export",
		Short:   "Print the rules as a file for mcpraft firewall put",
		Example: `  mcpraft firewall export > firewall.yaml`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			options, err := read.Options(cmd)
			if err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				now, _, err := c.Firewall(ctx, &adminapi.FirewallRequest{ReadOptions: options})
				if err != nil {
					return err
				}
				f := FirewallFile{Default: now.Default, Rules: []firewallLine{}}
				for _, r := range now.Rules {
					f.Rules = append(f.Rules, firewallLine{Action: r.Action, Protocol: r.Protocol, Source: r.Source, Destination: r.Destination, Port: r.Port, Comment: r.Comment})
				}
				if a.Flags.Output == cli.FormatTable {
					a.Flags.Output = cli.FormatYAML
				}
				return a.Show(f, nil)
			})
		},
	}
	read.Add(cmd)
	return cmd
}

const maxFirewallFile = 1 << 20 // bytes

func newFirewallPutCommand(a *cli.App) *cobra.Command {
	var force bool
	var ifRevision uint64
	cmd := &cobra.Command{
		Use:   "put FILE",
		Short: "Replace all firewall rules atomically from a file",
		Long: `Replace all rules with the rules in a YAML or JSON file ("-" is standard input):

  default: deny
  rules:
    - {action: allow, protocol: tcp, source: 10.1.0.0/16, port: mcp}
    - {action: allow, protocol: tcp, source: 10.1.2.3, port: admin, comment: me}

The first matching rule applies. "default" applies to connections to the mcp and admin ports
that match no rule. It is allow if omitted, and cannot be omitted while it is deny.

A rule has a source and a destination (addresses or prefixes; any if omitted) and a port: mcp,
admin, a number or a range such as 8000-8100. Without a port, a tcp rule applies to mcp and admin,
and a udp rule to every port. A proxy in front of the nodes also needs a rule that allows it.

Only the operating system can enforce udp and icmp rules. They require firewall.nft_file in the
configuration of every node.

To save rules that would block your own address, use --force.`,
		Example: `  mcpraft firewall put firewall.yaml`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var f FirewallFile
			d := &cli.Document{Help: "mcpraft firewall put --help", Item: "- {action: allow, protocol: tcp, source: 10.1.0.0/16}", Star: "comment: 'office 2'"}
			d.Harmless = func(key string, sibling func(string) string) bool { // a missing default is checked below
				return key == "default" || sibling("default") == adminapi.Deny || sibling("action") == adminapi.Deny
			}
			err := d.Read(a, args[0], maxFirewallFile, &f)
			if errors.Is(err, fs.ErrNotExist) {
				return fault.New(fault.NotFound, "file %s not found", args[0]).WithHint("to create it from the current rules, run: mcpraft firewall export > %s", shell.Quote(args[0]))
			}
			if err != nil {
				return err
			}
			if f.Default == "" && f.Rules == nil {
				return fault.New(fault.Invalid, "%s has neither rules nor a default", d.Path).WithHint("for an example file, run: mcpraft firewall put --help")
			}
			r := new(adminapi.PutFirewallRequest)
			r.Default, r.Force = f.Default, force
			for _, l := range f.Rules {
				r.Rules = append(r.Rules, adminapi.FirewallRule{Protocol: l.Protocol, Source: l.Source, Destination: l.Destination, Port: l.Port, Action: l.Action, Comment: l.Comment})
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				var done cli.Change
				err := cli.RetryConflicts(ifRevision, func() (err error) {
					done, err = replaceFirewall(ctx, c, r, ifRevision, d.Path)
					return err
				})
				if err != nil {
					return err
				}
				return a.Show(done, func(p *cli.Page) {
					p.Line("saved the firewall, %s  revision %d  index %d", cli.Plural(len(r.Rules), "rule"), done.Revision, done.Index)
				})
			})
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "save the rules even if they block your own address")
	cmd.Flags().Uint64Var(&ifRevision, "if-revision", 0, "save only if the rules are at this `REVISION`")
	return cmd
}

// replaceFirewall saves r, which has the rules of the file at path.
func replaceFirewall(ctx context.Context, c *adminapi.Client, r *adminapi.PutFirewallRequest, ifRevision uint64, path string) (cli.Change, error) {
	r.WriteOptions = cli.IdempotentWrite()
	r.IfMatch = ifRevision
	if ifRevision == 0 || r.Default == "" {
		stored, _, err := c.Firewall(ctx, &adminapi.FirewallRequest{})
		if err != nil {
			return cli.Change{}, err
		}
		if r.Default == "" && stored.Default == adminapi.Deny {
			return cli.Change{}, fault.New(fault.Invalid, "cannot save %s: it has no default, which would change deny to allow", path).
				WithHint(`add the line "default: deny", or "default: allow"`)
		}
		r.IfMatch = cmp.Or(ifRevision, stored.Revision)
	}
	receipt, info, err := c.PutFirewall(ctx, r)
	return cli.NewChange(receipt, info), err
}

func newFirewallTestCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	r := new(adminapi.TestFirewallRequest)
	cmd := &cobra.Command{
		Use:     "test --from ADDRESS",
		Short:   "Check whether a connection is allowed, and by which rule",
		Example: `  mcpraft firewall test --from 10.1.2.3 --port mcp`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			if r.ReadOptions, err = read.Options(cmd); err != nil {
				return err
			}
			if r.From == "" {
				return fault.New(fault.Invalid, "--from is required: specify the source address of the connection").WithHint("mcpraft firewall test --from 10.1.2.3 --port mcp")
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				v, _, err := c.TestFirewall(ctx, r)
				if err != nil {
					return err
				}
				return a.Show(v, func(p *cli.Page) { p.Line("%s: %s", v.Action, v.Reason) })
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&r.From, "from", "", "`ADDRESS` of the client")
	f.StringVar(&r.To, "to", "", "`ADDRESS` of the node, if rules have a destination")
	f.StringVar(&r.Port, "port", "", "`PORT` of the node: mcp, admin or a number (default: mcp)")
	f.StringVar(&r.Protocol, "protocol", "", "`PROTOCOL`: tcp, udp or icmp (default: tcp)")
	read.Add(cmd)
	return cmd
}
