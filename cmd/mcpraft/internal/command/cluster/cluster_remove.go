package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A removal is one run of cluster remove.
type removal struct {
	a      *cli.App
	node   string
	yes    bool
	retire bool
	revoke bool
	quorumGuard

	isMember bool
}

func newMemberRemoveCommand(a *cli.App) *cobra.Command {
	r := &removal{a: a}
	cmd := &cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a member permanently",
		Long: `Remove a member. The node can rejoin only as a new member, with an empty data directory. The
removal is rejected unless a majority of the remaining voters is serving. On a terminal, the
command asks for confirmation, also if the node has failed.

The homes of stdio servers move to the other members first, however long that takes. The
removal is rejected if the node has files that cannot move. You can interrupt and repeat it.

A running node is then drained. It fails its readiness check for five seconds, and then
finishes its calls within shutdown.drain. That takes up to 30 seconds, and a shorter
--timeout shortens the drain.

The node's certificate remains valid unless you add --retire. The other nodes then close
its connections and reject its certificates, except those issued over five minutes later.

--revoke is for a node that may be compromised. It revokes the certificates immediately,
without a drain, and moves nothing. It lists the files that remain on the node's disk. The
node still has the cluster's secrets, so also follow docs/operations/security.md.`,
		Example: `  mcpraft cluster remove node-3 --dry-run
  mcpraft cluster remove node-3`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.Completer(completeMembers),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.node = args[0]
			if err := r.confirm(); err != nil {
				return err
			}
			a.Flags.Timeout = drainTimeout(a, cmd)
			return a.WithClient(cmd, r.run)
		},
	}
	r.add(cmd)
	cmd.Flags().BoolVar(&r.yes, "yes", false, "skip the confirmation prompt")
	cmd.Flags().BoolVar(&r.retire, "retire", false, "also revoke the node's certificates, after its homes have moved")
	cmd.Flags().BoolVar(&r.revoke, "revoke", false, "revoke the node's certificates immediately, and leave its files on its disk")
	cmd.MarkFlagsMutuallyExclusive("retire", "revoke")
	return cmd
}

func (r *removal) revokes() bool { return r.retire || r.revoke }

func (r *removal) confirm() error {
	what := "remove " + r.node + " from the cluster permanently" + cli.TextIf(r.revokes(), " and revoke its certificates")
	switch {
	case r.dryRun, r.yes:
	case cli.IsTerminal(r.a.Stdin):
		return r.a.Confirm(what+cli.TextIf(r.revoke, ", without moving its files"), r.node, false)
	case r.revokes(): // scripts can omit --yes
		r.a.Note("warning: standard input is not a terminal, so this will %s without confirmation; to confirm in a script, add --yes", what)
	}
	return nil
}

// run revokes a node that is not a member only with --yes, because a mistyped name would otherwise look like a success.
func (r *removal) run(ctx context.Context, c *adminapi.Client) error {
	err := canSpare(ctx, c, r.node)
	r.isMember = err == nil
	onlyRevokes := r.revokes() && fault.Of(err) == fault.NotFound
	if onlyRevokes && !r.yes {
		return fault.As(err).WithHint("check the name with mcpraft cluster members; to revoke a node that was removed earlier, add --yes")
	}
	if err != nil && !onlyRevokes {
		return err
	}
	result, err := r.send(ctx, c)
	if err != nil {
		return err
	}
	if result.Remaining != nil {
		r.a.LearnIssuerNames(ctx, c)
	}
	if err := r.a.Show(result, func(p *cli.Page) { r.show(p, result) }); err != nil {
		return err
	}
	for _, note := range result.Notes {
		r.a.Note("note: %s", note)
	}
	if result.Remaining != nil && !r.revoke { // the next step of a script can erase the disk
		return fault.New(fault.Conflict, "%s is removed, but its disk still has files", r.node).
			WithHint("keep the disk; to list the files, run: mcpraft upstreams files --node %s", r.node)
	}
	return nil
}

func (r *removal) send(ctx context.Context, c *adminapi.Client) (adminapi.Decommission, error) {
	if r.revoke {
		return r.sendWithoutMoves(ctx, c)
	}
	spec := adminapi.DecommissionSpec{Retire: r.retire, DryRun: r.dryRun, Timeout: adminapi.DurationOf(r.a.Flags.Timeout)}
	steps := r.a.Steps()
	result, err := c.DecommissionMember(ctx, r.node, spec, steps.Report)
	steps.End()
	if fault.Of(err) == fault.NotFound && !r.retire { // during an upgrade, the node can lack the operation
		return r.sendWithoutMoves(ctx, c)
	}
	return result, err
}

func (r *removal) sendWithoutMoves(ctx context.Context, c *adminapi.Client) (adminapi.Decommission, error) {
	if r.dryRun {
		return adminapi.Decommission{Node: r.node, DryRun: true}, nil
	}
	change, _, err := c.RemoveMember(ctx, &adminapi.RemoveMemberRequest{Node: r.node, Revoke: r.revoke})
	return adminapi.Decommission{MemberChange: change, Revoked: r.revoke}, err
}

func (r *removal) show(p *cli.Page, result adminapi.Decommission) {
	homes := cli.Plural(int(result.Homes), "home")
	if result.Homes > 0 && r.dryRun {
		p.Line("would move %s to the other members", homes)
	} else if result.Homes > 0 {
		p.Line("moved %s (%s) to the other members", homes, cli.FormatSize(result.Bytes))
	}
	switch {
	case r.dryRun && !r.isMember:
		p.Line("would revoke the certificates of %s, which is not a member", r.node)
	case r.dryRun && r.revokes():
		p.Line("would remove %s and revoke its certificates", r.node)
	case r.dryRun:
		p.Line("would remove %s; a majority of the remaining voters is serving", r.node)
	case !r.isMember:
		p.Line("revoked the certificates of %s, which is not a member", r.node)
	case r.revokes():
		p.Line("removed %s and revoked its certificates", r.node)
	default:
		p.Line("removed %s", r.node)
	}
	if result.Remaining != nil {
		showRemainingFiles(p, r.node, result.Remaining)
	}
}

func showRemainingFiles(p *cli.Page, node string, remaining *adminapi.RemainingFiles) {
	p.Line("")
	p.Line("Keep the disk of %s. It still has the files of %s:", node, cli.Plural(int(remaining.Count), "owner"))
	p.Table([]string{"UPSTREAM", "USER", "ARCHIVE", "EFFECT"}, cli.Map(remaining.Items, func(f adminapi.Files) []string {
		effect := "calls fail"
		if f.State == adminapi.FilesUnused {
			effect = "a restored home is in use, which can lack writes of this copy"
		}
		return []string{f.Upstream, p.FilesOwner(f), p.ArchiveAge(f), effect}
	}))
	if more := int(remaining.Count) - len(remaining.Items); more > 0 {
		p.Line("and %d more", more)
	}
	p.Line("To restore the homes that have an archive, without their later writes, run: mcpraft upstreams files --node %s --restore", node)
	p.Line("If you trust the disk, copy the files to another node instead, and run: mcpraft upstreams files --node %s --to NODE", node)
}
