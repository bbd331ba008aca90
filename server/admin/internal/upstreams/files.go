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
	case reports[transferRunner(f)] != nil:
		return adminapi.FilesMoving
	case r == nil || r.Leaving:
		return adminapi.FilesUnavailable
	case slices.Contains(r.Missing, filesKey(f.ID)):
		return adminapi.FilesMissing
	case sharedNode != "" && sharedNode != f.Node:
		return adminapi.FilesStranded
	}
	return adminapi.FilesAvailable
}

func filesKey(id record.FilesID) string { return fsm.FilesKey(id.Alias, id.Owner()) }

// transferRunner returns the node that runs the transfer of f, or "" if f has none.
func transferRunner(f *record.Files) string {
	switch {
	case f.Transfer.ID.IsZero():
		return ""
	case f.Transfer.Archive.IsZero():
		return f.Node
	}
	return f.Transfer.To
}

// retainingNodes returns the nodes whose copy of f a restore has replaced.
func retainingNodes(f *record.Files) (nodes []string) {
	for _, former := range f.Former {
		if former.Retained {
			nodes = append(nodes, former.Node)
		}
	}
	return nodes
}

// summarizeFiles returns the nodes that have files, by upstream.
func (h *Handlers) summarizeFiles(ctx context.Context, view *fsm.View) map[string][]adminapi.FilesOnNode {
	members, _ := operation.NodeNames(view) // the caller's own reads report the error
	var bound []record.Files
	involved := make(map[string]bool)
	sharedNodes := make(map[string]string)
	for f, err := range view.AllFiles(0, "", "") {
		if err != nil || f.Node == "" {
			continue
		}
		bound = append(bound, f)
		for _, node := range append(retainingNodes(&f), f.Node, f.Transfer.To) {
			involved[node] = true
		}
		if f.ID.Shared() {
			sharedNodes[f.ID.Alias] = f.Node
		}
	}
	adopting := slices.ContainsFunc(bound, func(f record.Files) bool { return f.Recovered.NewMachine })
	nodes := slices.DeleteFunc(slices.Clone(members), func(node string) bool { return !involved[node] && !adopting })
	reports := h.queryFiles(ctx, nodes, func(string) homes.Query { return homes.Query{} })

	all := make(filesSummary)
	for _, f := range bound {
		on := all.add(f.ID, f.Node, reports.stateOf(&f, sharedNodes[f.ID.Alias]))
		on.Removed = !slices.Contains(members, f.Node)
		reports.describeReturn(&f, on)
		if !f.Archive.ID.IsZero() {
			at := adminapi.TimeAt(view.Date(f.Archive.At))
			on.Archived++
			on.OldestArchive = min(cmp.Or(on.OldestArchive, at), at)
			on.NewestArchive = max(on.NewestArchive, at)
		}
		for _, node := range retainingNodes(&f) {
			if reports[node] != nil {
				all.add(f.ID, node, adminapi.FilesUnused)
			}
		}
	}
	for _, list := range all {
		slices.SortFunc(list, func(a, b adminapi.FilesOnNode) int {
			return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.State, b.State))
		})
	}
	return all
}

// A filesSummary counts files, by upstream.
type filesSummary map[string][]adminapi.FilesOnNode

// add counts the files id. It returns their entry, which is valid until the next call.
func (all filesSummary) add(id record.FilesID, node, state string) *adminapi.FilesOnNode {
	list := all[id.Alias]
	i := slices.IndexFunc(list, func(on adminapi.FilesOnNode) bool { return on.Node == node && on.State == state })
	if i < 0 {
		i = len(list)
		list = append(list, adminapi.FilesOnNode{Node: node, State: state})
		all[id.Alias] = list
	}
	if id.Shared() {
		list[i].Shared = true
	} else {
		list[i].Users++
	}
	return &list[i]
}

// A fileFilter selects files by upstream, node, user and ID. An empty field selects all.
type fileFilter struct {
	alias, node, id string
	user            record.Principal
}

func (h *Handlers) newFileFilter(ctx context.Context, c *operation.Call, alias, node, user, id string) (fileFilter, error) {
	filter := fileFilter{alias: alias, node: node, id: id}
	if err := record.ValidAlias(alias); err != nil && alias != "" {
		return filter, err
	}
	if user == "" {
		return filter, nil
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
	if err != nil {
		return page, info, err
	}
	limit, err := operation.PageLimit(r.Limit)
	if err != nil {
		return page, info, err
	}
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Linearizable)
	if err != nil {
		return page, info, err
	}
	defer view.Close()
	var bound []record.Files
	more := false
	if !r.Unused {
		bound, more, err = filter.bindings(view, r.After, limit)
		if err != nil {
			return page, info, err
		}
	}
	nodes, err := operation.NodeNames(view)
	if err != nil {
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

	listing := filesListing{view: view, filter: filter, reports: reports, items: []adminapi.Files{}}
	if err := listing.addBound(bound); err != nil {
		return page, info, err
	}
	if err := listing.addUnused(); err != nil {
		return page, info, err
	}
	if r.Unused {
		query := homes.Query{Alias: r.Alias, Copies: filter.copyQuery()}
		listing.addSetAside(h.queryFiles(ctx, nodes, func(string) homes.Query { return query }))
	}
	if err := listing.markEarlierHolders(); err != nil {
		return page, info, err
	}
	// The copies of a removed upstream remain visible.
	if _, err := view.Upstream(0, r.Alias); err != nil && len(listing.items) == 0 {
		return page, info, err
	}
	page.Items = listing.items
	if more {
		page.Next = bound[len(bound)-1].ID.Owner()
	}
	return page, info, nil
}

func (s *fileFilter) namesUser() bool { return s.id != "" || s.user != record.Principal{} }

// copyQuery returns the query for the copies that s selects.
func (s *fileFilter) copyQuery() *homes.CopyQuery { return &homes.CopyQuery{User: s.user, Owner: s.id} }

// A filesListing builds one page of the files of an upstream.
type filesListing struct {
	view    *fsm.View
	filter  fileFilter
	reports fileReports
	items   []adminapi.Files
	ids     []record.FilesID // of the items
}

// add appends f to the page. It returns the item, which is valid until the next call.
func (l *filesListing) add(f *record.Files, state string) *adminapi.Files {
	shown := adminapi.FilesOf(f)
	shown.State = state
	if state == adminapi.FilesMoving {
		shown.To = f.Transfer.To
	}
	if report := l.reports[f.Node]; report != nil {
		if size, ok := report.Sizes[f.ID.Owner()]; ok && state != adminapi.FilesMissing {
			shown.Bytes = &size.Bytes
			shown.Paths = size.Paths
		}
		if f.Home {
			shown.Home = path.Join(report.Dir, filesKey(f.ID))
		}
	}
	l.items = append(l.items, shown)
	l.ids = append(l.ids, f.ID)
	return &l.items[len(l.items)-1]
}

func (l *filesListing) addBound(bound []record.Files) error {
	shared, err := l.view.Files(0, l.filter.alias, record.SharedFiles)
	if err != nil {
		return err
	}
	for _, f := range bound {
		l.add(&f, l.reports.stateOf(&f, shared.Node))
	}
	return nil
}

func (l *filesListing) addUnused() error {
	for _, node := range slices.Sorted(maps.Keys(l.reports)) {
		for _, unused := range l.reports[node].Unused {
			f, err := l.view.Files(0, unused.ID.Alias, unused.ID.Owner())
			if err != nil {
				return err
			}
			servedNow := f.Node == node && f.Home // the node has not reviewed its copy yet
			if !servedNow && l.filter.matches(unused.ID, node) {
				item := l.add(&unused, adminapi.FilesUnused)
				item.Replaced = slices.Contains(retainingNodes(&f), node)
			}
		}
	}
	return nil
}

func (l *filesListing) addSetAside(copies fileReports) {
	for _, node := range slices.Sorted(maps.Keys(copies)) {
		for _, c := range copies[node].Copies {
			if c.SetAside != "" && l.filter.matches(c.ID, node) {
				item := l.add(&record.Files{ID: c.ID, Node: node}, adminapi.FilesUnused)
				item.Home = c.SetAside
				item.Bytes = nil
			}
		}
	}
}

func (l *filesListing) markEarlierHolders() error {
	terms, err := l.view.Terms(0)
	if err != nil {
		return err
	}
	for i, id := range l.ids {
		if !id.Shared() && terms.HasEnded(id.User, id.Holder) {
			l.items[i].Holder = adminapi.HolderEarlier
		}
	}
	return nil
}
