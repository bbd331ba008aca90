package upstreams

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

// fileReports holds the reports of the nodes that have responded, by node.
type fileReports map[string]*homes.Report

func (h *Handlers) queryFiles(ctx context.Context, nodes []string, query func(node string) homes.Query) fileReports {
	reports := make(fileReports)
	for _, response := range operation.QueryNodes(ctx, nodes, func(ctx context.Context, node string) (homes.Report, error) {
		return h.Upstreams.Files(ctx, node, query(node))
	}) {
		if response.Err == nil {
			reports[response.Node] = &response.Value
		}
	}
	return reports
}

// stateOf returns the state of f. sharedNode has the upstream's shared files, or is "".
func (reports fileReports) stateOf(f *record.Files, sharedNode string) string {
	switch r := reports[f.Node]; {
	case r == nil || r.Leaving:
		return adminapi.FilesUnavailable
	case slices.Contains(r.Missing, fsm.FilesKey(f.ID.Alias, f.ID.Owner())):
		return adminapi.FilesMissing
	case sharedNode != "" && sharedNode != f.Node:
		return adminapi.FilesStranded
	}
	return adminapi.FilesAvailable
}

// summarizeFiles returns the nodes that have files, by upstream.
func (h *Handlers) summarizeFiles(ctx context.Context, view *fsm.View) map[string][]adminapi.FilesOnNode {
	var bound []record.Files
	nodes, sharedNodes := make(map[string]bool), make(map[string]string)
	for f, err := range view.AllFiles(0, "", "") {
		if err != nil || f.Node == "" { // the caller's own reads report the error
			continue
		}
		if bound, nodes[f.Node] = append(bound, f), true; f.ID.Shared() {
			sharedNodes[f.ID.Alias] = f.Node
		}
	}
	reports := h.queryFiles(ctx, slices.Collect(maps.Keys(nodes)), func(string) homes.Query { return homes.Query{} })
	all := make(map[string][]adminapi.FilesOnNode)
	for _, f := range bound {
		list, state := all[f.ID.Alias], reports.stateOf(&f, sharedNodes[f.ID.Alias])
		i := slices.IndexFunc(list, func(on adminapi.FilesOnNode) bool { return on.Node == f.Node && on.State == state })
		if i < 0 {
			i, list = len(list), append(list, adminapi.FilesOnNode{Node: f.Node, State: state})
		}
		if all[f.ID.Alias] = list; f.ID.Shared() {
			list[i].Shared = true
		} else {
			list[i].Users++
		}
	}
	for _, list := range all {
		slices.SortFunc(list, func(a, b adminapi.FilesOnNode) int {
			return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.State, b.State))
		})
	}
	return all
}

// A fileFilter selects files by node, user and ID. An empty field selects all.
type fileFilter struct {
	alias, node, id string
	user            record.Principal
}

func (h *Handlers) newFileFilter(ctx context.Context, c *operation.Call, alias, node, user, id string) (fileFilter, error) {
	filter := fileFilter{alias: alias, node: node, id: id}
	if err := record.ValidAlias(alias); err != nil || user == "" {
		return filter, err
	}
	n, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return filter, err
	}
	if subject, err := n.AuditSubject("user", user); err == nil {
		if s, _ := record.ParseSubject(subject); s.Kind == record.SubjectUser {
			filter.user = record.Principal{Issuer: s.Issuer, Subject: s.Name}
			return filter, nil
		}
	}
	filter.user, err = n.FindUser(user)
	return filter, err
}

func (s *fileFilter) matches(id record.FilesID, node string) bool {
	onNode := node != "" && (s.node == "" || s.node == node)
	ofUser := s.user == record.Principal{} || s.user == id.User
	return onNode && ofUser && (s.id == "" || s.id == id.Owner())
}

// bindings returns up to limit matching bindings after the given owner, and whether there are more.
func (s *fileFilter) bindings(view *fsm.View, after string, limit int) (list []record.Files, more bool, err error) {
	if _, err := view.Upstream(0, s.alias); err != nil {
		return nil, false, err
	}
	for f, err := range view.AllFiles(0, s.alias, fsm.FilesKey(s.alias, after)) {
		switch {
		case err != nil:
			return nil, false, err
		case !s.matches(f.ID, f.Node):
		case len(list) == limit:
			return list, true, nil
		default:
			list = append(list, f)
		}
	}
	return list, false, nil
}

func (h *Handlers) listFiles(ctx context.Context, c *operation.Call, r *adminapi.FilesRequest) (page adminapi.Page[adminapi.Files], info adminapi.Info, err error) {
	filter, err := h.newFileFilter(ctx, c, r.Alias, r.Node, r.User, r.ID)
	limit, invalid := operation.PageLimit(r.Limit)
	if err := cmp.Or(err, invalid); err != nil {
		return page, info, err
	}
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Linearizable)
	if err != nil {
		return page, info, err
	}
	defer view.Close()
	bound, more, err := filter.bindings(view, r.After, limit)
	shared, unread := view.Files(0, r.Alias, record.SharedFiles)
	nodes, unlisted := operation.NodeNames(view)
	if err := cmp.Or(err, unread, unlisted); err != nil {
		return page, info, err
	}
	reports := h.queryFiles(ctx, nodes, func(node string) homes.Query {
		q := homes.Query{Alias: r.Alias, MinIndex: info.Index, Unused: !more}
		for _, f := range bound {
			if f.Node == node {
				q.Measure = append(q.Measure, f.ID.Owner())
			}
		}
		return q
	})
	terms, err := view.Terms(0)
	if err != nil {
		return page, info, err
	}
	page.Items = []adminapi.Files{}
	add := func(f *record.Files, state string) {
		shown := adminapi.FilesOf(f)
		owner := f.ID.Owner()
		if !f.ID.Shared() && terms.HasEnded(f.ID.User, f.ID.Holder) {
			shown.Holder = adminapi.HolderEarlier
		}
		if report := reports[f.Node]; report != nil {
			if size, ok := report.Sizes[owner]; ok && state != adminapi.FilesMissing {
				shown.Bytes = &size.Bytes
				shown.Paths = size.Paths
			}
			if f.Home {
				shown.Home = path.Join(report.Dir, r.Alias, owner)
			}
		}
		shown.State = state
		page.Items = append(page.Items, shown)
	}
	for _, f := range bound {
		add(&f, reports.stateOf(&f, shared.Node))
		if more {
			page.Next = f.ID.Owner()
		}
	}
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		for _, f := range reports[node].Unused {
			if filter.matches(f.ID, node) {
				add(&f, adminapi.FilesUnused)
			}
		}
	}
	return page, info, nil
}
