package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/upstreams"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/users"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"
)

// ClusterStatus combines the self-reported statuses of all members. It requires no leader and
// tolerates members that do not respond.
func (h *Handlers) ClusterStatus(ctx context.Context, c *operation.Call, r *adminapi.ClusterStatusRequest) (adminapi.ClusterStatus, adminapi.Info, error) {
	here, info, err := h.localStatus(ctx, c, r.ReadOptions)
	if err != nil {
		return adminapi.ClusterStatus{}, info, err
	}
	if here.Members, err = h.Membership.Known(); err != nil {
		return adminapi.ClusterStatus{}, info, err
	}
	told := map[string]*adminapi.Status{here.Node: &here}
	var others []string
	for _, m := range here.Members {
		if !m.Former && m.Node != here.Node {
			others = append(others, m.Node)
		}
	}
	var settings, signIns []adminapi.Problem
	var certificates []operation.NodeResponse[certexpiry.Report]
	var queries sync.WaitGroup
	queries.Go(func() { settings = h.settingsProblems(ctx) })
	queries.Go(func() { certificates = h.certificateReports(ctx) })
	queries.Go(func() { signIns = h.Upstreams.IssuerProblems(ctx, append(slices.Clip(others), h.Node)) })
	defer queries.Wait()
	h.fetchStatus(ctx, c, others, told)
	if len(told) <= len(others) { // a silent member may still respond to the membership query
		if here.Members, err = h.Membership.Members(ctx); err != nil {
			return adminapi.ClusterStatus{}, info, err
		}
	}
	// Members are queried at different times, and a follower learns of a commit a few milliseconds
	// after the leader. Repeat the query for members that seem to be behind, so that only real lag
	// is reported.
	committed := uint64(0)
	for _, s := range told {
		committed = max(committed, s.Committed, s.Applied)
	}
	var again []string
	for node, s := range told {
		if s.Applied < committed {
			again = append(again, node)
		}
	}
	h.fetchStatus(ctx, c, again, told)
	own := make([]*adminapi.Status, len(here.Members))
	for i, m := range here.Members {
		if !m.Former {
			own[i] = told[m.Node]
		}
	}
	view := adminapi.ClusterStatusOf(here, info.Timeline, own, committed)
	view.Access = c.Access.Now().Settings.Mode.String()
	h.addUpstreams(ctx, c, &view)
	queries.Wait()
	if err := cmp.Or(addVersionHold(ctx, c, &view), h.addDirectories(ctx, c, &view), h.addUnmatchedRules(ctx, c, &view), h.addAccessProblems(ctx, c, &view)); err != nil {
		return adminapi.ClusterStatus{}, info, err
	}
	if err := h.Upstreams.AddSharedKeys(ctx, c, &view); err != nil {
		return adminapi.ClusterStatus{}, info, err
	}
	if err := upstreams.AddUnsandboxed(ctx, c, &view); err != nil {
		return adminapi.ClusterStatus{}, info, err
	}
	if !h.Laptop { // its servers cannot start on another node
		if err := upstreams.AddUntrackedFiles(ctx, c, &view); err != nil {
			return adminapi.ClusterStatus{}, info, err
		}
	}
	addNodeCertificates(&view, certificates)
	addNodeProblems(&view, own)
	h.addUpstreamCertificates(ctx, &view)
	h.addIgnoredAddresses(&view)
	view.Notices = append(view.Notices, upstreams.UpdateNotices(ctx, c)...)
	view.Notices = append(view.Notices, restoreNotices(ctx, c)...)
	view.ClientWarnings = h.Upstreams.Tools.ClusterClientWarnings(ctx, c)
	// The leader's alarm has the same text, but can be a minute old.
	dropAlarms(&view, view.Leader, raftnode.AlarmSettings)
	view.Attention = append(append(view.Attention, settings...), signIns...)
	for i, p := range view.Attention {
		if slices.Contains(settingAlarms, p.Name) {
			view.Attention[i].Step = string(fault.StepConfigure)
		}
		if p.Node == here.Node && p.Name == "not_ready" && passed(h.Observer.Checks(adminapi.Readyz)) {
			view.Attention[i].NextStep = "It still passes /readyz and serves calls, so leave it in the load balancer. " + p.NextStep
		}
	}
	view.Summarize()
	return view, info, nil
}

// settingAlarms are the alarms whose next step changes the configuration of the nodes.
var settingAlarms = []string{
	raftnode.AlarmSettings, raftnode.AlarmFirewall, raftnode.AlarmCacheRedis, raftnode.AlarmSignInClient,
	users.AlarmUnknown, users.AlarmIssuer,
}

// dropAlarms removes the entries for the named alarms of a node.
func dropAlarms(view *adminapi.ClusterStatus, node string, names ...string) {
	view.Attention = slices.DeleteFunc(view.Attention, func(p adminapi.Problem) bool { return p.Node == node && slices.Contains(names, p.Name) })
}

// failure returns an entry that degrades the cluster, and whose text includes its next step. node can be empty.
func failure(node, text string) adminapi.Problem {
	if node != "" {
		text = node + ": " + text
	}
	return adminapi.Problem{Level: adminapi.ProblemFail, Kind: adminapi.ProblemCluster, Node: node, Text: text}
}

func addVersionHold(ctx context.Context, c *operation.Call, status *adminapi.ClusterStatus) error {
	view, _, err := c.Replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	hold, err := view.VersionHold()
	if hold != nil {
		status.AddVersionHold(adminapi.TimeOf(hold.Created.Time()))
	}
	return err
}

// addNodeProblems adds the members' own entries, and a warning for each disk that is filling up.
func addNodeProblems(view *adminapi.ClusterStatus, members []*adminapi.Status) {
	for _, s := range members {
		if s == nil {
			continue
		}
		if view.Attention = append(view.Attention, s.Attention...); s.DiskWarning != "" {
			view.Attention = append(view.Attention, adminapi.Problem{
				Level: adminapi.ProblemWarn, Kind: adminapi.ProblemDiskSpace, Node: s.Node, Text: s.Node + ": " + s.DiskWarning,
				NextStep: "Free up space, or enlarge the disk. The audit log and the files of stdio servers are usually the largest parts of the data directory.",
			})
		}
	}
}

// addIgnoredAddresses adds a notice for each upstream in view that has more addresses than replicas.
func (h *Handlers) addIgnoredAddresses(view *adminapi.ClusterStatus) {
	for _, alias := range view.Upstreams {
		if n := h.Upstreams.Upstreams.IgnoredAddresses(alias); n > 0 {
			view.Notices = append(view.Notices, fmt.Sprintf("upstream %s has more addresses in DNS than the limit of replicas, so %d get no traffic; "+
				"run fewer replicas, or divide them among several upstreams", alias, n))
		}
	}
}

// fetchStatus queries the status of nodes and stores the successful responses in told.
func (h *Handlers) fetchStatus(ctx context.Context, c *operation.Call, nodes []string, told map[string]*adminapi.Status) {
	if len(nodes) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, operation.StatusTimeout)
	defer cancel()
	for _, t := range operation.QueryNodes(ctx, nodes, func(ctx context.Context, node string) (adminapi.Status, error) {
		return h.statusOf(ctx, c, node)
	}) {
		if t.Err == nil {
			told[t.Node] = &t.Value
		}
	}
}

func (h *Handlers) statusOf(ctx context.Context, c *operation.Call, node string) (adminapi.Status, error) {
	if node == h.Node {
		status, _, err := h.localStatus(ctx, c, adminapi.ReadOptions{})
		return status, err
	}
	r := &adminapi.StatusRequest{Node: node, Alone: true}
	result, _, err := h.Relay(ctx, h.Operations[adminapi.OpStatus.String()], node, r)
	if err != nil {
		return adminapi.Status{}, err
	}
	return result.(adminapi.Status), nil
}

// maxStatusUpstreams limits the number of upstreams in the cluster status.
const maxStatusUpstreams = 10_000

// addUpstreams adds the upstreams that the caller is allowed to see. An error becomes an entry of
// the list, because the rest of the status is still useful.
func (h *Handlers) addUpstreams(ctx context.Context, c *operation.Call, view *adminapi.ClusterStatus) {
	list := *c
	list.Route = h.Operations[adminapi.OpUpstreams.String()]
	r := &adminapi.UpstreamsRequest{Consistency: adminapi.Any, Limit: adminapi.MaxListLimit, States: true}
	unknown := func(nodes []adminapi.Problem) {
		for _, p := range nodes {
			reported := slices.ContainsFunc(view.Members, func(m adminapi.MemberStatus) bool {
				return m.Node == p.Node && (m.State == adminapi.MemberUnreachable || m.State == adminapi.MemberDataLost)
			})
			if !reported && !slices.Contains(view.Attention, p) {
				view.Attention = append(view.Attention, p)
			}
		}
	}
	act := list.Act(list.Route.Op.Name, r.About().Pattern())
	if c.Rights.MaySome(act) == "" {
		return
	}
	list.All = c.Rights.May(act).OK
	for len(view.Upstreams) < maxStatusUpstreams {
		page, _, err := h.Upstreams.UpstreamPage(ctx, &list, r, unknown)
		if err != nil {
			view.Attention = append(view.Attention, adminapi.Problem{
				Level: adminapi.ProblemUnknown, Kind: adminapi.ProblemUpstreamDown,
				Text: "the state of the upstreams is unknown: " + fault.As(err).Message, NextStep: "To try again, run: mcpraft upstreams ls",
			})
			return
		}
		view.AddUpstreams(page.Items)
		if r.After = page.Next; r.After == "" {
			return
		}
	}
}

// addDirectories adds the state of the SCIM directories.
func (h *Handlers) addDirectories(ctx context.Context, c *operation.Call, status *adminapi.ClusterStatus) error {
	view, _, err := c.Replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	status.Directories, err = h.Observer.Directories(view, c.CheckReadsUsers() == nil)
	return err
}
