package cluster

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newClusterCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Manage cluster membership and leadership",
		Example: `  mcpraft cluster members
  mcpraft cluster add node-4 10.0.0.4:7442
  mcpraft cluster leader transfer --to node-2`,
	}
	cmd.AddCommand(newMembersCommand(a), newMemberAddCommand(a), newMemberPromoteCommand(a),
		newMemberDemoteCommand(a), newMemberRemoveCommand(a), newLeaderCommand(a), newClusterInitCommand(a), newInTurnCommand(a), newVersionCommand(a), newCertCommand(a))
	return cmd
}

func newMembersCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	cmd := &cobra.Command{
		Use:   "members",
		Short: "List members with their voting status and addresses",
		Example: `  mcpraft cluster members
  mcpraft cluster members -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			options, err := read.Options(cmd)
			if err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				list, _, err := c.Members(ctx, &adminapi.MembersRequest{ReadOptions: options})
				if err != nil {
					return err
				}
				for _, m := range list.Items {
					if m.Former && a.Flags.Output.HasTables() {
						a.Note("%s", m.TakesOver())
					}
				}
				return a.Show(list, func(p *cli.Page) {
					var rows [][]string
					for _, m := range list.Items {
						rows = append(rows, []string{m.Node, cli.TextIf(m.Leader, "leader"), cli.YesNo(m.Voter), m.PeerAddr, m.AdminAddr, m.MCPAddr, shortID(m.Disk), m.Binary, p.Age(m.Started)})
					}
					p.Table([]string{"NODE", "LEADER", "VOTER", "PEER", "ADMIN", "MCP", "DISK", "VERSION", "UP"}, rows)
				})
			})
		},
	}
	read.Add(cmd)
	return cmd
}

// shortID abbreviates a 32-digit ID for tables.
func shortID(id string) string { return id[:min(8, len(id))] }

// completeMembers completes member names.
func completeMembers(a *cli.App, cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return a.Complete(cmd, func(ctx context.Context, c *adminapi.Client) (names []string, err error) {
		list, _, err := c.Members(ctx, &adminapi.MembersRequest{})
		for _, m := range list.Items {
			names = append(names, m.Node)
		}
		return slices.Compact(names), err
	})
}

// A memberCall changes one member.
type memberCall func(context.Context, *adminapi.Client) (adminapi.MemberChange, adminapi.Info, error)

// changeMember runs call and prints done followed by the node name.
func changeMember(a *cli.App, cmd *cobra.Command, node, done string, call memberCall) error {
	return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
		if _, _, err := call(ctx, c); err != nil {
			return err
		}
		return a.Show(adminapi.MemberChange{Node: node}, func(p *cli.Page) { p.Line("%s %s", done, node) })
	})
}

func newMemberAddCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "add NODE PEER_ADDR",
		Short: "Add a running node",
		Long: `Add a node that is running and waiting to join. It joins as a non-voter, and becomes a voter
after it has caught up and been stable for 10 seconds. A node that lists the other nodes in
cluster.join joins automatically and does not need this command.`,
		Example: `  mcpraft cluster add node-4 10.0.0.4:7442`,
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			r := &adminapi.AddMemberRequest{Node: args[0], PeerAddr: args[1]}
			return changeMember(a, cmd, args[0], "joined as a non-voter until it catches up:",
				func(ctx context.Context, c *adminapi.Client) (adminapi.MemberChange, adminapi.Info, error) {
					return c.AddMember(ctx, r)
				})
		},
	}
}

func newMemberPromoteCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "promote NODE",
		Short: "Promote a member to voter immediately",
		Long: `Promote a member to voter without waiting for it to catch up. Until it catches up, the
cluster may be unable to commit writes if another voter fails. The promotion is
rejected if it would immediately prevent the cluster from committing.`,
		Example:           `  mcpraft cluster promote node-4`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.Completer(completeMembers),
		RunE: func(cmd *cobra.Command, args []string) error {
			return changeMember(a, cmd, args[0], "promoted",
				func(ctx context.Context, c *adminapi.Client) (adminapi.MemberChange, adminapi.Info, error) {
					return c.PromoteMember(ctx, &adminapi.PromoteMemberRequest{Node: args[0]})
				})
		},
	}
}

func newMemberDemoteCommand(a *cli.App) *cobra.Command {
	var guard quorumGuard
	cmd := &cobra.Command{
		Use:               "demote NODE",
		Short:             "Demote a voter to a non-voter that keeps serving requests",
		Example:           `  mcpraft cluster demote node-4`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.Completer(completeMembers),
		RunE: func(cmd *cobra.Command, args []string) error {
			return guard.change(a, cmd, args[0], "demote", "demoted",
				func(ctx context.Context, c *adminapi.Client) (adminapi.MemberChange, adminapi.Info, error) {
					return c.DemoteMember(ctx, &adminapi.DemoteMemberRequest{Node: args[0]})
				})
		},
	}
	guard.add(cmd)
	return cmd
}

// drainTimeout returns the timeout of a request that drains a node. The server ends the drain before that timeout.
func drainTimeout(a *cli.App, cmd *cobra.Command) time.Duration {
	if cmd.Flags().Changed("timeout") {
		return a.Flags.Timeout
	}
	return 30 * time.Second
}

// A quorumGuard checks that removing a voter preserves the quorum.
type quorumGuard struct {
	dryRun bool // only report what would happen
}

func (g *quorumGuard) add(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&g.dryRun, "dry-run", false, "show what would happen without making changes")
}

// change is like changeMember, but fails, as the leader would, if the change would leave the
// cluster without a quorum. A dry run only prints "would", plan and the node name.
func (g *quorumGuard) change(a *cli.App, cmd *cobra.Command, node, plan, done string, call memberCall) error {
	if !g.dryRun {
		return changeMember(a, cmd, node, done, func(ctx context.Context, c *adminapi.Client) (adminapi.MemberChange, adminapi.Info, error) {
			if err := canSpare(ctx, c, node); err != nil {
				return adminapi.MemberChange{}, adminapi.Info{}, err
			}
			return call(ctx, c)
		})
	}
	return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
		if err := canSpare(ctx, c, node); err != nil {
			return err
		}
		view := struct {
			adminapi.MemberChange
			DryRun bool `json:"dry_run"`
		}{adminapi.MemberChange{Node: node}, true}
		return a.Show(view, func(p *cli.Page) { p.Line("would %s %s; a majority of the remaining voters is serving", plan, node) })
	})
}

// maxLeaderContactAge is how recently a node must have had contact with the leader for its view of
// the members to be trusted.
const maxLeaderContactAge = time.Second

// canSpare runs quorumWithout on the member list of a node that is in contact with the leader. A
// partitioned node would consider the others down and could not forward the change. Later requests
// on c go to the node that responded.
func canSpare(ctx context.Context, c *adminapi.Client, node string) error {
	list, _, err := c.Members(ctx, &adminapi.MembersRequest{
		Consistency: adminapi.Bounded, MaxStaleness: adminapi.DurationOf(maxLeaderContactAge),
	})
	if fault.Of(err) == fault.Stale {
		return fault.New(fault.NoLeader, "no reachable node is in contact with a leader (tried %s)", strings.Join(c.Addrs(), ", ")).
			WithHint("try other nodes with --addr; if most voters are permanently lost, recover with mcpraft offline force-new-cluster")
	}
	if err != nil {
		return err
	}
	return quorumWithout(list.Items, node)
}

// quorumWithout returns an error if too few other voters are serving to form a majority without
// node. It relies on the queried node's view, so the CLI does not need to reach the other members.
func quorumWithout(members []adminapi.Member, node string) error {
	voters, serving, found, votes := 0, 0, false, false
	for _, m := range members {
		switch {
		case m.Node == node:
			found, votes = true, votes || m.Voter
		case m.Voter:
			voters++
			if m.Reachable && m.Serving {
				serving++
			}
		}
	}
	switch {
	case !found:
		return fault.New(fault.NotFound, "%s is not a member of the cluster", node).
			WithHint("to list members, run mcpraft cluster members")
	case !votes:
		return nil
	case voters == 0:
		return fault.New(fault.Conflict, "%s is the only voter, and a cluster needs at least one", node)
	case serving <= voters/2:
		return fault.New(fault.Conflict, "the cluster would lose its quorum: without %[1]s, only %[3]d of %[2]d voters are serving", node, voters, serving).
			WithHint("first restart the unavailable voters, or remove any that are permanently lost")
	}
	return nil
}

func newClusterInitCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "init",
		Short: "Bootstrap a new cluster on one node",
		Long: `Bootstrap a single-node cluster on the node at --addr. Other nodes then join through
cluster.join in their configuration or mcpraft cluster add. Use this command on a node that
is waiting because cluster.bootstrap_expect is not set, or because its backup destination
contains backups of a previous cluster. Those backups are retained. The command fails if
the node already belongs to a cluster or discovers one.`,
		Example: `  mcpraft cluster init --addr 10.0.0.1:7441`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				formed, _, err := c.InitCluster(ctx, &adminapi.InitClusterRequest{})
				if err != nil {
					return err
				}
				return a.Show(formed, func(p *cli.Page) {
					p.Line("formed cluster %s (%s) with %s as the leader", formed.Name, shortID(formed.ID), formed.Node)
				})
			})
		},
	}
}

func newLeaderCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "leader",
		Short: "Show the leader or transfer leadership",
		Example: `  mcpraft cluster leader show
  mcpraft cluster leader transfer`,
	}
	cmd.AddCommand(newLeaderShowCommand(a), newLeaderTransferCommand(a))
	return cmd
}

func newLeaderShowCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	cmd := &cobra.Command{
		Use:     "show",
		Short:   "Show the current leader",
		Example: `  mcpraft cluster leader show -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			options, err := read.Options(cmd)
			if err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				leader, _, err := c.Leader(ctx, &adminapi.LeaderRequest{ReadOptions: options})
				if err != nil {
					return err
				}
				return a.Show(leader, func(p *cli.Page) { p.Line("%s", leaderLine(leader)) })
			})
		},
	}
	read.Add(cmd)
	return cmd
}

func newLeaderTransferCommand(a *cli.App) *cobra.Command {
	var to string
	cmd := &cobra.Command{
		Use:   "transfer",
		Short: "Transfer leadership to another voter",
		Long: `Transfer leadership to another voter, by default the most up-to-date one.
Writes pause during the transfer, which takes well under a second.`,
		Example: `  mcpraft cluster leader transfer
  mcpraft cluster leader transfer --to node-2`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				r := &adminapi.TransferLeaderRequest{To: to}
				leader, _, err := c.TransferLeader(ctx, r)
				if err != nil {
					return err
				}
				return a.Show(leader, func(p *cli.Page) { p.Line("%s", leaderLine(leader)) })
			})
		},
	}
	cmd.Flags().StringVar(&to, "to", "", "`NODE` to transfer leadership to")
	_ = cmd.RegisterFlagCompletionFunc("to", a.Completer(completeMembers))
	return cmd
}

func leaderLine(l adminapi.Leader) string {
	if l.Node == "" {
		return "no leader is known"
	}
	line := l.Node + " is the leader"
	if l.Term != 0 {
		line += " in term " + cli.NumberIf(l.Term)
	}
	if l.AdminAddr != "" {
		line += ", admin API at " + l.AdminAddr
	}
	return line
}
